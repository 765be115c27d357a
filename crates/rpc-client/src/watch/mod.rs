//! Watches that share one stream, and resume after a lost connection.

pub(crate) mod continuity;
mod cursor;
mod follower;
mod liveness;
pub(crate) mod multiplexer;
pub(crate) mod progress;
pub(crate) mod queue;
#[cfg(test)]
mod tests;

use crate::{Client, Error, Result, Route};
use continuity::Continuity;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use multiplexer::WatchId;
use queue::Notice;
use std::task::Poll;

/// A watch. Ends when dropped.
pub struct Watcher {
    client: Client,
    request: WatchCreateRequest,
    is_audited: bool,
    /// `None` before the first call, and after an error.
    id: Option<WatchId>,
    /// The one error after which another call cannot continue.
    restore: Option<Error>,
}

impl Client {
    /// Creates a watch. Sends nothing before the first [`Watcher::next`].
    ///
    /// All watches of a client share one stream. A watch that is not read falls behind without delaying the others.
    /// The stream has a connection of its own, so that its backlog delays no call, renewal or lock.
    ///
    /// The server ends the stream when it has no leader, and the watch then switches to another endpoint. A watch
    /// without events follows the revision of the cluster, so that it can resume after a compaction. If a restore
    /// has replaced the revisions that it has seen, it ends as if they were compacted.
    pub fn watch(&self, request: WatchCreateRequest) -> Watcher {
        self.watch_on(Route::Events, request)
    }

    /// Like [`Client::watch`], on the stream of a route.
    #[doc(hidden)]
    pub fn watch_on(&self, route: Route, request: WatchCreateRequest) -> Watcher {
        Watcher {
            client: self.on(route).with_timeout(None),
            request,
            is_audited: false,
            id: None,
            restore: None,
        }
    }
}

impl Watcher {
    /// Returns the next response: events, a progress report, or the confirmation that the watch was created. Reconnects
    /// after a lost connection, and then returns another confirmation. Safe to drop and call again.
    pub async fn next(&mut self) -> Result<WatchResponse> {
        loop {
            if let Some(response) = self.next_or_interruption().await? {
                return Ok(response);
            }
        }
    }

    /// Like [`Watcher::next`], but returns `None` when the stream breaks.
    #[doc(hidden)]
    pub async fn next_or_interruption(&mut self) -> Result<Option<WatchResponse>> {
        loop {
            match self.next_notice().await? {
                Notice::Confirmed { response, .. } | Notice::Response(response) => return Ok(Some(response)),
                Notice::Interrupted(_) => return Ok(None),
                Notice::Doubted(_) | Notice::Reassured => {}
            }
        }
    }

    /// Makes the client compare the stream with the cluster every few seconds, with one read for all such watches.
    #[doc(hidden)]
    #[must_use]
    pub fn audited(mut self) -> Watcher {
        self.is_audited = true;
        self
    }

    /// Like [`Watcher::next`], with all that is known about the stream.
    #[doc(hidden)]
    pub async fn next_notice(&mut self) -> Result<Notice> {
        if let Some(error) = &self.restore {
            return Err(error.clone());
        }
        // A consumer that always finds something must not keep the task of the stream from running.
        tokio::task::consume_budget().await;
        let watches = self.client.watches();
        let id = *self.id.get_or_insert_with(|| {
            let id = watches.change(|watches| watches.add(self.request.clone(), self.is_audited));
            watches.start(|| follower::run(self.client.clone()));
            id
        });
        let notice = std::future::poll_fn(|context| {
            let (notice, has_work) = watches.with(|all| (all.pop(id, context.waker()), all.can_create()));
            if has_work {
                watches.wake();
            }
            notice.map_or(Poll::Pending, Poll::Ready)
        });
        let notice = notice.await;
        if let Err(error) = &notice {
            let is_restore = matches!(error, Error::WatchEnded(ended) if Continuity::has_ended(ended));
            self.restore = is_restore.then(|| error.clone());
            self.leave();
        }
        notice
    }

    /// Requests a progress report. [`Watcher::next`] returns it, with watch ID −1.
    pub async fn request_progress(&self) {
        if let Some(id) = self.id {
            self.client.watches().change(|watches| watches.request_report(id));
        }
    }

    fn leave(&mut self) {
        let remove = |id| self.client.watches().change(|watches| watches.remove(id));
        if let Some(request) = self.id.take().and_then(remove) {
            self.request = request;
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.leave();
    }
}
