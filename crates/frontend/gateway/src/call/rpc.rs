//! Dispatches a gRPC request to its handler, after the checks that apply to all calls, in etcd's order.

use super::client_version::ClientVersion;
use super::connection::Connection;
use super::guard::RpcMetricsGuard;
use super::response_body::{ResponseBody, RpcBody};
use super::termination::stream_termination;
use crate::caller::Credentials;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::request_body::{RequestBody, RequestSource};
use crate::messages::unary;
use crate::quorum_loss;
use crate::rpc_thread::RpcThread;
use crate::services::ResponseFuture;
use crate::status::rejected;
use crate::transport::client_body::ClientBody;
use crate::transport::refusal::refusal;
use api::methods::{Kind, Method, Service};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::Full;
use model::Rejection;
use node::RequestStats;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Headers that decide whether a call is admitted.
#[derive(Clone, Copy)]
pub(crate) struct AdmissionHeaders<'a> {
    /// `client-api-version`.
    pub version: Option<&'a [u8]>,
    /// `hasleader`: whether the call must fail without a leader.
    pub needs_leader: bool,
}

impl<'a> AdmissionHeaders<'a> {
    /// Creates them from the values of `client-api-version` and `hasleader`.
    pub fn new(version: Option<&'a [u8]>, has_leader: Option<&[u8]>) -> AdmissionHeaders<'a> {
        AdmissionHeaders {
            version,
            needs_leader: has_leader == Some(b"true"),
        }
    }

    fn of(headers: &HeaderMap) -> AdmissionHeaders<'_> {
        let value = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
        AdmissionHeaders::new(value("client-api-version"), value("hasleader"))
    }
}

/// Handles a gRPC call.
pub(crate) async fn call(connection: &Connection, request: Request<RequestSource>) -> Response<ResponseBody> {
    let rpc_thread = &connection.rpc_thread;
    let (identity, memory) = (&connection.client.identity, &connection.client.memory);
    let method = match Method::find(request.uri().path()) {
        Ok(method) => method,
        Err(unknown) => return error_response(Status::unimplemented(unknown.0)),
    };
    if method.service() == Service::Console && !rpc_thread.shared.options.console.enabled {
        let unknown = format!("unknown service {}", Service::Console.name());
        return error_response(Status::unimplemented(unknown));
    }
    let trace_parent = || request.headers().get("traceparent").map(HeaderValue::as_bytes);
    let mut call = RpcMetricsGuard::start(Arc::clone(rpc_thread), method, trace_parent);
    if let Some(accounting) = &rpc_thread.shared.accounting {
        let credentials = Credentials::from_headers(request.headers(), request.extensions());
        // Boxed, because the state of all other calls would grow. Invalid credentials are reported by the handler.
        let caller = Box::pin(rpc_thread.shared.identify(&credentials)).await;
        let user = caller.map(|caller| caller.username).unwrap_or_default();
        call.account = accounting.open(identity, method, &user, call.started);
    }
    let headers = AdmissionHeaders::of(request.headers());
    let needs_leader = headers.needs_leader;
    let admitted = admit(rpc_thread, &connection.version, method, headers)
        .and_then(|()| call.admit())
        .and_then(|()| memory.start_call());
    let response = match admitted {
        Err(status) => {
            if let (Some(account), RequestSource::Wire(ClientBody::Whole(framed))) =
                (&call.account, request.body())
            {
                account.describe(framed);
            }
            RpcBody::response(call, memory, None, unary::error_response(status), None, None)
        }
        Ok(charge) => {
            let timeout = timeout(request.headers());
            let account = call.account.clone();
            let request = request.map(|source| {
                let rpc_thread = Arc::clone(rpc_thread);
                RequestBody::new(source, rpc_thread, Arc::clone(memory), method, account)
            });
            let mut response = connection.services.call(method, request);
            if let Some(span) = call.span() {
                response = Box::pin(node::with_span(span, response));
            }
            if method.kind() == Kind::Unary {
                let (response, stats) = RequestStats::collect(with_timeout(timeout, response)).await;
                RpcBody::response(call, memory, Some(charge), response, None, Some(&stats))
            } else {
                let termination = stream_termination(&rpc_thread.shared, method, needs_leader, timeout);
                RpcBody::response(
                    call,
                    memory,
                    Some(charge),
                    response.await,
                    Some(termination),
                    None,
                )
            }
        }
    };
    response.map(ResponseBody::Rpc)
}

/// Returns the response to a call that no handler sees.
pub(crate) fn error_response(status: Status) -> Response<ResponseBody> {
    status.into_http::<Full<Bytes>>().map(ResponseBody::Whole)
}

/// Runs the checks that precede every handler: learner, client version, quorum, leader. etcd first checks whether its
/// API is enabled, which mattered only for clusters that mixed versions 2 and 3.
pub(crate) fn admit(
    rpc_thread: &RpcThread,
    client: &ClientVersion,
    method: Method,
    headers: AdmissionHeaders<'_>,
) -> Result<(), Status> {
    let node = &rpc_thread.shared.node;
    if node.is_learner() && !is_served_by_learners(method) {
        return Err(rejected(Rejection::NotSupportedForLearner));
    }
    client.count(rpc_thread, method, headers.version)?;
    if rpc_thread.shared.quorum_loss.is_lost() && quorum_loss::needs_quorum(method) {
        return Err(refusal());
    }
    if headers.needs_leader && node.leader().is_none() {
        return Err(rejected(Rejection::NoLeader));
    }
    Ok(())
}

/// Returns whether learners serve the method. The handlers of ranges and of the console reject linearizable reads
/// themselves, because only they have decoded the request.
fn is_served_by_learners(method: Method) -> bool {
    matches!(method, Method::Status | Method::Range | Method::Snapshot)
        || method.service() == Service::Console
}

/// Parses the client's `grpc-timeout` header: digits and a unit. An invalid value means no timeout.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(number * 3600)),
        "M" => Some(Duration::from_secs(number * 60)),
        "S" => Some(Duration::from_secs(number)),
        "m" => Some(Duration::from_millis(number)),
        "u" => Some(Duration::from_micros(number)),
        "n" => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

async fn with_timeout(timeout: Option<Duration>, response: ResponseFuture) -> Response<GrpcBody> {
    match timeout {
        None => response.await,
        Some(timeout) => match tokio::time::timeout(timeout, response).await {
            Ok(response) => response,
            Err(_) => unary::error_response(crate::status::status(node::Error::DeadlineExceeded)),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_timeout_is_digits_and_a_unit() {
        let parse = |text: &'static str| {
            timeout(&HeaderMap::from_iter([(
                http::HeaderName::from_static("grpc-timeout"),
                HeaderValue::from_static(text),
            )]))
        };
        assert_eq!(parse("5S"), Some(Duration::from_secs(5)));
        assert_eq!(parse("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(parse("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse("4999936u"), Some(Duration::from_micros(4_999_936)));
        for nonsense in ["", "S", "5", "5d", "-5S", "999999999S", "5\u{e4}"] {
            if let Ok(value) = HeaderValue::from_str(nonsense) {
                let headers = HeaderMap::from_iter([(http::HeaderName::from_static("grpc-timeout"), value)]);
                assert_eq!(timeout(&headers), None, "{nonsense}");
            }
        }
    }
}
