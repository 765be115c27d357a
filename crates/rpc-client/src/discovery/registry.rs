//! etcd's v3 discovery: members register as keys in a running cluster and wait there for the others (etcd
//! server/etcdserver/api/v3discovery).
//!
//! ```text
//! /_etcd/registry/TOKEN/_config/size      size of the new cluster, in decimal
//! /_etcd/registry/TOKEN/members/ID        name=url,name=url of a registered member; the first SIZE form the cluster
//! ```

use crate::discovery::{Error, Result};
use crate::{Client, kv};
use bytes::Bytes;
use model::pb::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use std::future::Future;
use std::time::Duration;
use support::Backoff;

const PREFIX: &str = "/_etcd/registry";
/// Pauses between attempts to reach a discovery service, as in etcd.
pub const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(256));

/// Client for the registration of one new cluster.
pub struct DiscoveryClient {
    client: Client,
    token: String,
}

/// Current registrations.
struct Registered {
    size: usize,
    /// Keys and values, in the order of registration.
    members: Vec<(String, String)>,
    revision: i64,
}

impl DiscoveryClient {
    /// Creates a discovery client. `client` should have a timeout for its calls.
    pub fn new(client: Client, token: &str) -> DiscoveryClient {
        DiscoveryClient {
            client,
            token: token.to_owned(),
        }
    }

    /// Registers a member and waits until the cluster is complete. Returns the initial members as `name=url,…`. A
    /// member that restarts keeps its registration. Network errors are retried forever.
    ///
    /// Fails if the token is unknown or the cluster is full.
    pub async fn join(&self, id: &str, member: &str) -> Result<String> {
        let key = format!("{}/members/{id}", self.prefix());
        retry("cluster status check", || self.registered())
            .await?
            .check_not_full(&key)?;
        retry("register member itself", || self.register(&key, member)).await?;
        tracing::info!(key, member, "registered with the discovery service");
        loop {
            let found = retry("cluster status check", || self.registered()).await?;
            found.check_not_full(&key)?;
            if found.members.len() >= found.size {
                return Ok(initial_cluster(found.members, found.size));
            }
            tracing::info!(
                size = found.size,
                found = found.members.len(),
                "waiting for peers from discovery service"
            );
            self.wait_for_change(found.revision + 1).await?;
        }
    }

    fn prefix(&self) -> String {
        format!("{PREFIX}/{}", self.token)
    }

    async fn registered(&self) -> Result<Registered> {
        let size = self
            .range(format!("{}/_config/size", self.prefix()), false)
            .await?
            .0;
        let size = match &size[..] {
            [] => return Err(Error::SizeNotFound),
            [(_, size), ..] => size.trim().parse().ok().filter(|size| *size > 0),
        };
        let size = size.ok_or(Error::BadSize)?;
        let (members, revision) = self.range(format!("{}/members/", self.prefix()), true).await?;
        Ok(Registered {
            size,
            members,
            revision,
        })
    }

    /// Returns keys and values in the order of their creation, and the revision of the read.
    async fn range(&self, key: String, prefix: bool) -> Result<(Vec<(String, String)>, i64)> {
        let request = RangeRequest {
            range_end: match prefix {
                true => kv::prefix_end(key.as_bytes()),
                false => Bytes::new(),
            },
            key: key.into(),
            ..Default::default()
        };
        let response = self.client.range(request).await?;
        let mut found = kv::key_values(&response.kvs)?;
        found.sort_by_key(|kv| kv.create_revision);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        let pairs = found.iter().map(|kv| (text(&kv.key), text(&kv.value)));
        let revision = response.header.map_or(0, |header| header.revision);
        Ok((pairs.collect(), revision))
    }

    async fn register(&self, key: &str, member: &str) -> Result<()> {
        let request = PutRequest {
            key: key.to_owned().into(),
            value: member.to_owned().into(),
            ..Default::default()
        };
        self.client.put(request).await?;
        Ok(())
    }

    /// Waits for a change to the registrations at or after a revision.
    async fn wait_for_change(&self, revision: i64) -> Result<()> {
        let prefix = format!("{}/members/", self.prefix());
        let mut watcher = self.client.watch(WatchCreateRequest {
            range_end: kv::prefix_end(prefix.as_bytes()),
            key: prefix.into(),
            start_revision: revision,
            ..Default::default()
        });
        // The caller reads the registrations again, so a watch that was canceled, e.g. by a compaction, needs no
        // handling.
        while watcher
            .next()
            .await
            .is_ok_and(|response| response.events.is_empty())
        {}
        Ok(())
    }
}

impl Registered {
    /// Checks that this member is among the first `size` registrations, or that there is space for another one.
    fn check_not_full(&self, key: &str) -> Result<()> {
        let first = self.members.iter().take(self.size);
        let registered = first.clone().any(|(found, _)| found == key);
        match registered || first.count() < self.size {
            true => Ok(()),
            false => Err(Error::Full(initial_cluster(self.members.clone(), self.size))),
        }
    }
}

/// Joins the first `size` members into one text.
pub(crate) fn initial_cluster(members: Vec<(String, String)>, size: usize) -> String {
    let members: Vec<String> = members.into_iter().take(size).map(|(_, member)| member).collect();
    members.join(",")
}

/// Retries network errors forever. Errors of the token or of the configuration are final.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(
    step: &str,
    mut attempt: impl FnMut() -> F,
) -> Result<T> {
    let mut backoff = BACKOFF;
    loop {
        let error = match attempt().await {
            Err(error @ (Error::Client(_) | Error::Service(_))) => error,
            result => return result,
        };
        let pause = backoff.pause();
        tracing::warn!(step, %error, backoff = ?pause, "retry connecting to discovery service");
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(size: usize, members: &[&str]) -> Registered {
        Registered {
            size,
            members: members
                .iter()
                .map(|name| (name.to_string(), format!("{name}=http://{name}:2380")))
                .collect(),
            revision: 7,
        }
    }

    #[test]
    fn the_first_registrations_form_the_cluster() {
        assert!(found(3, &[]).check_not_full("a").is_ok());
        assert!(found(3, &["b", "c"]).check_not_full("a").is_ok());
        assert!(found(3, &["b", "c", "a"]).check_not_full("a").is_ok());
        assert!(matches!(
            found(3, &["b", "c", "d"]).check_not_full("a"),
            Err(Error::Full(_))
        ));
        // A restart does not change the order of registration.
        assert!(matches!(
            found(3, &["b", "c", "d", "a"]).check_not_full("a"),
            Err(Error::Full(_))
        ));
        assert_eq!(
            initial_cluster(found(2, &["b", "a", "c"]).members, 2),
            "b=http://b:2380,a=http://a:2380"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn only_network_errors_are_retried() {
        let mut attempts = 0;
        let result = retry("test", || {
            attempts += 1;
            let attempt = attempts;
            async move {
                match attempt {
                    1 => Err(Error::Service("asleep".into())),
                    2 => Err(Error::Client(crate::Error::Timeout)),
                    _ => Err::<(), _>(Error::SizeNotFound),
                }
            }
        })
        .await;
        assert!(matches!(result, Err(Error::SizeNotFound)));
        assert_eq!(attempts, 3);
    }
}
