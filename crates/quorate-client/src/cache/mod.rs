//! A local copy of a prefix.

mod comparison;
mod follower;
pub(crate) mod snapshot;

use crate::keys::{Outage, bytes};
use crate::updates::{feed, latest};
use crate::{Client, Event, Result, Snapshot, Updates};
pub use follower::Staleness;
use follower::{Follower, State};
use futures::StreamExt;
use model::KeyRange;
use tokio::sync::watch;

/// A local copy of all keys with a prefix, which keeps itself up to date. See [`Client::cache`].
///
/// It is cheap to clone, and stops when the last clone and the last of its streams are dropped.
#[derive(Clone, Debug)]
pub struct Cache(watch::Receiver<State>);

/// An item of [`Cache::updates`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Change {
    /// All keys after the change.
    pub snapshot: Snapshot,
    /// The differences from the previous item, in the order of their keys. Empty if only the staleness has changed.
    pub events: Vec<Event>,
    /// See [`Cache::staleness`].
    pub staleness: Option<Staleness>,
}

/// # Caches
impl Client {
    /// Reads all keys that start with `prefix`, and follows their changes.
    ///
    /// The cache never shows half of a transaction. During an outage it keeps its keys and reports that it is stale.
    /// Afterwards it continues where it was. It reads them again only if it has missed changes that are compacted,
    /// or if the cluster was restored.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> quorate_client::Result<()> {
    /// let mut updates = client.cache("services/web/").await?.updates();
    /// while let Some(change) = updates.next().await {
    ///     println!("{} instances after {:?}", change.snapshot.len(), change.events);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn cache(&self, prefix: impl AsRef<[u8]>) -> Result<Cache> {
        self.cache_range(KeyRange::prefix(bytes(prefix))).await
    }

    pub(crate) async fn cache_range(&self, range: KeyRange) -> Result<Cache> {
        let (client, nothing) = (self.clone(), Snapshot::default());
        let snapshot = self.read_all(&range, &nothing, Outage::Outlast).await?;
        let first = State {
            snapshot,
            staleness: None,
        };
        Ok(Cache(feed(first, |state| {
            Follower { client, range, state }.run()
        })))
    }
}

impl Cache {
    /// Returns the keys, without asking the cluster. A write takes a moment to show up, even your own.
    pub fn snapshot(&self) -> Snapshot {
        self.0.borrow().snapshot.clone()
    }

    /// Returns `None` while the cache is following the cluster. It notices a broken connection at once, and a cluster
    /// that has gone silent within six seconds.
    pub fn staleness(&self) -> Option<Staleness> {
        self.0.borrow().staleness.clone()
    }

    /// Returns an endless stream of changes. The first item has a put for every current key.
    ///
    /// A slow reader skips to the latest snapshot, and gets the combined changes. These always include the keys that were
    /// deleted in the meantime, even if the cluster's history is gone.
    pub fn updates(&self) -> Updates<Change> {
        let mut previous = Snapshot::default();
        Updates::new(latest(self.0.clone()).map(move |State { snapshot, staleness }| {
            let events = snapshot.changes_since(&previous);
            previous = snapshot.clone();
            Change {
                snapshot,
                events,
                staleness,
            }
        }))
    }
}
