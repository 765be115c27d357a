//! Finds the advertised URLs at which this machine reaches the members.

use crate::advice::plain;
use futures::future::{join_all, select_ok};
use http::Uri;
use rpc_client::pb::etcdserverpb::{Member, StatusRequest, StatusResponse};
use rpc_client::{Client, Options};
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the URLs at which a member is expected to respond, without those at which a login would lack TLS.
///
/// A member in a container can advertise one URL to its network, and another to its host. Few clients reach both, so
/// the one that works here stands for the member.
pub(crate) async fn urls(options: &Options, member: &Member) -> Vec<String> {
    let urls = options.usable(&member.client_urls);
    if !are_for_several_networks(&urls, resolves).await {
        return urls;
    }
    let found = find(options, member.id, &urls).await;
    found.map_or(urls, |(url, _)| vec![url])
}

/// Returns whether only some URLs are local, or only some have a name that this machine knows.
async fn are_for_several_networks(urls: &[String], resolves: impl AsyncFn(&str) -> bool) -> bool {
    let are_mixed = |found: Vec<bool>| found.contains(&true) && found.contains(&false);
    if are_mixed(urls.iter().map(|url| is_local(url)).collect()) {
        return true;
    }
    let hosts = Vec::from_iter(urls.iter().filter_map(|url| host(url)));
    hosts.len() > 1 && are_mixed(join_all(hosts.iter().map(|host| resolves(host))).await)
}

async fn resolves(host: &str) -> bool {
    matches!(timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await, Ok(Ok(_)))
}

/// Returns the first URL at which the member responds, and its status, or the reason why there is none.
pub(crate) async fn find(
    options: &Options,
    id: u64,
    urls: &[String],
) -> Result<(String, StatusResponse), String> {
    let asked = urls.iter().map(|url| {
        Box::pin(async move {
            let options = Options {
                endpoints: vec![url.clone()],
                connect_first: true,
                ..options.clone()
            };
            let limit = options.dial_timeout;
            let status = async {
                let client = Client::connect_for_status(options).await?;
                client.status(StatusRequest {}).await
            };
            match timeout(limit, status).await {
                Ok(Ok(status)) if status.header.is_some_and(|header| header.member_id == id) => {
                    Ok((url.clone(), status))
                }
                Ok(Ok(_)) => Err("another member responds there".to_owned()),
                Ok(Err(error)) => Err(plain(&error)),
                Err(_) => Err("no response".to_owned()),
            }
        })
    });
    match urls.is_empty() {
        true => Err("it has never started".to_owned()),
        false => select_ok(asked).await.map(|(found, _)| found),
    }
}

/// Returns the host of a URL for TCP.
fn host(url: &str) -> Option<String> {
    let url = url.parse::<Uri>().ok()?;
    let is_tcp = matches!(url.scheme_str(), Some("http" | "https"));
    Some(url.host().filter(|_| is_tcp)?.trim_matches(['[', ']']).to_owned())
}

/// Returns whether a URL leads to whichever machine uses it.
fn is_local(url: &str) -> bool {
    let is_own = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    host(url).is_some_and(|host| host == "localhost" || host.parse().is_ok_and(is_own))
}

/// Returns the warning for a member that `--cluster` leaves out, as etcdctl does, because it has no client URL yet.
pub(crate) fn unstarted(member: &Member) -> Option<String> {
    member.client_urls.is_empty().then(|| {
        let peer_urls = member.peer_urls.join(",");
        format!(
            "member {:x} ({peer_urls}) has never started, and is left out.",
            member.id
        )
    })
}

/// Warns if this machine can resolve none of the members' client URLs. Healthy members would then all seem to be down.
pub(crate) async fn warn_if_unresolvable(urls: &[String]) {
    if let Some(warning) = warning(urls, resolves).await {
        print_error!("Warning: {warning}");
    }
}

async fn warning(urls: &[String], resolves: impl AsyncFn(&str) -> bool) -> Option<String> {
    let hosts: Vec<String> = urls.iter().map(|url| host(url)).collect::<Option<_>>()?;
    let results = join_all(hosts.iter().map(|host| resolves(host))).await;
    if hosts.is_empty() || results.contains(&true) {
        return None;
    }
    Some(format!(
        "--cluster uses the URLs that the members advertise, and this machine cannot resolve their names ({}). Run the \
         command in their network, for example with `docker compose exec` or `kubectl exec`, or list the members in \
         --endpoints instead.",
        hosts.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a member seems unhealthy because of a URL that is meant for other machines.
    #[tokio::test]
    async fn one_url_stands_for_a_member_in_several_networks() {
        for (urls, expected) in [
            ("http://node1:2379 http://127.0.0.1:12379", true),
            ("http://node1:2379 http://10.0.0.1:12379", true),
            ("http://10.0.0.2:2379 http://10.0.0.1:12379", false),
            ("http://node1:2379", false),
        ] {
            let urls = Vec::from_iter(urls.split(' ').map(str::to_owned));
            let found = are_for_several_networks(&urls, async |host| host != "node1").await;
            assert_eq!(found, expected, "{urls:?}");
        }
    }

    /// Fault: a health check seems to confirm a new member that has not started.
    #[test]
    fn a_member_without_a_client_url_is_named() {
        let mut member = Member {
            id: 0x4f,
            peer_urls: vec!["http://m4:2380".into()],
            ..Default::default()
        };
        assert!(unstarted(&member).unwrap().contains("4f (http://m4:2380)"));
        member.client_urls.push("http://m4:2379".into());
        assert_eq!(unstarted(&member), None);
    }

    #[tokio::test]
    async fn only_a_cluster_without_any_known_name_gets_the_warning() {
        let check = async |urls: &str| {
            let urls = Vec::from_iter(urls.split_whitespace().map(str::to_owned));
            warning(&urls, async |host| host == "::1").await
        };
        let warning = check("http://node1:2379 https://node2:2379").await.unwrap();
        assert!(warning.contains("(node1, node2)"), "{warning}");
        for urls in ["", "http://node1:2379 http://[::1]:2379", "unix://socket:1"] {
            assert_eq!(check(urls).await, None, "{urls}");
        }
    }
}
