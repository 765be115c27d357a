//! HTTP headers with which members identify themselves and the receiver.

use crate::Identity;
use http::header::HOST;
use http::request::Builder;
use http::{HeaderMap, HeaderName, HeaderValue};
use model::MemberId;
use state_machine::membership::{Version, check_urls};
use url::Url;

const FROM: HeaderName = HeaderName::from_static("x-server-from");
const VERSION: HeaderName = HeaderName::from_static("x-server-version");
const MIN_CLUSTER_VERSION: HeaderName = HeaderName::from_static("x-min-cluster-version");
const CLUSTER: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
const TO: HeaderName = HeaderName::from_static("x-raft-to");
const PEER_URLS: HeaderName = HeaderName::from_static("x-peerurls");
/// Not a header of etcd, which ignores it.
const PROGRAM: HeaderName = HeaderName::from_static("x-member-program");
const QUORATE: &str = "quorate";

/// Lowest cluster version that this member and all etcds since 3.0 support.
const MIN_CLUSTER: &str = "3.0.0";

/// Peer URLs accepted from one member: more than any member has.
const URLS_MAX: usize = 16;

/// Texts that etcd expects in responses with status 412. It logs the reason for the first two.
pub(crate) const INCOMPATIBLE_VERSION: &str = "incompatible version";
pub(crate) const CLUSTER_MISMATCH: &str = "cluster ID mismatch";
pub(crate) const TO_MISMATCH: &str = "to field mismatch";

/// A member that runs etcd, as it identified itself in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Its ID.
    pub member: MemberId,
    /// Its version.
    pub version: Version,
    /// Its valid peer URLs.
    pub peer_urls: Vec<String>,
}

/// Returns a request to a member, with the headers that etcd expects.
pub fn sign(mut request: Builder, identity: &Identity, to: MemberId, url: &Url) -> Builder {
    let host = match (url.host_str(), url.port()) {
        (Some(host), Some(port)) => format!("{host}:{port}"),
        (host, _) => host.unwrap_or("peer").to_owned(),
    };
    // etcd panics on a version or URL that it cannot parse. A header that is missing does no harm.
    let version = identity
        .version
        .parse::<Version>()
        .map(|version| version.to_string());
    let urls = check_urls(&identity.peer_urls).map(|urls| urls.join(","));
    for (name, value) in [
        (HOST, Some(host)),
        (FROM, Some(identity.member.to_string())),
        (VERSION, version.ok()),
        (MIN_CLUSTER_VERSION, Some(MIN_CLUSTER.to_owned())),
        (CLUSTER, Some(identity.cluster.to_string())),
        (TO, Some(to.to_string())),
        (PEER_URLS, urls.ok()),
        (PROGRAM, Some(QUORATE.to_owned())),
    ] {
        if let Some(value) = value.and_then(|value| HeaderValue::try_from(value).ok()) {
            request = request.header(name, value);
        }
    }
    request
}

/// Adds the headers of responses.
pub(crate) fn sign_response(headers: &mut HeaderMap, identity: &Identity) {
    for (name, value) in [
        (CLUSTER, identity.cluster.to_string()),
        (VERSION, identity.version.clone()),
    ] {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(name, value);
        }
    }
}

/// Returns the sender of a request, or the text with which it must be rejected.
pub fn check(headers: &HeaderMap, identity: &Identity) -> Result<Sender, &'static str> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    // Without this header, the sender is older than 2.1.
    let version = text(VERSION).and_then(|version| version.parse::<Version>().ok());
    let version = version.filter(|version| *version >= Version::LOWEST);
    let minimum = match text(MIN_CLUSTER_VERSION) {
        Some(minimum) => minimum.parse::<Version>().ok(),
        None => Some(Version::LOWEST),
    };
    let ours = identity.version.parse::<Version>().ok();
    let (Some(version), Some(minimum), Some(ours)) = (version, minimum, ours) else {
        return Err(INCOMPATIBLE_VERSION);
    };
    if minimum.cluster() > ours.cluster() {
        return Err(INCOMPATIBLE_VERSION);
    }
    if text(CLUSTER).is_none_or(|cluster| cluster != identity.cluster.to_string()) {
        return Err(CLUSTER_MISMATCH);
    }
    let member = text(FROM).and_then(|id| u64::from_str_radix(id, 16).ok());
    let urls = text(PEER_URLS).unwrap_or_default().split(',');
    Ok(Sender {
        member: MemberId(member.unwrap_or(0)),
        version,
        peer_urls: urls
            .take(URLS_MAX)
            .filter_map(|url| check_urls(&[url]).ok())
            .flatten()
            .collect(),
    })
}

/// Returns whether the sender of a request runs Quorate.
pub(crate) fn is_from_quorate(headers: &HeaderMap) -> bool {
    headers.get(PROGRAM).is_some_and(|program| program == QUORATE)
}

/// Returns whether a stream request is addressed to this member.
pub fn is_addressed_to(headers: &HeaderMap, identity: &Identity) -> bool {
    headers
        .get(TO)
        .is_some_and(|to| to.as_bytes() == identity.member.to_string().as_bytes())
}
