//! The task that keeps a cache up to date.

use super::comparison;
use crate::keys::Outage;
use crate::retry::jitter;
use crate::{Client, Error, Event, Result, Snapshot};
use model::KeyRange;
use rpc_client::Notice;
use std::convert::Infallible;
use std::time::{Duration, Instant};
use support::Backoff;
use tokio::sync::watch;
use tokio::time::timeout;

/// The time after which a cache that is being compared with the cluster counts as stale.
const PATIENCE: Duration = Duration::from_secs(3);

/// Why a cache may be out of date.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Staleness {
    /// When the cache noticed it.
    pub since: Instant,
    /// The latest obstacle.
    pub cause: Error,
}

#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) snapshot: Snapshot,
    pub(super) staleness: Option<Staleness>,
}

pub(super) struct Follower {
    pub(super) client: Client,
    pub(super) range: KeyRange,
    pub(super) state: watch::Sender<State>,
}

impl Follower {
    pub(super) async fn run(self) {
        loop {
            let Err(error) = self.follow().await;
            self.report(error);
            let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
            loop {
                jitter(backoff.pause()).await;
                match self.reload().await {
                    Ok(()) => break,
                    Err(error) => self.report(error),
                }
            }
        }
    }

    async fn reload(&self) -> Result<()> {
        let (client, previous) = (&self.client, self.snapshot());
        let snapshot = client.read_all(&self.range, &previous, Outage::Outlast).await?;
        self.publish(snapshot);
        Ok(())
    }

    /// Applies changes. Returns when everything has to be read again.
    async fn follow(&self) -> Result<Infallible> {
        let mut snapshot = self.snapshot();
        let mut watcher = self
            .client
            .watcher(rpc_client::Route::Events, &self.range, snapshot.revision())
            .audited();
        // The revision that a stale cache has to reach before it is fresh again.
        let (mut goal, mut is_proxied) = (None, false);
        loop {
            let notice = match goal {
                None => watcher.next_notice().await?,
                Some(_) => {
                    watcher.request_progress().await;
                    match timeout(PATIENCE, watcher.next_notice()).await {
                        Ok(notice) => notice?,
                        Err(_) if is_proxied => Notice::Reassured,
                        // A member ignores the request while the watch catches up.
                        Err(_) => continue,
                    }
                }
            };
            match notice {
                // Also the first time, because the program may have been paused since it read the keys.
                Notice::Confirmed { after, response } => {
                    self.compare(&snapshot, after).await?;
                    // etcd's gRPC proxy names no cluster, and reports no progress.
                    is_proxied = response.header.unwrap_or_default().cluster_id == 0;
                    let is_stale = self.state.borrow().staleness.is_some();
                    goal = Some(response.header.unwrap_or_default().revision)
                        .filter(|newest| is_stale && *newest > after);
                    if goal.is_none() {
                        self.reassure();
                    }
                }
                // A response has only whole revisions.
                Notice::Response(response) => {
                    for event in &response.events {
                        snapshot.apply(Event::decode(event)?);
                    }
                    let reached = match response.events.is_empty() {
                        true => response.header.unwrap_or_default().revision,
                        false => snapshot.revision(),
                    };
                    if goal.take_if(|goal| reached >= *goal).is_some() {
                        self.publish(snapshot.clone());
                    } else if !response.events.is_empty() {
                        self.state.send_modify(|state| state.snapshot = snapshot.clone());
                    }
                }
                Notice::Interrupted(error) | Notice::Doubted(error) => {
                    goal = None;
                    self.report(error.into());
                }
                Notice::Reassured => {
                    goal = None;
                    self.reassure();
                }
                _ => {}
            }
        }
    }

    /// Fails unless the watch continues the history that the snapshot is from.
    async fn compare(&self, snapshot: &Snapshot, revision: i64) -> Result<()> {
        let mut matches = Box::pin(comparison::matches(&self.client, &self.range, snapshot, revision));
        let matches = match timeout(PATIENCE, &mut matches).await {
            Ok(matches) => matches,
            Err(_) => {
                self.report(rpc_client::Error::Timeout.into());
                matches.await
            }
        };
        matches?.then_some(()).ok_or(Error::HistoryLost)
    }

    fn snapshot(&self) -> Snapshot {
        self.state.borrow().snapshot.clone()
    }

    fn publish(&self, snapshot: Snapshot) {
        let staleness = None;
        let previous = self.state.send_replace(State { snapshot, staleness });
        if previous.staleness.is_some() {
            tracing::info!(prefix = %self.range.start().escape_ascii(), "the cache is following the cluster again");
        }
    }

    fn reassure(&self) {
        if self.state.borrow().staleness.is_some() {
            self.publish(self.snapshot());
        }
    }

    fn report(&self, cause: Error) {
        let known = self.state.borrow().staleness.clone();
        if known
            .as_ref()
            .is_none_or(|known| known.cause.to_string() != cause.to_string())
        {
            tracing::warn!(prefix = %self.range.start().escape_ascii(), %cause, "the cache is stale");
            let since = known.map_or_else(|| tokio::time::Instant::now().into_std(), |known| known.since);
            self.state
                .send_modify(|state| state.staleness = Some(Staleness { since, cause }));
        }
    }
}
