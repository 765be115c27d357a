//! etcd's HTTP endpoints on peer URLs (`/version`, `/members`, `/health`, ...): server side and client side.

pub(crate) mod additions;
pub(crate) mod foundings;
pub(crate) mod join;
pub(crate) mod keys;
pub(crate) mod messages;
pub(crate) mod pool;
pub(crate) mod probe;

use crate::{Connector, Error, Identity, LocalMember, StoreEngine, Versions};
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, HOST};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use model::ClusterId;
use model::pb::etcdserverpb as pb;
use net::http1;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use url::Url;

const CLUSTER_ID: &str = "x-etcd-cluster-id";

pub(crate) const CAPABILITIES_PATH: &str = "/quorate/capabilities";
pub(crate) const HISTORY_QUOTA_PATH: &str = "/quorate/history-quota";
pub(crate) const STORE_ENGINE_PATH: &str = "/quorate/store-engine";
pub(crate) const STORE_FORMAT_PATH: &str = "/quorate/store-format";

/// Largest accepted response body: far above that of any member.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Limit for one request, including its connection.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// Response to `GET /members` on a peer URL.
#[derive(Clone, PartialEq, Debug)]
pub struct ClusterMembers {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its members.
    pub members: Vec<pb::Member>,
}

/// Fetches the cluster's members from a peer URL. Does not follow redirects, because the URL may come from a client.
pub async fn members_of(connector: &dyn Connector, url: &str) -> Result<ClusterMembers, Error> {
    let (cluster, members): (_, Vec<Member>) = call(connector, url, "/members", None).await?;
    let cluster = cluster.ok_or_else(|| unexpected(url, "missing cluster ID header"))?;
    Ok(ClusterMembers {
        cluster,
        members: members.into_iter().map(Member::into_pb).collect(),
    })
}

/// Fetches the versions of the member at a peer URL.
pub async fn version_of(connector: &dyn Connector, url: &str) -> Result<Versions, Error> {
    Ok(call(connector, url, "/version", None).await?.1)
}

/// Fetches the capabilities of the member at a peer URL. etcd and earlier versions report none.
pub(crate) async fn capabilities_of(
    connector: &dyn Connector,
    url: &str,
) -> Result<Option<Vec<String>>, Error> {
    match call(connector, url, CAPABILITIES_PATH, None).await {
        Err(error) if is_not_found(&error) => Ok(None),
        response => Ok(response?.1),
    }
}

/// Fetches the storage engine of the member at a peer URL. etcd and earlier versions report none.
pub(crate) async fn store_engine_of(
    connector: &dyn Connector,
    url: &str,
) -> Result<Option<StoreEngine>, Error> {
    match call(connector, url, STORE_ENGINE_PATH, None).await {
        Err(error) if is_not_found(&error) => Ok(None),
        response => Ok(response?.1),
    }
}

/// Fetches the quota for which the member at a peer URL would discard history.
pub(crate) async fn history_quota_of(connector: &dyn Connector, url: &str) -> Result<Option<u64>, Error> {
    Ok(call(connector, url, HISTORY_QUOTA_PATH, None).await?.1)
}

/// Encodes members in etcd's JSON, as in the response to `GET /members`.
pub(crate) fn members_to_json(members: Vec<pb::Member>) -> Vec<u8> {
    let members: Vec<Member> = members.into_iter().map(Member::from_pb).collect();
    // Fails only for maps whose keys are not strings.
    serde_json::to_vec(&members).unwrap_or_default()
}

/// Decodes members from etcd's JSON.
pub(crate) fn members_from_json(json: &[u8]) -> Result<Vec<pb::Member>, serde_json::Error> {
    let members: Vec<Member> = serde_json::from_slice(json)?;
    Ok(members.into_iter().map(Member::into_pb).collect())
}

/// JSON representation of a member, as in etcd.
#[derive(Serialize, Deserialize)]
struct Member {
    id: u64,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isLearner", default, skip_serializing_if = "std::ops::Not::not")]
    is_learner: bool,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(rename = "clientURLs", default, skip_serializing_if = "Vec::is_empty")]
    client_urls: Vec<String>,
}

impl Member {
    fn from_pb(member: pb::Member) -> Self {
        Self {
            id: member.id,
            peer_urls: Some(member.peer_urls),
            is_learner: member.is_learner,
            name: member.name,
            client_urls: member.client_urls,
        }
    }

    fn into_pb(self) -> pb::Member {
        pb::Member {
            id: self.id,
            name: self.name,
            peer_urls: self.peer_urls.unwrap_or_default(),
            client_urls: self.client_urls,
            is_learner: self.is_learner,
        }
    }
}

