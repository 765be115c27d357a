//! Discovery URLs, compatible with etcd's public discovery service. Members that do not know each other yet register
//! under a URL and wait there for the others. etcd up to 3.6 uses them (`--discovery`), with its v2 API.
//!
//! ```text
//! GET, POST or PUT /new?size=3            creates a URL for a cluster of three, http://…/discovery/TOKEN
//! GET /discovery/TOKEN/_config/size       returns the size of the cluster
//! GET /discovery/TOKEN                    returns the registered members; with wait=true, the next one to register
//! PUT /discovery/TOKEN/ID  value=…        registers a member unless the ID exists
//! ```
//!
//! Registrations are stored under the keys of etcd's v3 discovery, so a cluster can use both. They are attached to a
//! lease, so that unused tokens expire. If authentication is enabled, the `Authorization` header must contain the token
//! of a user with write permission.

mod browser;
mod responses;
pub(crate) mod waiters;

use super::message;
use crate::call::connection::Connection;
use crate::call::response_body::ResponseBody;
use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::transport::body::client_body::{ClientBody, MESSAGE_TIMEOUT};
use crate::transport::client::Phase;
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::mvccpb::KeyValue;
use node::Caller;
use prost::Message;
use responses::{
    INVALID_FORM, NODE_EXISTS, error_response, key_not_found, member_node, members_response, no_change, node,
    node_response, status_response,
};
use std::pin::pin;
use std::time::Duration;
use tonic::Status;
use waiters::{REGISTRY, WAITERS_MAX, prefix_end};

/// Maximum number of members in a cluster; etcd recommends up to seven.
const SIZE_MAX: u32 = 100;
const SIZE_DEFAULT: u32 = 3;
/// Lifetime of a discovery token in seconds: one week.
const TOKEN_TTL_SECS: i64 = 7 * 24 * 3600;
const FORM_BYTES_MAX: usize = 16 * 1024;
const ID_BYTES_MAX: usize = 64;
/// Time after which a waiting request gets an empty response, as in etcd's v2 API. Its clients then repeat the request.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Handles a discovery request.
pub(super) async fn handle(connection: &Connection, request: Request<ClientBody>) -> Response<ResponseBody> {
    let shared = &connection.rpc_thread.shared;
    if !shared.options.discovery_service {
        let text = "The discovery service is disabled. To enable it, start the member with --enable-discovery-service\n";
        return message::text(StatusCode::FORBIDDEN, text);
    }
    let credentials = credentials(&request);
    let fail = |status: Status| {
        let user = shared.user_of(&credentials);
        shared.record_request(
            &connection.client.identity,
            "discovery request",
            &user,
            None,
            &status,
        );
        status_response(&status)
    };
    let caller = match shared.identify(&credentials).await {
        Ok(caller) => caller,
        Err(status) => return fail(status),
    };
    let service = Service { shared, caller };
    let path = request.uri().path().to_owned();
    let parts: Vec<&str> = path.split('/').skip(1).filter(|part| !part.is_empty()).collect();
    let result = match (request.method(), &parts[..]) {
        (&Method::POST | &Method::PUT, ["new"]) => service.create_token(connection, &request).await,
        (&Method::GET, ["new"]) if browser::may_be_hidden_page(request.headers()) => Ok(browser::rejection()),
        (&Method::GET, ["new"]) => service.create_token(connection, &request).await,
        (_, ["new"]) => Ok(new_methods()),
        (&Method::GET, ["discovery", token, "_config", "size"]) => service.size(token).await,
        (&Method::GET, ["discovery", token]) => match wait_index(&request) {
            None => service.members(token).await,
            Some(from) => service.wait(token, None, from).await,
        },
        (&Method::GET, ["discovery", token, id]) => match wait_index(&request) {
            None => service.member(token, id).await,
            Some(from) => service.wait(token, Some(id), from).await,
        },
        (&Method::PUT, ["discovery", token, id]) => service.register(token, id, request.into_body()).await,
        (&Method::GET, _) => Ok(message::not_found()),
        _ => Ok(message::method_not_allowed()),
    };
    result.unwrap_or_else(fail)
}

struct Service<'a> {
    shared: &'a Shared,
    caller: Caller,
}

