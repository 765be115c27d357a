//! Wakes the requests that wait for registrations. One watch serves them all.

use bytes::Bytes;
use futures::future::poll_fn;
use model::pb::etcdserverpb::WatchCreateRequest;
use model::pb::mvccpb::{Event, KeyValue};
use prost::Message;
use std::sync::{Arc, OnceLock};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast};

pub(super) const REGISTRY: &str = "/_etcd/registry/";
/// Maximum number of requests that wait at the same time.
pub(super) const WAITERS_MAX: usize = 1000;
/// Changes that a waiting request can miss before it reads the registrations again.
const QUEUED_CHANGES_MAX: usize = 64;
/// Stands for all tokens.
const ALL: Bytes = Bytes::new();

/// The waiting requests of a server.
pub(crate) struct Waiters {
    permits: Arc<Semaphore>,
    /// Sends the token of each changed registration, or [`ALL`]. Created by the first request that waits.
    changes: OnceLock<broadcast::Sender<Bytes>>,
}

/// A waiting request.
pub(super) struct Waiter {
    changes: broadcast::Receiver<Bytes>,
    _permit: OwnedSemaphorePermit,
}

impl Waiters {
    pub(crate) fn new() -> Waiters {
        Waiters {
            permits: Arc::new(Semaphore::new(WAITERS_MAX)),
            changes: OnceLock::new(),
        }
    }

    /// Adds a request that receives all changes from now on. Returns `None` if too many are waiting.
    pub(super) fn add(&self, hub: &watch::Hub) -> Option<Waiter> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        let changes = self.changes.get_or_init(|| watch_registrations(hub.clone()));
        Some(Waiter {
            changes: changes.subscribe(),
            _permit: permit,
        })
    }
}

impl Waiter {
    /// Waits until the registrations of a token may have changed.
    pub(crate) async fn changed(&mut self, token: &str) {
        loop {
            match self.changes.recv().await {
                Ok(changed) if changed != ALL && changed != token.as_bytes() => {}
                Ok(_) | Err(RecvError::Lagged(_)) => return,
                // The node stops, which ends the request soon.
                Err(RecvError::Closed) => std::future::pending().await,
            }
        }
    }
}

/// Watches the registrations of all tokens until the node stops.
fn watch_registrations(hub: watch::Hub) -> broadcast::Sender<Bytes> {
    let changes = broadcast::Sender::new(QUEUED_CHANGES_MAX);
    let sender = changes.clone();
    let mut events = open(&hub);
    tokio::spawn(async move {
        while let Some(response) = poll_fn(|cx| events.poll_next(cx)).await {
            // Sending fails only if no request is waiting.
            if response.canceled {
                // The watch fell behind and its next revision was compacted.
                events = open(&hub);
                let _ = sender.send(ALL);
            }
            for token in response.events.into_iter().filter_map(token) {
                let _ = sender.send(token);
            }
        }
    });
    changes
}

fn open(hub: &watch::Hub) -> watch::WatchReceiver {
    let (control, events) = hub.open(watch::StreamOptions::default());
    control.create(&WatchCreateRequest {
        key: REGISTRY.into(),
        range_end: prefix_end(REGISTRY),
        ..Default::default()
    });
    events
}

/// Returns the end of the range of keys with this prefix.
pub(super) fn prefix_end(prefix: &str) -> Bytes {
    model::KeyRange::prefix(Bytes::copy_from_slice(prefix.as_bytes())).range_end()
}

/// Returns the token whose registrations an event changed.
fn token(event: Bytes) -> Option<Bytes> {
    let key = KeyValue::decode(Event::decode(event).ok()?.kv).ok()?.key;
    let rest = key.strip_prefix(REGISTRY.as_bytes())?;
    let token = rest.split(|byte| *byte == b'/').next()?;
    Some(key.slice_ref(token))
}
