//! State of the connection to one member.

use super::BATCH_INTERVAL;
use super::direct::send::Lane;
use super::routes::Routes;
use crate::metrics::PeerMetrics;
use crate::release::{Outdated, Release};
use bytes::Bytes;
use model::MemberId;
use parking_lot::Mutex;
use raft_engine::PeerMessage;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::transport::Channel;

/// Connection to one other member.
pub(crate) struct PeerConnection {
    pub(crate) id: MemberId,
    /// Carries entries, and all other messages while `urgent` is closed. The gRPC streams also take from its outbox.
    pub(super) bulk: Lane,
    /// Carries the messages that must not wait behind entries.
    pub(super) urgent: Lane,
    pub(super) metrics: PeerMetrics,
    state: Mutex<State>,
    /// Ends the backoff: the URLs changed, or the peer is probably reachable again.
    pub(super) retry: Notify,
    pub(crate) routes: Routes,
    pub(crate) release: watch::Sender<Release>,
    pub(super) task: Mutex<Option<AbortHandle>>,
    /// Task that sends a snapshot to the member.
    pub(crate) snapshot: Mutex<Option<AbortHandle>>,
}

#[derive(Default)]
struct State {
    urls: Vec<String>,
    /// Number of changes to the URLs.
    version: u64,
    /// Whether the URLs come from the member itself, not from the cluster's membership.
    self_announced: bool,
    connection: Option<Connection>,
    /// Last logged reason why the member could not be reached.
    last_error: String,
}

struct Connection {
    channel: Channel,
    since: Instant,
    /// Time of the last batch in the response stream.
    heard: Instant,
}

impl PeerConnection {
    pub(super) fn new(id: MemberId, urls: Vec<String>, self_announced: bool, metrics: PeerMetrics) -> Self {
        Self {
            id,
            bulk: Lane::default(),
            urgent: Lane::default(),
            metrics,
            state: Mutex::new(State {
                urls,
                self_announced,
                ..State::default()
            }),
            retry: Notify::new(),
            routes: Routes::default(),
            release: watch::Sender::default(),
            task: Mutex::new(None),
            snapshot: Mutex::new(None),
        }
    }

    /// Sends or queues raft messages. Never blocks.
    pub(crate) fn send(&self, mut messages: Vec<Bytes>) {
        let mut urgent = Vec::new();
        if self.urgent.is_open() {
            urgent.extend(messages.extract_if(.., |message| PeerMessage::is_urgent(message)));
        }
        for (lane, messages) in [(&self.bulk, messages), (&self.urgent, urgent)] {
            if !messages.is_empty() {
                lane.send(self, messages);
            }
        }
    }

    pub(crate) fn update(&self, urls: Vec<String>) {
        let mut state = self.state.lock();
        state.self_announced = false;
        if state.urls != urls {
            state.urls = urls;
            state.version += 1;
            self.retry.notify_one();
        }
    }

    /// Ends the backoff if the member is not connected. Called when the member has contacted this one.
    pub(crate) fn retry_now(&self) {
        if self.state.lock().connection.is_none() {
            self.retry.notify_one();
        }
    }

    /// Returns the member's release if it was too old at the last attempt to connect.
    pub(crate) fn outdated(&self) -> Option<Outdated> {
        match &*self.release.borrow() {
            Release::Outdated(outdated) => Some(outdated.clone()),
            Release::NotAsked | Release::Accepted => None,
        }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.state.lock().urls.clone()
    }

    pub(crate) fn is_self_announced(&self) -> bool {
        self.state.lock().self_announced
    }

    pub(crate) fn connected_for(&self) -> Option<Duration> {
        Some(self.state.lock().connection.as_ref()?.since.elapsed())
    }

    pub(crate) fn channel(&self) -> Option<Channel> {
        Some(self.state.lock().connection.as_ref()?.channel.clone())
    }

    /// Returns whether there is a connection that has not missed a sign of life. Short leases would expire before a silent
    /// one is closed.
    pub(crate) fn is_responsive(&self) -> bool {
        let connection = &self.state.lock().connection;
        connection
            .as_ref()
            .is_some_and(|it| it.heard.elapsed() < 2 * BATCH_INTERVAL)
    }

    pub(super) fn heard(&self, now: Instant) {
        if let Some(connection) = &mut self.state.lock().connection {
            connection.heard = now;
        }
    }

    pub(crate) fn stop(&self) {
        for task in [&self.task, &self.snapshot] {
            if let Some(task) = task.lock().take() {
                task.abort();
            }
        }
        self.disconnected();
        self.bulk.outbox.clear();
    }

    /// Logs why the member cannot be reached. A repeated reason gets the debug level, and a new one is a warning unless the
    /// member `may_be_starting`.
    pub(super) fn log_unreachable(&self, url: &str, reason: &str, may_be_starting: bool) {
        let error = format!("{url}: {reason}, {may_be_starting}");
        let is_new = std::mem::replace(&mut self.state.lock().last_error, error.clone()) != error;
        match (is_new, may_be_starting) {
            (false, _) => tracing::debug!(peer = %self.id, url, error = reason, "peer is not reachable"),
            (true, true) => tracing::info!(peer = %self.id, url, error = reason, "peer is not reachable"),
            (true, false) => tracing::warn!(peer = %self.id, url, error = reason, "peer is not reachable"),
        }
    }

    pub(super) fn connected(&self, channel: Channel, since: Instant) {
        let mut state = self.state.lock();
        state.last_error.clear();
        state.connection = Some(Connection {
            channel,
            since,
            heard: since,
        });
        drop(state);
        self.routes.set_connected(true);
        self.metrics.active.set(1);
    }

    pub(super) fn disconnected(&self) {
        if self.state.lock().connection.take().is_some() {
            self.routes.set_connected(false);
            self.metrics.active.set(0);
            self.metrics.disconnected.inc();
        }
    }

    /// Waits for messages and returns up to one batch of them. Supports only one caller at a time.
    pub(crate) async fn messages(&self) -> Vec<Bytes> {
        let messages = self.bulk.outbox.batch().await;
        self.count_sent(&messages);
        messages
    }

    pub(crate) fn count_sent(&self, messages: &[Bytes]) {
        let bytes: usize = messages.iter().map(Bytes::len).sum();
        self.metrics.sent.inc_by(bytes as u64);
    }

    /// Returns the number of changes to the URLs.
    pub(super) fn urls_version(&self) -> u64 {
        self.state.lock().version
    }

    /// Returns the URL for an attempt to connect, and [`PeerConnection::urls_version`].
    pub(super) fn target(&self, attempt: usize) -> (Option<String>, u64) {
        let state = self.state.lock();
        let url = attempt
            .checked_rem(state.urls.len())
            .map(|index| state.urls[index].clone());
        (url, state.version)
    }
}
