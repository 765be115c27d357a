//! Memory of one connection.

use super::account::MemoryAccount;
use super::activity::Activity;
use super::charge::Charge;
use api::status::rejected;
use bytes::Bytes;
use model::Rejection;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use tonic::Status;

/// A connection takes memory from the account in steps of this size.
const STEP: usize = 64 << 10;
/// Charged for a stream of requests while its handler does not read: the client can send as much meanwhile.
pub const UNREAD_BYTES: usize = 64 << 10;
/// Memory that a connection may use without the account, so that clients with a few calls at a time never touch it.
pub const FREE_BYTES: usize = UNREAD_BYTES + (64 << 10);
/// Charged for each open call: its state and its small messages.
const CALL_BYTES: usize = 8 << 10;
/// Smaller messages are not charged on their own.
pub const SMALL_BYTES: usize = 4 << 10;

/// Charge for one open call.
pub struct CallCharge(Arc<ConnectionMemory>);

impl Drop for CallCharge {
    fn drop(&mut self) {
        self.0.give_back(CALL_BYTES);
        self.0.activity.end_call(now);
    }
}

/// Memory that a connection uses. Its calls run on one thread, so that the counters are rarely contended.
pub struct ConnectionMemory {
    account: Arc<MemoryAccount>,
    id: u64,
    used: AtomicUsize,
    /// Taken from the account, plus [`FREE_BYTES`].
    reserved: AtomicUsize,
    /// Serializes changes of `reserved`.
    reserving: Mutex<()>,
    activity: Arc<Activity>,
}

impl ConnectionMemory {
    pub(super) fn new(account: Arc<MemoryAccount>, id: u64, activity: Arc<Activity>) -> ConnectionMemory {
        ConnectionMemory {
            account,
            id,
            used: AtomicUsize::new(0),
            reserved: AtomicUsize::new(FREE_BYTES),
            reserving: Mutex::default(),
            activity,
        }
    }

    /// Charges `bytes` until the returned value is dropped. Fails with `too many requests` if clients use too much
    /// memory and none of them can be disconnected.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> Result<Charge, Status> {
        self.take(bytes)?;
        Ok(Charge::new(Arc::clone(self), self.activity.begin(now()), bytes))
    }

    /// Charges a response until the last reference to its bytes is dropped, that is, until it has been sent.
    pub fn track(self: &Arc<Self>, response: Bytes) -> Result<Bytes, Status> {
        if response.len() < SMALL_BYTES {
            return Ok(response);
        }
        Ok(Arc::new(self.charge(response.len())?).attach(response))
    }

    /// Like [`track`](Self::track), for a response in several chunks.
    pub fn track_chunks(self: &Arc<Self>, chunks: VecDeque<Bytes>) -> Result<VecDeque<Bytes>, Status> {
        let charge = Arc::new(self.charge(chunks.iter().map(Bytes::len).sum())?);
        let chunks = chunks.into_iter().map(|chunk| Arc::clone(&charge).attach(chunk));
        Ok(chunks.collect())
    }

    /// Charges the state of a call, and its messages of less than [`SMALL_BYTES`].
    pub fn start_call(self: &Arc<Self>) -> Result<CallCharge, Status> {
        self.take(CALL_BYTES)?;
        self.activity.begin_call(now);
        Ok(CallCharge(Arc::clone(self)))
    }

    /// Closes the connection and returns its memory.
    pub fn evict(&self) {
        self.account.evict(self.id, now());
    }

    /// Resolves when the connection must be closed because others need its memory.
    pub async fn evicted(&self) {
        self.activity.evicted().await;
    }

    /// Returns the address of the client; `None` for a Unix socket.
    pub fn client(&self) -> Option<IpAddr> {
        self.account.client(self.id)
    }

    /// Returns the most that all clients together may use.
    pub(super) fn limit(&self) -> usize {
        self.account.limit()
    }

    /// Returns the bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn take(&self, bytes: usize) -> Result<(), Status> {
        let used = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used <= self.reserved.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.reserve().inspect_err(|_| self.give_back(bytes))
    }

    pub(super) fn give_back(&self, bytes: usize) {
        let used = self.used.fetch_sub(bytes, Ordering::Relaxed) - bytes;
        // Two steps of slack, so that a busy connection does not return and take the same memory all the time.
        if self.reserved.load(Ordering::Relaxed) > used + FREE_BYTES + 3 * STEP
            || used == 0 && self.has_reserved()
        {
            self.release();
        }
    }

    pub(super) fn end(&self, charge: u64) {
        self.activity.end(charge);
    }

    fn has_reserved(&self) -> bool {
        self.reserved.load(Ordering::Relaxed) > FREE_BYTES
    }

    fn reserve(&self) -> Result<(), Status> {
        if self.activity.is_evicted() {
            return Err(rejected(Rejection::TooManyRequests));
        }
        let _reserving = self.reserving.lock();
        let reserved = self.reserved.load(Ordering::Relaxed);
        let missing = self.used().saturating_sub(reserved);
        if missing > 0 {
            let more = missing.div_ceil(STEP) * STEP;
            self.account.reserve(self.id, more, now())?;
            self.reserved.store(reserved + more, Ordering::Relaxed);
        }
        Ok(())
    }

    fn release(&self) {
        let _reserving = self.reserving.lock();
        let reserved = self.reserved.load(Ordering::Relaxed);
        let wanted = match self.used() {
            0 => FREE_BYTES,
            used => FREE_BYTES + used.div_ceil(STEP) * STEP,
        };
        if reserved > wanted {
            self.account.release(self.id, reserved - wanted);
            self.reserved.store(wanted, Ordering::Relaxed);
        }
    }
}