impl Service<'_> {
    /// Creates a discovery token and returns its URL.
    async fn create_token(
        &self,
        connection: &Connection,
        request: &Request<ClientBody>,
    ) -> Result<Response<ResponseBody>, Status> {
        let size = match message::query(request.uri(), "size").next() {
            None => Some(SIZE_DEFAULT),
            Some(text) => text.parse().ok().filter(|size| (1..=SIZE_MAX).contains(size)),
        };
        let Some(size) = size else {
            let text = format!("size must be a number from 1 to {SIZE_MAX}\n");
            return Ok(message::text(StatusCode::BAD_REQUEST, text));
        };
        let authority = super::access::authority(request);
        if authority.is_empty() {
            return Ok(message::text(StatusCode::BAD_REQUEST, "missing Host header\n"));
        }
        let lease = pb::LeaseGrantRequest {
            ttl: TOKEN_TTL_SECS,
            id: 0,
        };
        let lease = self
            .shared
            .node
            .leases()
            .grant(lease, &self.caller)
            .await
            .map_err(crate::status::status)?;
        let token = format!("{:032x}", rand::random::<u128>());
        let put = pb::PutRequest {
            key: size_key(&token),
            value: size.to_string().into(),
            lease: lease.id,
            ..Default::default()
        };
        let result = self
            .shared
            .node
            .propose(model::Request::Put(put), &self.caller)
            .await;
        if let Err(error) = result {
            // No keys are attached to the lease. If revoking fails, it expires.
            let _ = self
                .shared
                .node
                .leases()
                .revoke(LeaseId(lease.id), &self.caller)
                .await;
            return Err(crate::status::status(error));
        }
        let scheme = match connection.client.certificate {
            Some(_) => "https",
            None => "http",
        };
        let mut response = message::text(
            StatusCode::OK,
            format!("{scheme}://{authority}/discovery/{token}"),
        );
        // A cache would give the same token to two clusters.
        let no_store = HeaderValue::from_static("no-store");
        response.headers_mut().insert(header::CACHE_CONTROL, no_store);
        Ok(response)
    }

    async fn size(&self, token: &str) -> Result<Response<ResponseBody>, Status> {
        let found = self.registrations(token).await?;
        Ok(match &found.size {
            Some(kv) => {
                let node = node(&format!("/discovery/{token}/_config/size"), kv);
                node_response(StatusCode::OK, "get", node, found.index)
            }
            None => key_not_found(token, found.index),
        })
    }

    async fn members(&self, token: &str) -> Result<Response<ResponseBody>, Status> {
        let found = self.registrations(token).await?;
        Ok(match &found.size {
            Some(size) => members_response(token, size, &found.members, found.index),
            None => key_not_found(token, found.index),
        })
    }

    async fn member(&self, token: &str, id: &str) -> Result<Response<ResponseBody>, Status> {
        let found = self.registrations(token).await?;
        Ok(match found.member(&member_key(token, id)) {
            Some(kv) => node_response(StatusCode::OK, "get", member_node(token, kv), found.index),
            None => key_not_found(id, found.index),
        })
    }

    /// Waits for the first registration at or after an index. Ends without one after [`WAIT_TIMEOUT`].
    async fn wait(&self, token: &str, id: Option<&str>, from: i64) -> Result<Response<ResponseBody>, Status> {
        // Created before the first read, so that no change is missed.
        let Some(mut waiter) = self.shared.discovery_waiters.add(self.shared.node.watch_hub()) else {
            let text = format!(
                "{WAITERS_MAX} requests are waiting for registrations already. Repeat the request without wait=true\n"
            );
            return Ok(message::text(StatusCode::SERVICE_UNAVAILABLE, text));
        };
        let mut timeout = pin!(tokio::time::sleep(WAIT_TIMEOUT));
        let mut phase = self.shared.phase.clone();
        let key = id.map(|id| member_key(token, id));
        loop {
            let found = self.registrations(token).await?;
            if found.size.is_none() {
                return Ok(key_not_found(token, found.index));
            }
            let is_awaited =
                |kv: &&KeyValue| kv.mod_revision >= from && key.as_ref().is_none_or(|key| *key == kv.key);
            let next = found.members.iter().filter(is_awaited);
            if let Some(kv) = next.min_by_key(|kv| kv.mod_revision) {
                let node = member_node(token, kv);
                return Ok(node_response(StatusCode::OK, "create", node, found.index));
            }
            tokio::select! {
                () = waiter.changed(token) => {}
                () = &mut timeout => return Ok(no_change(found.index)),
                _ = phase.wait_for(|phase| *phase != Phase::Serving) => {
                    return Err(crate::status::rejected(model::Rejection::Stopped));
                }
            }
        }
    }

    async fn register(
        &self,
        token: &str,
        id: &str,
        body: ClientBody,
    ) -> Result<Response<ResponseBody>, Status> {
        let invalid = |cause: &str| Ok(error_response(StatusCode::BAD_REQUEST, INVALID_FORM, cause, 0));
        let body = Limited::new(body, FORM_BYTES_MAX).collect();
        let body = match tokio::time::timeout(MESSAGE_TIMEOUT, body).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) => return invalid(&error.to_string()),
            Err(_) => return invalid("request body not received in time"),
        };
        let value = url::form_urlencoded::parse(&body)
            .find(|(name, _)| name == "value")
            .map(|(_, value)| value.into_owned());
        let hex =
            !id.is_empty() && id.len() <= ID_BYTES_MAX && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let Some(value) = value.filter(|value| hex && !value.is_empty()) else {
            return invalid("the id must be hexadecimal and the value must not be empty");
        };
        let found = self.registrations(token).await?;
        let Some(size) = found.size else {
            return Ok(key_not_found(token, found.index));
        };
        if found.members.len() >= SIZE_MAX as usize {
            return invalid("too many members have registered; create a new discovery URL");
        }
        let key = member_key(token, id);
        let put = pb::PutRequest {
            key: key.clone(),
            value: value.into(),
            // The registration expires with the token.
            lease: size.lease,
            ..Default::default()
        };
        let txn = pb::TxnRequest {
            compare: vec![pb::Compare {
                result: CompareResult::Equal as i32,
                target: CompareTarget::Create as i32,
                key: key.clone(),
                target_union: Some(TargetUnion::CreateRevision(0)),
                ..Default::default()
            }],
            success: vec![pb::RequestOp {
                request: Some(pb::request_op::Request::RequestPut(put)),
            }],
            failure: Vec::new(),
        };
        let result = self
            .shared
            .node
            .keys()
            .txn(txn, &self.caller)
            .await
            .map_err(crate::status::status)?;
        let found = self.registrations(token).await?;
        Ok(match found.member(&key) {
            Some(kv) if result.succeeded => {
                node_response(StatusCode::CREATED, "create", member_node(token, kv), found.index)
            }
            Some(_) => error_response(
                StatusCode::PRECONDITION_FAILED,
                NODE_EXISTS,
                &format!("/discovery/{token}/{id}"),
                found.index,
            ),
            None => key_not_found(id, found.index),
        })
    }

    /// Reads the size of a cluster and its registered members.
    async fn registrations(&self, token: &str) -> Result<Registrations, Status> {
        let prefix = format!("{REGISTRY}{token}/");
        let request = pb::RangeRequest {
            range_end: prefix_end(&prefix),
            key: prefix.into(),
            // The size comes first. `register` accepts no more members than this.
            limit: i64::from(SIZE_MAX) + 1,
            ..Default::default()
        };
        let response = self
            .shared
            .node
            .keys()
            .range(request, &self.caller)
            .await
            .map_err(crate::status::status)?;
        let decode = |kv| KeyValue::decode(kv).map_err(|error| Status::internal(error.to_string()));
        let found: Vec<KeyValue> = response.kvs.into_iter().map(decode).collect::<Result<_, _>>()?;
        let members_prefix = member_key(token, "");
        let (mut members, others): (Vec<_>, Vec<_>) = found
            .into_iter()
            .partition(|kv| kv.key.starts_with(&members_prefix));
        members.sort_by_key(|kv| kv.create_revision);
        let size_key = size_key(token);
        Ok(Registrations {
            size: others.into_iter().find(|kv| kv.key == size_key),
            members,
            index: response.header.map_or(0, |header| header.revision),
        })
    }
}

