//! v2 discovery: members register through a URL, over the HTTP keys API of etcd v2. Used by etcd up to 3.6.
//!
//! ```text
//! GET URL/_config/size                    size of the new cluster
//! GET URL                                 registered members, each with its creation index
//! PUT URL/ID  value=name=url,…            registers a member unless the ID exists
//! ```

use crate::discovery::registry::{initial_cluster, retry};
use crate::discovery::{Error, Result, http1};
use http::{Method, StatusCode};
use serde::Deserialize;
use std::time::Duration;
use url::Url;

/// Interval for polling the registrations.
const POLL: Duration = Duration::from_secs(1);

/// Registers a member at a discovery URL and waits until the cluster is complete. Returns the initial members as
/// `name=url,…`. A member that restarts keeps its registration.
///
/// Fails if the URL is unknown or the cluster is full.
pub async fn join_by_url(url: &str, id: &str, member: &str) -> Result<String> {
    let base = parse(url)?;
    let size = retry("cluster status check", || size(&base)).await?;
    check_not_full(&retry("cluster status check", || members(&base)).await?, size, id)?;
    retry("register member itself", || register(&base, id, member)).await?;
    tracing::info!(url, id, member, "registered with the discovery service");
    let mut last_count = usize::MAX;
    loop {
        let found = retry("cluster status check", || members(&base)).await?;
        check_not_full(&found, size, id)?;
        if found.len() >= size {
            return Ok(initial_cluster(found, size));
        }
        if last_count != found.len() {
            last_count = found.len();
            tracing::info!(
                size,
                found = last_count,
                "waiting for peers from discovery service"
            );
        }
        tokio::time::sleep(POLL).await;
    }
}

fn parse(url: &str) -> Result<Url> {
    let invalid = |reason: &str| Error::Url {
        url: url.to_owned(),
        reason: reason.to_owned(),
    };
    let parsed = Url::parse(url).map_err(|error| invalid(&error.to_string()))?;
    if !matches!(parsed.scheme(), "http" | "https") {
        return Err(invalid("the scheme must be http or https"));
    }
    if parsed.path().trim_matches('/').is_empty() {
        return Err(invalid("the URL has no token; POST /new?size=N returns one"));
    }
    Ok(parsed)
}

/// Appends path segments to the URL.
fn child_url(base: &Url, path: &[&str]) -> Url {
    let mut url = base.clone();
    // Cannot fail, because `parse` accepts only URLs with a host.
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().extend(path);
    }
    url
}

/// Response of the keys API.
#[derive(Deserialize)]
struct KeysResponse {
    node: Node,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Node {
    key: String,
    value: String,
    nodes: Vec<Node>,
    #[serde(rename = "createdIndex")]
    created: u64,
}

async fn size(base: &Url) -> Result<usize> {
    match get(&child_url(base, &["_config", "size"])).await? {
        None => Err(Error::SizeNotFound),
        Some(node) => {
            let size = node.value.trim().parse().ok().filter(|size| *size > 0);
            size.ok_or(Error::BadSize)
        }
    }
}

/// Returns IDs and values of the registered members, in the order of registration.
async fn members(base: &Url) -> Result<Vec<(String, String)>> {
    get(base).await?.map(members_of_node).ok_or(Error::SizeNotFound)
}

/// Parses the list of registered members: ID and `name=url,…` of each, in the order of registration. Public for
/// fuzzing.
pub fn parse_members(answer: &[u8]) -> serde_json::Result<Vec<(String, String)>> {
    serde_json::from_slice::<KeysResponse>(answer).map(|answer| members_of_node(answer.node))
}

fn members_of_node(node: Node) -> Vec<(String, String)> {
    let mut nodes = node.nodes;
    nodes.sort_by_key(|node| node.created);
    let last = |key: &str| key.rsplit('/').next().unwrap_or_default().to_owned();
    nodes
        .into_iter()
        .map(|node| (last(&node.key), node.value))
        // Skips the directory that holds the size.
        .filter(|(id, _)| id != "_config")
        .collect()
}

async fn register(base: &Url, id: &str, member: &str) -> Result<()> {
    let member_url = child_url(base, &[id]);
    let mut form = url::form_urlencoded::Serializer::new(String::new());
    form.append_pair("value", member);
    let mut create = member_url.clone();
    create.set_query(Some("prevExist=false"));
    match http1::request(Method::PUT, &create, Some(form.finish())).await? {
        (StatusCode::OK | StatusCode::CREATED, _) => Ok(()),
        // The ID exists. An identical value was registered by an earlier start of this member.
        (StatusCode::PRECONDITION_FAILED, _) => match get(&member_url).await? {
            Some(node) if node.value == member => Ok(()),
            _ => Err(Error::DuplicateId),
        },
        (status, body) => Err(unexpected(&member_url, status, &body)),
    }
}

async fn get(url: &Url) -> Result<Option<Node>> {
    match http1::request(Method::GET, url, None).await? {
        (StatusCode::NOT_FOUND, _) => Ok(None),
        (StatusCode::OK, body) => serde_json::from_slice::<KeysResponse>(&body)
            .map(|answer| Some(answer.node))
            .map_err(|error| Error::Service(format!("unexpected response from {url}: {error}"))),
        (status, body) => Err(unexpected(url, status, &body)),
    }
}

fn check_not_full(members: &[(String, String)], size: usize, id: &str) -> Result<()> {
    let first = members.iter().take(size);
    match first.clone().any(|(found, _)| found == id) || first.count() < size {
        true => Ok(()),
        false => Err(Error::Full(initial_cluster(members.to_vec(), size))),
    }
}

/// Returns the error for a response that the API does not define. Requests that the service rejects are not repeated.
fn unexpected(url: &Url, status: StatusCode, body: &[u8]) -> Error {
    let text = String::from_utf8_lossy(body);
    let text: String = text.trim().chars().take(200).collect();
    let is_temporary = matches!(
        status,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
    );
    match status.is_client_error() && !is_temporary {
        true => Error::Rejected(format!("{url} returned {status}: {text}")),
        false => Error::Service(format!("unexpected response from {url}: {status}: {text}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_urls_need_a_scheme_and_a_token() {
        assert!(parse("http://127.0.0.1:2379/discovery/abc").is_ok());
        for invalid in ["", "abc", "ftp://a/b", "http://a:1", "http://a:1/"] {
            assert!(matches!(parse(invalid), Err(Error::Url { .. })), "{invalid:?}");
        }
        let url = parse("https://discovery.example/token/").unwrap();
        assert_eq!(
            child_url(&url, &["_config", "size"]).as_str(),
            "https://discovery.example/token/_config/size"
        );
    }

    #[test]
    fn responses_of_the_v2_keys_api_are_parsed() {
        let json = r#"{"action":"get","node":{"key":"/t","dir":true,"nodes":[{"key":"/t/2","value":"b=http://b:1",
            "modifiedIndex":7,"createdIndex":7},{"key":"/t/1","value":"a=http://a:1","createdIndex":5}],
            "modifiedIndex":3,"createdIndex":3}}"#;
        let answer: KeysResponse = serde_json::from_str(json).unwrap();
        assert_eq!(answer.node.nodes.len(), 2);
        assert_eq!(answer.node.nodes[1].created, 5);
    }
}