impl Drop for ConnectionMemory {
    fn drop(&mut self) {
        self.account.disconnect(self.id);
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the age of held memory is what a clock shows"
)]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn memory_is_charged_until_the_last_reference_is_dropped() {
        let account = MemoryAccount::new(4 * MIB);
        let connection = account.connect(None);
        let response = || connection.track(Bytes::from(vec![7; MIB]));
        let mut first = response().unwrap();
        let chunk = first.split_to(10);
        let rest: Vec<_> = (0..3).map(|_| response()).collect();
        assert!(rest.iter().all(Result::is_ok) && response().is_err());
        drop(first);
        assert!(
            response().is_err(),
            "a chunk of the first response is still referenced"
        );
        drop(chunk);
        assert!(response().is_ok());
        drop(rest);
        assert_eq!((connection.used(), account.reserved()), (0, 0));
    }

    #[test]
    fn small_responses_and_single_calls_do_not_touch_the_account() {
        let account = MemoryAccount::new(0);
        let connection = account.connect(None);
        let small = Bytes::from_static(&[7; SMALL_BYTES - 1]);
        assert!(connection.track(small).is_ok());
        let calls: Vec<_> = (0..FREE_BYTES / CALL_BYTES)
            .map(|_| connection.start_call())
            .collect();
        assert!(calls.iter().all(Result::is_ok));
        assert_eq!(
            connection
                .start_call()
                .err()
                .expect("the connection is full")
                .message(),
            "etcdserver: too many requests"
        );
    }

    #[test]
    fn evicted_connections_that_have_not_closed_do_not_add_up() {
        for evicts_itself in [false, true] {
            let account = MemoryAccount::new(4 * MIB);
            let clients = [1, 2, 3, 4, 5].map(|host| account.connect(Some([10, 0, 0, host].into())));
            let mut held = Vec::new();
            for client in &clients {
                held.extend(std::iter::from_fn(|| client.charge(MIB).ok()));
                if evicts_itself {
                    client.evict();
                }
            }
            assert_eq!(held.len(), 8, "MiB in use");
            held.drain(..4);
            assert!(account.connect(None).charge(MIB).is_ok());
        }
    }

    #[tokio::test]
    async fn a_stalled_connection_is_evicted_and_its_later_releases_do_not_count() {
        let account = MemoryAccount::new(4 * MIB);
        let [stalled, other] = [1, 2].map(|host| account.connect(Some([10, 0, 0, host].into())));
        let held = stalled.charge(4 * MIB - STEP).unwrap();
        let charge = other.charge(3 * MIB).expect("the first connection gives way");
        stalled.evicted().await;
        assert!(stalled.charge(MIB).is_err());
        drop(held);
        drop(stalled);
        assert!((3 * MIB - FREE_BYTES..=3 * MIB).contains(&account.reserved()));
        drop(charge);
        assert_eq!(account.reserved(), 0);
    }
}
