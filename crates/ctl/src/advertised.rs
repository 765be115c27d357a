//! Explains why `--cluster` fails outside the members' network, as on the host of a Compose cluster.

use futures::future::join_all;
use http::Uri;
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Warns if this machine can resolve none of the members' client URLs. Healthy members would then all seem to be down.
pub(crate) async fn warn_if_unresolvable(urls: &[String]) {
    let resolves =
        async |host: &str| matches!(timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await, Ok(Ok(_)));
    if let Some(warning) = warning(urls, resolves).await {
        print_error!("Warning: {warning}");
    }
}

async fn warning(urls: &[String], resolves: impl AsyncFn(&str) -> bool) -> Option<String> {
    let host = |url: &String| {
        let url = url.parse::<Uri>().ok()?;
        let is_tcp = matches!(url.scheme_str(), Some("http" | "https"));
        Some(url.host().filter(|_| is_tcp)?.trim_matches(['[', ']']).to_owned())
    };
    let hosts: Vec<String> = urls.iter().map(host).collect::<Option<_>>()?;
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
