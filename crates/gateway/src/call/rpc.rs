//! Dispatches a gRPC request to its handler, after the checks that apply to all calls, in etcd's order.

use super::admit::{AdmissionHeaders, Admitted, admit};
use super::attempt::Attempt;
use super::authorize::{authorize, is_checked};
use super::connection::Connection;
use super::guard::RpcMetricsGuard;
use super::recheck::PermissionCheck;
use super::response_body::{Facts, ResponseBody, RpcBody, StreamChecks};
use super::termination::stream_termination;
use crate::messages::decoded_size::{FRAME_BYTES, held_bytes};
use crate::messages::grpc_body::GrpcBody;
use crate::messages::request_body::{RequestBody, RequestSource};
use crate::messages::unary;
use crate::shared::accounting::Accounting;
use crate::shared::caller::{Credentials, is_status_login};
use crate::shared::library::Library;
use crate::shared::refused_calls::CallSignature;
use crate::status::status;
use crate::transport::body::client_body::ClientBody;
use crate::transport::body::limited_body::LimitedBody;
use crate::transport::proxied_certificate;
use crate::transport::refusal::is_refusal;
use admission::memory::CallCharge;
use api::methods::{Kind, Memory, Permission, Recheck, Rpc, RpcService};
use api::outcome::Outcome;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use node::{Caller, RequestStats};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// What is needed of a request after its handler has taken it.
#[derive(Default)]
struct Kept {
    /// Set if the responses must be checked as well.
    permission: Option<Box<PermissionCheck>>,
    attempt: Option<Box<Attempt>>,
}

/// Handles a gRPC call.
pub(crate) async fn call(connection: &Connection, request: Request<RequestSource>) -> Response<ResponseBody> {
    let rpc_thread = &connection.rpc_thread;
    let method = match Rpc::find(request.uri().path()) {
        Ok(method) => method,
        Err(unknown) => return error_response(Status::unimplemented(unknown.0)),
    };
    if method.service().belongs_to_console() && !rpc_thread.shared.options.console {
        let unknown = format!("unknown service {}", method.service().name());
        return error_response(Status::unimplemented(unknown));
    }
    let (loss, failover) = (&rpc_thread.shared.quorum_loss, &connection.failover);
    if matches!(request.body(), RequestSource::Wire(_)) {
        failover.identify(|| {
            let headers = request.headers();
            let user_agent = headers
                .get(http::header::USER_AGENT)
                .map(|agent| agent.as_bytes());
            Library::of_connection(user_agent, headers.contains_key("client-api-version"))
        });
    }
    let signature = failover
        .may_return()
        .then(|| signature(connection, method, &request));
    let patience = match signature.filter(|_| loss.is_lost()) {
        Some(signature) if failover.notice_return(loss, signature).await => node::Patience::Waits,
        _ => failover.patience(loss.cause()),
    };
    let response = patience.scope(call_method(connection, method, request)).await;
    if let Some(signature) = signature.filter(|_| response.extensions().get().is_some_and(is_refusal)) {
        loss.refused.lock().add(signature, Instant::now());
    }
    response
}

fn signature(connection: &Connection, method: Rpc, request: &Request<RequestSource>) -> CallSignature {
    let digest = match request.body() {
        RequestSource::Wire(ClientBody::Whole(body)) if connection.rpc_thread.shared.may_refuse() => {
            Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(body))
        }
        _ => None,
    };
    CallSignature {
        address: connection.client.memory.client(),
        method,
        deadline: timeout(request.headers()).and_then(|timeout| Instant::now().checked_add(timeout)),
        digest,
    }
}

/// Returns whether a member serves a call before its first quorum.
fn precedes_quorum(method: Rpc, headers: &HeaderMap) -> bool {
    match method {
        Rpc::Authenticate => is_status_login(headers),
        _ => method == Rpc::Snapshot || api::status_login::accepts_token(method),
    }
}

