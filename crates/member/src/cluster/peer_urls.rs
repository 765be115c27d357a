//! Comparison of peer URLs. As in etcd, two URLs are equal if they resolve to the same address.

use config::address::Address;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tracing::warn;

/// Attempts to resolve a name, a second apart. In Kubernetes, a pod's name often appears after the pod has started.
const ATTEMPTS: u32 = 30;

/// The addresses of some URLs.
#[derive(Default)]
pub(crate) struct Resolved(BTreeMap<String, (bool, Vec<SocketAddr>)>);

impl Resolved {
    /// Resolves the URLs that only one of the lists has. Waits for names that do not exist yet.
    pub(crate) async fn differences(ours: &[String], theirs: &[String]) -> Resolved {
        let only = |a: &[String], b: &[String]| -> Vec<String> {
            a.iter().filter(|url| !b.contains(url)).cloned().collect()
        };
        let (ours, theirs) = (only(ours, theirs), only(theirs, ours));
        // No address could make such lists equal.
        if ours.len() != theirs.len() {
            return Resolved::default();
        }
        let lookups = ours.into_iter().chain(theirs).map(|url| async move {
            let address = Address::parse(&url).ok().filter(|address| !address.is_unix())?;
            Some((url, (address.scheme.is_tls(), resolve(&address).await?)))
        });
        Resolved(
            futures::future::join_all(lookups)
                .await
                .into_iter()
                .flatten()
                .collect(),
        )
    }

    /// Returns one spelling for all URLs with the same scheme and a common address.
    pub(crate) fn canonical(&self, url: &str) -> String {
        let Some((is_tls, addresses)) = self.0.get(url) else {
            return url.to_owned();
        };
        let mut equal = self.0.iter().filter(|(_, (other_is_tls, others))| {
            is_tls == other_is_tls && others.iter().any(|other| addresses.contains(other))
        });
        equal.next().map_or(url, |(first, _)| first).to_owned()
    }
}

/// Returns `listed` if these URLs equal the advertised ones, and otherwise `advertised`.
pub(crate) async fn spell_as(advertised: Vec<String>, listed: &[String]) -> Vec<String> {
    let resolved = Resolved::differences(&advertised, listed).await;
    let canonical = |urls: &[String]| {
        let mut urls: Vec<String> = urls.iter().map(|url| resolved.canonical(url)).collect();
        urls.sort();
        urls
    };
    match canonical(&advertised) == canonical(listed) {
        true => listed.to_vec(),
        false => advertised,
    }
}

async fn resolve(address: &Address) -> Option<Vec<SocketAddr>> {
    for _ in 0..ATTEMPTS {
        match tokio::net::lookup_host(address.socket()).await {
            Ok(found) => {
                return Some(
                    found
                        .map(|found| (found.ip().to_canonical(), found.port()).into())
                        .collect(),
                );
            }
            Err(error) => warn!(url = %address, %error, "failed to resolve URL Host"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn urls_are_equal_if_scheme_address_and_port_are() {
        for (advertised, listed, is_equal) in [
            ("http://[::1]:1", "http://[0:0:0:0:0:0:0:01]:1", true),
            ("http://127.0.0.1:1", "http://[::ffff:127.0.0.1]:01", true),
            (
                "http://127.0.0.1:1,http://127.0.0.2:1",
                "http://127.0.0.2:1,http://localhost:1",
                true,
            ),
            ("http://127.0.0.1:1", "https://localhost:1", false),
            ("http://127.0.0.1:1", "http://localhost:2", false),
            ("http://127.0.0.2:1", "http://localhost:1", false),
            (
                "http://127.0.0.1:1",
                "http://127.0.0.1:1,http://localhost:1",
                false,
            ),
            ("unix://localhost:1", "unix://127.0.0.1:1", false),
        ] {
            let (advertised, listed) = (config::value::list(advertised), config::value::list(listed));
            let expected = if is_equal { &listed } else { &advertised };
            assert_eq!(&spell_as(advertised.clone(), &listed).await, expected);
        }
    }
}