/// Handles a request that is not gRPC.
pub(crate) fn respond(
    method: &Method,
    path: &str,
    own: &Identity,
    local: &LocalMember,
) -> Response<Full<Bytes>> {
    let node = local.node.upgrade();
    let response = match path {
        "/version" | "/members" | "/health" | "/downgrade/enabled" if method != Method::GET => {
            let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
            response
                .headers_mut()
                .insert(ALLOW, HeaderValue::from_static("GET"));
            response
        }
        CAPABILITIES_PATH => json(&node.map(|node| node.maintenance().capabilities())),
        HISTORY_QUOTA_PATH => json(&node.and_then(|node| node.maintenance().history_quota())),
        STORE_ENGINE_PATH => json(&local.store_engine()),
        STORE_FORMAT_PATH => json(&node::STORE_FORMAT),
        "/version" => json(&local.versions(&own.version)),
        "/members" => raw_json(members_to_json(local.members())),
        "/health" if local.has_leader() => json(&serde_json::json!({"health": "true"})),
        "/health" => {
            let mut response = json(&serde_json::json!({"health": "false"}));
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            response
        }
        "/downgrade/enabled" => {
            let is_enabled = node
                .is_some_and(|node| node.cluster().downgrade() != state_machine::membership::Downgrade::Off);
            text(StatusCode::OK, is_enabled.to_string())
        }
        _ => text(StatusCode::NOT_FOUND, "404 page not found\n"),
    };
    with_cluster_id(response, own.cluster)
}

/// Reads the body of a request. Returns `None` if it is too large, too slow or incomplete.
pub(crate) async fn read_body(request: Request<Incoming>, bytes_max: usize) -> Option<Bytes> {
    let body = Limited::new(request.into_body(), bytes_max).collect();
    Some(tokio::time::timeout(TIMEOUT, body).await.ok()?.ok()?.to_bytes())
}

/// Adds the header that every response on a peer URL has.
pub(crate) fn with_cluster_id<B>(mut response: Response<B>, cluster: ClusterId) -> Response<B> {
    if let Ok(cluster) = HeaderValue::try_from(cluster.to_string()) {
        response.headers_mut().insert(CLUSTER_ID, cluster);
    }
    response
}

pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(
        CONTENT_TYPE,
        HeaderValue::from_static("text/plain; charset=utf-8"),
    );
    response
}

pub(crate) fn json(value: &impl Serialize) -> Response<Full<Bytes>> {
    match serde_json::to_vec(value) {
        Ok(body) => raw_json(body),
        Err(_) => text(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error\n"),
    }
}

pub(crate) fn raw_json(body: Vec<u8>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// Sends a GET, or a POST if there is a body. Returns the cluster ID and the JSON of the response.
pub(crate) async fn call<T: DeserializeOwned>(
    connector: &dyn Connector,
    url: &str,
    path: &str,
    body: Option<Bytes>,
) -> Result<(Option<ClusterId>, T), Error> {
    call_with(connector, url, (path, &[]), body).await
}

/// Like [`call`], with further headers.
pub(crate) async fn call_with<T: DeserializeOwned>(
    connector: &dyn Connector,
    url: &str,
    path_and_headers: (&str, &[(&str, String)]),
    body: Option<Bytes>,
) -> Result<(Option<ClusterId>, T), Error> {
    let response = tokio::time::timeout(TIMEOUT, exchange(connector, url, path_and_headers, body)).await;
    let (cluster, body) = response.map_err(|_| Error::TimedOut { peer: url.to_owned() })??;
    let value = serde_json::from_slice(&body).map_err(|error| unexpected(url, error.to_string()))?;
    Ok((cluster, value))
}

/// Sends a request for a path with further headers, without a time limit.
pub(crate) async fn exchange(
    connector: &dyn Connector,
    url: &str,
    (path, headers): (&str, &[(&str, String)]),
    body: Option<Bytes>,
) -> Result<(Option<ClusterId>, Bytes), Error> {
    let unreachable = |reason: String| Error::Unreachable {
        peer: url.to_owned(),
        reason,
    };
    let target = Url::parse(url).map_err(|error| unexpected(url, error.to_string()))?;
    let host = match (target.host_str(), target.port()) {
        (Some(host), Some(port)) => format!("{host}:{port}"),
        (host, _) => host.unwrap_or("peer").to_owned(),
    };
    let request = match body {
        Some(_) => Request::post(path).header(CONTENT_TYPE, "application/json"),
        None => Request::get(path),
    };
    let request = headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, value));
    let request = request.header(HOST, host).body(body.unwrap_or_default());
    let request = request.map_err(|error| unexpected(url, error.to_string()))?;
    let response = match pool::exchange(connector, target, request, BODY_BYTES_MAX).await {
        Ok(response) if response.status() == StatusCode::OK => response,
        Ok(response) => return Err(unexpected(url, status_reason(response.status()))),
        Err(error @ (pool::Error::Connect(_) | pool::Error::Http(http1::Error::Connection(_)))) => {
            return Err(unreachable(error.to_string()));
        }
        Err(error) => return Err(unexpected(url, error.to_string())),
    };
    let cluster = response.headers().get(CLUSTER_ID).and_then(|id| id.to_str().ok());
    let cluster = cluster.and_then(|id| u64::from_str_radix(id, 16).ok());
    Ok((cluster.map(ClusterId), response.into_body()))
}

/// Returns whether a request has failed because the member does not serve its path.
pub(crate) fn is_not_found(error: &Error) -> bool {
    matches!(error, Error::Unexpected { reason, .. } if *reason == status_reason(StatusCode::NOT_FOUND))
}

fn status_reason(status: StatusCode) -> String {
    format!("status {status}")
}

fn unexpected(url: &str, reason: impl Into<String>) -> Error {
    Error::Unexpected {
        peer: url.to_owned(),
        reason: reason.into(),
    }
}
