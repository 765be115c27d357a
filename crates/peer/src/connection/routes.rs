//! Routes to a member: the stream that this member opened, and the response stream of the one that the peer opened.
//!
//! Sometimes two members can connect in one direction only, because of a firewall or because one rejects the other's
//! certificate. etcd keeps working then, as its streams are opened by the receiver. Here, the response stream takes
//! over. It carries no calls, because they must pass the checks of their receiver's peer port. `node/src/tasks/leader_calls.rs`
//! deals with a leader that can't be called.

use super::batch;
use super::peer::PeerConnection;
use crate::release::Release;
use api::quorate::peer::RaftBatch;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{oneshot, watch};
use tonic::Status;

/// State of the routes to one member.
#[derive(Default)]
pub(crate) struct Routes {
    /// Whether this member's own connection is up. It is always preferred.
    connected: watch::Sender<bool>,
    /// Number of the latest stream that the peer opened. Older ones may be dead already.
    newest_stream: watch::Sender<u64>,
    open_streams: AtomicUsize,
}

impl Routes {
    pub(crate) fn set_connected(&self, connected: bool) {
        self.connected.send_replace(connected);
    }

    pub(crate) fn is_connected(&self) -> bool {
        *self.connected.borrow()
    }

    pub(crate) async fn disconnected(&self) {
        // The sender is a field.
        let _ = self.connected.subscribe().wait_for(|connected| !connected).await;
    }

    /// Returns whether the peer has opened a stream to this member.
    pub(crate) fn has_reverse_stream(&self) -> bool {
        self.open_streams.load(Ordering::Relaxed) > 0
    }

    /// Registers a stream opened by the peer.
    pub(crate) fn open(peer: Arc<PeerConnection>) -> ReverseStream {
        let mut number = 0;
        peer.routes.newest_stream.send_modify(|newest_stream| {
            *newest_stream += 1;
            number = *newest_stream;
        });
        peer.routes.open_streams.fetch_add(1, Ordering::Relaxed);
        ReverseStream { peer, number }
    }
}

/// Response stream of a stream opened by the peer.
pub(crate) struct ReverseStream {
    peer: Arc<PeerConnection>,
    number: u64,
}

impl ReverseStream {
    /// Waits for messages while the peer can only be reached through this stream.
    async fn messages(&self) -> Vec<Bytes> {
        let mut connected = self.peer.routes.connected.subscribe();
        let mut newest_stream = self.peer.routes.newest_stream.subscribe();
        let mut release = self.peer.release.subscribe();
        // The senders of all channels live in `self.peer`, so that waiting cannot fail.
        let _ = release.wait_for(|release| *release == Release::Accepted).await;
        while *newest_stream.borrow_and_update() == self.number {
            let _ = connected.wait_for(|connected| !connected).await;
            tokio::select! {
                messages = self.peer.messages() => return messages,
                _ = connected.changed() => {}
                _ = newest_stream.changed() => {}
            }
        }
        std::future::pending().await
    }
}

impl Drop for ReverseStream {
    fn drop(&mut self) {
        self.peer.routes.open_streams.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns the response stream: messages without a better route, then the status with which the request stream ended.
pub(crate) fn responses(
    reverse_stream: Option<ReverseStream>,
    end: oneshot::Receiver<Option<Status>>,
) -> BoxStream<'static, Result<RaftBatch, Status>> {
    let next =
        async |(reverse_stream, end): (Option<ReverseStream>, Option<oneshot::Receiver<Option<Status>>>)| {
            let mut end = end?;
            let next = async {
                match &reverse_stream {
                    Some(reverse_stream) => batch(reverse_stream.messages()).await,
                    None => batch(std::future::pending()).await,
                }
            };
            tokio::select! {
                biased;
                end = &mut end => Some((Err(end.ok().flatten()?), (None, None))),
                batch = next => Some((Ok(batch), (reverse_stream, Some(end)))),
            }
        };
    futures::stream::unfold((reverse_stream, Some(end)), next).boxed()
}