async fn call_method(
    connection: &Connection,
    method: Rpc,
    request: Request<RequestSource>,
) -> Response<ResponseBody> {
    let (rpc_thread, client) = (&connection.rpc_thread, &connection.client);
    if !rpc_thread.shared.opening.is_open() && !precedes_quorum(method, request.headers()) {
        let agent = grpc_agent(&request);
        if let Err(status) = Box::pin(connection.wait_until_open(agent)).await {
            let call = RpcMetricsGuard::start(Arc::clone(rpc_thread), method, || None);
            return RpcBody::response(call, client, None, unary::error_response(status), None, None)
                .map(ResponseBody::Rpc);
        }
    }
    let trace_parent = || request.headers().get("traceparent").map(HeaderValue::as_bytes);
    let mut call = RpcMetricsGuard::start(Arc::clone(rpc_thread), method, trace_parent);
    let accounted = match &rpc_thread.shared.accounting {
        Some(accounting) => {
            let credentials = Credentials::from_headers(request.headers(), request.extensions());
            // Boxed, because the state of all other calls would grow.
            Box::pin(open_account(connection, accounting, &mut call, credentials)).await
        }
        None => Ok(()),
    };
    let headers = AdmissionHeaders::of(method, request.headers());
    let needs_leader = headers.needs_leader;
    let Admitted { mut charge, delay } = match accounted.and_then(|()| admit(connection, &call, headers)) {
        Ok(admitted) => admitted,
        Err(status) => {
            Box::pin(describe_rejected(connection, &call, request)).await;
            let response = unary::error_response(status);
            return RpcBody::response(call, client, None, response, None, None).map(ResponseBody::Rpc);
        }
    };
    let timeout = timeout(request.headers());
    let token = hold_token(connection, method, &request);
    let certificate =
        (method == Rpc::LeaseKeepAlive).then(|| proxied_certificate::note(client, request.headers()));
    let (mut parts, source) = request.into_parts();
    let (rpc, account) = (Arc::clone(rpc_thread), call.account.clone());
    let body = RequestBody::new(
        source,
        &mut parts.headers,
        rpc,
        Arc::clone(&client.memory),
        method,
        account,
    );
    let mut kept = Kept::default();
    if !matches!(method, Rpc::Range | Rpc::Put)
        && (method.kind() != Kind::Unary || rpc_thread.shared.node.auth().is_enabled())
    {
        kept.attempt = Some(Attempt::new(&client.identity, &parts));
    }
    let request = Request::from_parts(parts, body);
    let response = with_timeout(
        timeout,
        handle(
            connection,
            &mut call,
            &mut charge,
            delay,
            needs_leader,
            request,
            &mut kept,
        ),
    );
    let (response, stats) = RequestStats::collect(response).await;
    let response = if method.kind() == Kind::Unary {
        let facts = Facts {
            attempt: kept.attempt.as_deref(),
            stats: &stats,
        };
        unary_response(connection, call, charge, response, facts)
    } else {
        let credentials = kept.attempt.as_ref().map(|attempt| attempt.credentials.clone());
        let checks = StreamChecks {
            termination: stream_termination(connection, method, needs_leader, timeout, credentials),
            permission: kept.permission,
            attempt: kept.attempt,
            _token: token.map(Box::new),
            _certificate: certificate.flatten().map(Box::new),
        };
        RpcBody::response(call, client, Some(charge), response, Some(checks), None)
    };
    response.map(ResponseBody::Rpc)
}

fn unary_response(
    connection: &Connection,
    call: RpcMetricsGuard,
    charge: CallCharge,
    response: Response<GrpcBody>,
    facts: Facts<'_>,
) -> Response<RpcBody> {
    let (load, client) = (&connection.rpc_thread.shared.load, &connection.client);
    if call.method.rules().permission == Permission::Keys
        || matches!(call.method.service(), RpcService::Lease | RpcService::Auth)
    {
        load.count_call(&client.identity, facts.stats, call.outcome, response.body().len());
    }
    RpcBody::response(call, client, Some(charge), response, None, Some(facts))
}

/// Returns the user agent of a call, unless it has come through the JSON gateway.
fn grpc_agent(request: &Request<RequestSource>) -> Option<&str> {
    let agent = request.headers().get(http::header::USER_AGENT)?.to_str().ok();
    agent.filter(|_| matches!(request.body(), RequestSource::Wire(_)))
}

fn hold_token(
    connection: &Connection,
    method: Rpc,
    request: &Request<RequestSource>,
) -> Option<state_machine::auth::TokenHold> {
    if !method.kind().is_long_lived() {
        return None;
    }
    match Credentials::from_headers(request.headers(), request.extensions()) {
        Credentials::Token(token) => connection.rpc_thread.shared.node.logins().hold_token(&token),
        _ => None,
    }
}

/// Opens the account of a call under the name of its user. Fails if the call is refused before the user is known, because
/// it must not run under another name. Invalid credentials are reported by the handler.
async fn open_account(
    connection: &Connection,
    accounting: &Accounting,
    call: &mut RpcMetricsGuard,
    credentials: Credentials,
) -> Result<(), Status> {
    let (shared, method) = (&connection.rpc_thread.shared, call.method);
    let caller = match method {
        // The old token of a client can be from before a restore, and name an index that is far away.
        Rpc::Authenticate => shared
            .identify_now(&credentials)
            .unwrap_or(Ok(Caller::anonymous())),
        _ => {
            let mut identifying = std::pin::pin!(shared.identify_for(method, &credentials));
            match futures::poll!(&mut identifying) {
                Poll::Ready(caller) => caller,
                // Anyone can make up a token that has to wait, and the call has no charge yet.
                Poll::Pending => match charge_unread(connection) {
                    Ok(_charge) => identifying.await,
                    Err(status) => {
                        call.account = accounting.open(&connection.client.identity, method, "", call.started);
                        return Err(status);
                    }
                },
            }
        }
    };
    let user = caller.as_ref().map_or("", |caller| &caller.username);
    call.account = accounting.open(&connection.client.identity, method, user, call.started);
    match caller {
        Err(status) if is_refusal(&status) && method.rules().permission != Permission::Anyone => Err(status),
        _ => Ok(()),
    }
}

