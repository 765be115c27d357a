//! The task that keeps a cache up to date.

use crate::retry::{jitter, pause};
use crate::{Client, Error, Event, Result, Snapshot};
use client::ClientBug;
use model::KeyRange;
use seeded_bugs::seeded_bug;
use std::time::{Duration, Instant};
use support::Backoff;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The silence after which the cluster is asked for a sign of life, and the time that it has to give one.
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
            if let Err(error) = self.follow().await {
                self.report(error);
            }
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

    #[seeded_bug(ClientBug::KeepsDeletedKeys, self.publish(..) => {
        let mut merged = previous;
        snapshot.iter().for_each(|kv| merged.apply(Event::Put(kv.clone())));
        self.publish(merged)
    })]
    async fn reload(&self) -> Result<()> {
        let (client, previous) = (&self.client, self.snapshot());
        let snapshot = client
            .retries
            .persist(|| client.read_all(&self.range, &previous))
            .await?;
        self.publish(snapshot);
        Ok(())
    }

    /// Applies changes. Returns when everything has to be read again.
    async fn follow(&self) -> Result<()> {
        let mut snapshot = self.snapshot();
        let mut watcher = self.client.watcher(&self.range, snapshot.revision());
        loop {
            let next = tokio::select! {
                biased;
                next = watcher.next_or_interruption() => next?,
                error = self.probe(snapshot.revision()) => return Err(error),
            };
            match next {
                Some(response) if response.events.is_empty() => continue,
                // A response has only whole revisions.
                Some(response) => {
                    for event in &response.events {
                        snapshot.apply(Event::decode(event)?);
                    }
                }
                None => {
                    self.report(Error::Unavailable("the connection was lost".to_owned()));
                    pause().await;
                    // A longer gap is more than a failover. A restore during it could be too long ago for a watch to notice.
                    let Ok(confirmation) = timeout(PATIENCE, watcher.next()).await else {
                        return Ok(());
                    };
                    confirmation?;
                }
            }
            self.publish(snapshot.clone());
        }
    }

    /// Returns once the cluster has no quorum, or lacks this revision. A quiet watch looks the same in both cases.
    async fn probe(&self, revision: i64) -> Error {
        loop {
            sleep(PATIENCE).await;
            let answer = timeout(PATIENCE, Box::pin(self.client.revision(&self.range))).await;
            match answer.unwrap_or(Err(client::Error::Timeout)) {
                Ok(current) if current < revision => return Error::HistoryLost,
                Ok(_) => {}
                Err(error) => return error.into(),
            }
        }
    }

    fn snapshot(&self) -> Snapshot {
        self.state.borrow().snapshot.clone()
    }

    fn publish(&self, snapshot: Snapshot) {
        if self
            .state
            .send_replace(State {
                snapshot,
                staleness: None,
            })
            .staleness
            .is_some()
        {
            tracing::info!(prefix = %self.range.start().escape_ascii(), "the cache is following the cluster again");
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
