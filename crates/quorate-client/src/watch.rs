//! Watches as streams of events.

use crate::keys::bytes;
use crate::{Client, Error, Event, Result, Updates};
use futures::{TryStreamExt, stream};
use model::KeyRange;
use model::pb::etcdserverpb::WatchCreateRequest;
use rpc_client::{Route, Watcher};

/// # Watches
///
/// A watch delivers every change once and in order, and resumes after a lost connection. It ends only after an error,
/// such as [`Error::HistoryLost`]. If you need the current values rather than every change, use [`Client::cache`].
///
/// A watch that you read slowly doesn't delay the others. It holds a few megabytes, and then waits for you.
impl Client {
    /// Watches a key for changes from now on.
    pub async fn watch(&self, key: impl AsRef<[u8]>) -> Result<Updates<Result<Event>>> {
        self.events(KeyRange::Single(bytes(key)), None).await
    }

    /// Watches all keys that start with `prefix` for changes from now on.
    pub async fn watch_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Updates<Result<Event>>> {
        self.events(KeyRange::prefix(bytes(prefix)), None).await
    }

    /// Watches a prefix for the changes after a revision that you have seen, such as that of [`Client::list`].
    pub async fn watch_prefix_after(
        &self,
        prefix: impl AsRef<[u8]>,
        revision: i64,
    ) -> Result<Updates<Result<Event>>> {
        self.events(KeyRange::prefix(bytes(prefix)), Some(revision)).await
    }

    async fn events(&self, range: KeyRange, after: Option<i64>) -> Result<Updates<Result<Event>>> {
        let now = self.persist(|| self.revision(&range)).await?;
        if after.is_some_and(|seen| seen > now) {
            return Err(Error::HistoryLost);
        }
        let mut watcher = self.watcher(Route::Events, &range, after.unwrap_or(now));
        // The first response confirms the watch.
        watcher.next().await?;
        let responses = stream::try_unfold(watcher, |mut watcher| async move {
            let events = watcher.next().await?.events.into_iter();
            let events = events.map(|event| Event::decode(&event).map_err(Error::from));
            Ok::<_, Error>(Some((stream::iter(events), watcher)))
        });
        Ok(Updates::new(responses.try_flatten()))
    }

    pub(crate) fn watcher(&self, route: Route, range: &KeyRange, after: i64) -> Watcher {
        let request = WatchCreateRequest {
            key: range.start().clone(),
            range_end: range.range_end(),
            start_revision: after.max(0) + 1,
            ..WatchCreateRequest::default()
        };
        self.raw.watch_on(route, request)
    }
}