/// Charges a call that waits before its request is read.
fn charge_unread(connection: &Connection) -> Result<CallCharge, Status> {
    let mut charge = connection.client.memory.start_call()?;
    charge.add(FRAME_BYTES)?;
    Ok(charge)
}

/// Receives the request of an admitted call, checks its permission, and runs its handler.
async fn handle(
    connection: &Connection,
    call: &mut RpcMetricsGuard,
    charge: &mut CallCharge,
    delay: Duration,
    needs_leader: bool,
    request: Request<RequestBody>,
    kept: &mut Kept,
) -> Result<Response<GrpcBody>, Status> {
    let (shared, method) = (&*connection.rpc_thread.shared, call.method);
    // The rare steps are boxed, because the state of all calls would grow.
    if !delay.is_zero() {
        Box::pin(tokio::time::sleep(delay)).await;
    }
    let (mut parts, mut body) = request.into_parts();
    // Every handler can attribute its work to the client, and charge the client's memory. Those that collect values are
    // the hot path, so they are spared these allocations and get the memory account as an argument.
    if method.rules().memory != Memory::Collected {
        parts.extensions.insert(Arc::clone(&connection.client.memory));
        parts.extensions.insert(Arc::clone(&connection.client.identity));
    }
    if body.is_compressed() {
        Box::pin(body.restrict_compressed(&parts)).await;
    }
    // The handlers of streams of requests check each of them.
    if method.kind() != Kind::BidiStream {
        let framed = unary::receive(&parts, &mut body).await?;
        let message = framed.get(unary::HEADER..).unwrap_or_default();
        charge.add(held_bytes(method, message))?;
        if method.rules().recheck == Recheck::Responses {
            let credentials = Credentials::from_headers(&parts.headers, &parts.extensions);
            kept.permission = Some(Box::new(PermissionCheck::new(
                shared,
                method,
                credentials,
                message,
            )));
        }
        if let Some(attempt) = &mut kept.attempt {
            attempt.set_request(method, &framed);
        }
        body.set_received(framed);
    }
    if needs_leader && shared.node.leader().is_none() {
        // A client with a deadline learns in time that nothing was done, and can try another member.
        let limit =
            timeout(&parts.headers).and_then(|timeout| Instant::from(call.started).checked_add(timeout / 2));
        Box::pin(shared.wait_for_leader(method, limit)).await?;
    }
    if method.kind() != Kind::BidiStream && is_checked(shared, method) {
        Box::pin(authorize(shared, method, &parts)).await?;
    }
    call.begin();
    let mut response = connection.services.call(method, Request::from_parts(parts, body));
    if let Some(span) = call.span() {
        response = Box::pin(node::with_span(span, response));
    }
    let response = response.await;
    let error = response.extensions().get::<Status>();
    call.conclude(error);
    // The handler knows better, for example of a transaction that only reads.
    if let Some(outcome) = response.extensions().get::<Outcome>() {
        call.outcome = *outcome;
    }
    if let (Some(permission), None) = (&mut kept.permission, error) {
        permission.identify(shared)?;
    }
    Ok(response)
}

/// Gives the audit log the request of a call that was not admitted. A long request is recorded without its parameters.
async fn describe_rejected(connection: &Connection, call: &RpcMetricsGuard, request: Request<RequestSource>) {
    const BYTES_MAX: usize = 64 << 10;
    let (kind, memory) = (call.method.kind(), &connection.client.memory);
    let audited = call.account.as_ref().and_then(|account| account.audited.as_ref());
    let Some(audited) = audited.filter(|_| kind != Kind::BidiStream) else {
        return;
    };
    let (mut parts, source) = request.into_parts();
    let read = LimitedBody::new(source, &mut parts.headers, kind, BYTES_MAX, Arc::clone(memory)).collect();
    let request = match memory.start_call() {
        Ok(_charge) => Some(read.await),
        // Without memory for the call, only a request that has arrived is described.
        Err(_) => futures::FutureExt::now_or_never(read),
    };
    if let Some(Ok(request)) = request {
        audited.describe_framed(&request.to_bytes());
    }
}

/// Returns the response to a call that no handler sees.
pub(crate) fn error_response(status: Status) -> Response<ResponseBody> {
    status.into_http::<Full<Bytes>>().map(ResponseBody::Whole)
}

/// Parses the client's `grpc-timeout` header: digits and a unit. An invalid value means no timeout.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    http2::grpc_timeout(headers.get("grpc-timeout")?.as_bytes())
}

async fn with_timeout(
    timeout: Option<Duration>,
    response: impl Future<Output = Result<Response<GrpcBody>, Status>>,
) -> Response<GrpcBody> {
    let response = std::pin::pin!(response);
    let response = match timeout {
        None => response.await,
        Some(timeout) => {
            let response = tokio::time::timeout(timeout, response).await;
            response.unwrap_or_else(|_| Err(status(node::Error::DeadlineExceeded)))
        }
    };
    response.unwrap_or_else(unary::error_response)
}