/// Size and members of a cluster.
struct Registrations {
    /// Size of the cluster; `None` if the token is unknown.
    size: Option<KeyValue>,
    /// Registered members, by create revision.
    members: Vec<KeyValue>,
    /// Revision of the read.
    index: i64,
}

impl Registrations {
    fn member(&self, key: &Bytes) -> Option<&KeyValue> {
        self.members.iter().find(|kv| kv.key == *key)
    }
}

fn size_key(token: &str) -> Bytes {
    format!("{REGISTRY}{token}/_config/size").into()
}

fn member_key(token: &str, id: &str) -> Bytes {
    format!("{REGISTRY}{token}/members/{id}").into()
}

/// Rejects a method that `/new` does not have.
fn new_methods() -> Response<ResponseBody> {
    let mut response = message::method_not_allowed();
    let methods = HeaderValue::from_static("GET, POST, PUT");
    response.headers_mut().insert(header::ALLOW, methods);
    response
}

/// Returns the index from which the client waits; `None` if it does not wait.
fn wait_index(request: &Request<ClientBody>) -> Option<i64> {
    if message::query(request.uri(), "wait").next() != Some("true") {
        return None;
    }
    let index = message::query(request.uri(), "waitIndex").next();
    // Without an index, waiting starts from now. For a new token that is the same as from the beginning.
    Some(index.and_then(|index| index.parse().ok()).unwrap_or(0))
}

fn credentials(request: &Request<ClientBody>) -> Credentials {
    match request.headers().get(header::AUTHORIZATION) {
        None => Credentials::None,
        Some(token) => {
            let token = String::from_utf8_lossy(token.as_bytes());
            Credentials::Token(token.strip_prefix("Bearer ").unwrap_or(&token).to_owned())
        }
    }
}
