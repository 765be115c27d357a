//! Limits the number of connections, and keeps a few for probes, metrics and operators.
//!
//! A connection does not say what it is for until it sends a request. So when all ordinary slots are taken, a listener
//! still accepts connections into its reserved slots. There they get only the health and status of the member, unless an
//! ordinary slot becomes free. The oldest one is closed to make room for the next.

use super::client::Transport;
use crate::socket::Accepted;
use admission::saturation::{Limit, Reached};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Time for which a connection keeps its reserved slot in any case. A probe needs this long, with a TLS handshake.
const STAY_MIN: Duration = Duration::from_millis(200);
/// Time for which a request waits for an ordinary slot.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(1);

/// The right of one connection to be open.
pub(crate) struct Slot {
    permit: Mutex<OwnedSemaphorePermit>,
    ordinary: Arc<Semaphore>,
    is_reserved: AtomicBool,
    needed: Notify,
}

impl Slot {
    pub(crate) fn is_reserved(&self) -> bool {
        self.is_reserved.load(Ordering::Relaxed)
    }

    /// Moves to an ordinary slot. Returns false if none becomes free in time.
    pub(crate) async fn upgrade(&self) -> bool {
        let slot = Arc::clone(&self.ordinary).acquire_owned();
        if let Ok(Ok(permit)) = tokio::time::timeout(UPGRADE_TIMEOUT, slot).await {
            *self.permit.lock() = permit;
            self.is_reserved.store(false, Ordering::Relaxed);
        }
        !self.is_reserved()
    }

    /// Resolves when the connection must close, because another one needs its reserved slot.
    pub(super) async fn lost(&self) {
        if self.is_reserved() {
            self.needed.notified().await;
        }
        if !self.is_reserved() {
            std::future::pending().await
        }
    }
}

/// The slots of one listener.
pub(super) struct Slots {
    transport: Arc<Transport>,
    /// Shared with the other listeners.
    ordinary: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
    /// The connections in reserved slots, oldest first.
    in_reserve: VecDeque<(Instant, Weak<Slot>)>,
    full: Option<Reached>,
}

impl Slots {
    pub(super) fn new(transport: Arc<Transport>, ordinary: Arc<Semaphore>, reserved: usize) -> Slots {
        Slots {
            transport,
            ordinary,
            reserved: Arc::new(Semaphore::new(reserved)),
            in_reserve: VecDeque::new(),
            full: None,
        }
    }

    /// Polls `connection` once there is a slot for it. Until then it waits in the kernel, and costs no file descriptor.
    pub(super) async fn accept(
        &mut self,
        connection: impl Future<Output = Accepted>,
    ) -> Option<(Accepted, Arc<Slot>)> {
        let mut connection = std::pin::pin!(connection);
        let permit = match Arc::clone(&self.ordinary).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                self.set_full(true);
                let ordinary = Arc::clone(&self.ordinary).acquire_owned();
                let reserved = async { (self.reserved_slot().await, connection.as_mut().await) };
                tokio::select! {
                    biased;
                    permit = ordinary => permit.ok()?,
                    (permit, socket) = reserved => {
                        let slot = self.slot(permit?, true);
                        self.in_reserve.push_back((Instant::now(), Arc::downgrade(&slot)));
                        return Some((socket, slot));
                    }
                }
            }
        };
        self.set_full(false);
        Some((connection.await, self.slot(permit, false)))
    }

    async fn reserved_slot(&mut self) -> Option<OwnedSemaphorePermit> {
        self.in_reserve
            .retain(|(_, slot)| slot.upgrade().is_some_and(|slot| slot.is_reserved()));
        let mut free = std::pin::pin!(Arc::clone(&self.reserved).acquire_owned());
        if let Some((since, oldest)) = self.in_reserve.front() {
            match tokio::time::timeout_at(*since + STAY_MIN, free.as_mut()).await {
                Ok(permit) => return permit.ok(),
                Err(_) => oldest
                    .upgrade()
                    .into_iter()
                    .for_each(|slot| slot.needed.notify_one()),
            }
        }
        free.await.ok()
    }

    fn slot(&self, permit: OwnedSemaphorePermit, is_reserved: bool) -> Arc<Slot> {
        Arc::new(Slot {
            permit: Mutex::new(permit),
            ordinary: Arc::clone(&self.ordinary),
            is_reserved: AtomicBool::new(is_reserved),
            needed: Notify::new(),
        })
    }

    fn set_full(&mut self, is_full: bool) {
        if is_full != self.full.is_some() {
            self.full = is_full.then(|| self.transport.memory.saturation().reach(Limit::Connections));
            self.transport
                .full_listeners
                .send_modify(|count| *count = if is_full { *count + 1 } else { *count - 1 });
        }
    }
}
