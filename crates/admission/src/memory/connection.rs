//! Memory of one connection.

use super::account::{Claim, MemoryAccount};
use super::activity::Activity;
use super::charge::Charge;
use super::policy::STALLED_AFTER;
use api::status::rejected;
use bytes::Bytes;
use model::Rejection;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tonic::Status;

/// A connection takes memory from the account in steps of this size.
const STEP: usize = 64 << 10;
/// Charged for a stream of requests while its handler does not read: the client can send as much meanwhile.
pub const UNREAD_BYTES: usize = 64 << 10;
/// Memory that a connection may use without the account, so that clients with a few calls at a time never touch it.
/// Most of it is borrowed from a pool, which has enough for the connections that are active at one time.
pub const FREE_BYTES: usize = UNREAD_BYTES + (64 << 10);
/// The part that every connection has for itself: enough for a watch, a lease and one more call.
const OWN_BYTES: usize = 3 * CALL_BYTES;
/// Charged for each open call: its state and its small messages.
pub(super) const CALL_BYTES: usize = 8 << 10;
/// Smaller messages are not charged on their own.
pub const SMALL_BYTES: usize = 4 << 10;

/// Charge for one open call.
pub struct CallCharge {
    connection: Arc<ConnectionMemory>,
    bytes: usize,
}

impl CallCharge {
    /// Also charges a part of the request that the call keeps while it waits, unless that part is small.
    pub fn add(&mut self, bytes: usize) -> Result<(), Status> {
        if bytes >= SMALL_BYTES {
            self.connection.take(bytes, self.connection.call_claim())?;
            self.bytes += bytes;
        }
        Ok(())
    }
}

impl Drop for CallCharge {
    fn drop(&mut self) {
        self.connection.give_back(self.bytes);
        self.connection.activity.end_call();
    }
}

/// The member prepares a response. Until this is dropped, the connection does not count as stalled.
pub struct Work(Arc<Activity>);

impl Drop for Work {
    fn drop(&mut self) {
        self.0.end_work(now());
    }
}

/// Memory that a connection uses. Its calls run on one thread, so that the counters are rarely contended.
pub struct ConnectionMemory {
    pub(super) account: Arc<MemoryAccount>,
    id: u64,
    used: AtomicUsize,
    /// Taken from the account, plus `free`.
    reserved: AtomicUsize,
    /// [`OWN_BYTES`], or [`FREE_BYTES`] with a loan from the pool. The lock also serializes changes of `reserved`.
    free: Mutex<usize>,
    pub(super) activity: Arc<Activity>,
}

impl ConnectionMemory {
    pub(super) fn new(account: Arc<MemoryAccount>, id: u64, activity: Arc<Activity>) -> ConnectionMemory {
        ConnectionMemory {
            account,
            id,
            used: AtomicUsize::new(0),
            reserved: AtomicUsize::new(OWN_BYTES),
            free: Mutex::new(OWN_BYTES),
            activity,
        }
    }

    /// Charges `bytes` until the returned value is dropped. Fails with `too many requests` if clients use too much
    /// memory and none of them can be disconnected.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> Result<Charge, Status> {
        self.claim(bytes, Claim::Urgent)
    }

    /// Charges [`UNREAD_BYTES`] for a stream whose handler has just taken a small message.
    pub fn charge_window(self: &Arc<Self>) -> Result<Charge, Status> {
        self.claim(UNREAD_BYTES, Claim::Window)
    }

    pub(super) fn claim(self: &Arc<Self>, bytes: usize, claim: Claim) -> Result<Charge, Status> {
        self.take(bytes, claim)?;
        Ok(Charge::new(Arc::clone(self), self.begin(), bytes))
    }

    /// Charges data that was charged a moment ago in another form, such as an encoded response. Cannot fail, because
    /// another client must not take the memory in between.
    pub fn transfer(self: &Arc<Self>, bytes: usize) -> Arc<Charge> {
        let taken = self.take(bytes, Claim::Transfer).map_or(0, |()| bytes);
        Arc::new(Charge::new(Arc::clone(self), self.begin(), taken))
    }

    /// Like [`track_chunks`](Self::track_chunks), with a [`transfer`](Self::transfer).
    pub fn transfer_chunks(self: &Arc<Self>, chunks: &mut VecDeque<Bytes>) {
        let bytes = chunks.iter().map(Bytes::len).sum();
        if bytes >= SMALL_BYTES
            && let Ok(charge) = self.claim(bytes, Claim::Transfer)
        {
            *chunks = attach_chunks(charge, std::mem::take(chunks));
        }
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
        Ok(attach_chunks(
            self.charge(chunks.iter().map(Bytes::len).sum())?,
            chunks,
        ))
    }

    /// Charges the state of a call, and its messages of less than [`SMALL_BYTES`].
    pub fn start_call(self: &Arc<Self>) -> Result<CallCharge, Status> {
        self.take(CALL_BYTES, self.call_claim())?;
        self.activity.begin_call();
        Ok(CallCharge {
            connection: Arc::clone(self),
            bytes: CALL_BYTES,
        })
    }

    fn call_claim(&self) -> Claim {
        match self.activity.many_calls() {
            0 => Claim::Call,
            _ => Claim::FurtherCall,
        }
    }

    /// Closes the connection and returns its memory.
    pub fn evict(&self) {
        self.account.evict(self.id, now());
    }

    /// Returns whether the connection must be closed because others need its memory.
    pub fn is_evicted(&self) -> bool {
        self.activity.is_evicted()
    }

    /// Resolves when the connection must be closed because others need its memory.
    pub async fn evicted(&self) {
        self.activity.evicted(now).await;
    }

    /// Returns the address of the client; `None` for a Unix socket.
    pub fn client(&self) -> Option<IpAddr> {
        self.account.client(self.id)
    }

    /// Returns the most that all clients together may use.
    pub fn limit(&self) -> usize {
        self.account.limit()
    }

    /// Returns the bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn take(&self, bytes: usize, claim: Claim) -> Result<(), Status> {
        let used = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used <= self.reserved.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.reserve(claim).inspect_err(|_| self.give_back(bytes))
    }

    pub(super) fn give_back(&self, bytes: usize) {
        let used = self.used.fetch_sub(bytes, Ordering::Relaxed) - bytes;
        let reserved = self.reserved.load(Ordering::Relaxed);
        // Some slack, so that a busy connection does not return and take the same memory all the time. Thousands of quiet
        // ones must not keep any.
        let needed = match used {
            ..=OWN_BYTES => OWN_BYTES,
            _ if used < UNREAD_BYTES && reserved != FREE_BYTES => used + CALL_BYTES,
            _ => used + FREE_BYTES + 3 * STEP,
        };
        if reserved > needed {
            self.release();
        }
    }

    pub(super) fn end(&self, charge: u64) {
        self.activity.end(charge);
    }

    pub(super) fn begin(&self) -> u64 {
        self.begin_in(Duration::ZERO)
    }

    /// Registers a charge that starts to age after `delay`.
    pub(super) fn begin_in(&self, delay: Duration) -> u64 {
        let now = now();
        let number = self.activity.begin(now + delay);
        if self.used() > FREE_BYTES {
            self.activity.start_turns(now);
        }
        number
    }

    /// Returns how long the connection has held data without reading any.
    pub(super) fn stalled(&self) -> Duration {
        self.activity.stalled(now())
    }

    /// Returns whether the client has stopped reading.
    pub fn is_stalled(&self) -> bool {
        self.stalled() >= STALLED_AFTER
    }

    pub(super) fn note_reading(&self) {
        self.activity.note_reading(now());
    }

    /// Begins work that the client waits for. It must not depend on the client or on free memory.
    pub fn begin_work(&self) -> Work {
        self.activity.begin_work();
        Work(Arc::clone(&self.activity))
    }

    /// Returns whether buffers that only save work are about to run out of memory.
    pub fn is_scarce(&self) -> bool {
        self.account.reserved() > self.limit() / 4
    }

    fn reserve(&self, claim: Claim) -> Result<(), Status> {
        if self.activity.is_evicted() && claim != Claim::Transfer {
            return Err(rejected(Rejection::TooManyRequests));
        }
        let mut free = self.free.lock();
        if *free == OWN_BYTES && self.account.borrow_from_pool(FREE_BYTES - OWN_BYTES) {
            *free = FREE_BYTES;
            self.reserved.fetch_add(FREE_BYTES - OWN_BYTES, Ordering::Relaxed);
        }
        let missing = self.used().saturating_sub(self.reserved.load(Ordering::Relaxed));
        if missing > 0 {
            let more = missing.next_multiple_of(step(*free));
            let now = now();
            self.account.reserve(self.id, more, claim, now)?;
            self.activity.start_turns(now);
            self.reserved.fetch_add(more, Ordering::Relaxed);
        }
        Ok(())
    }

    fn release(&self) {
        let mut free = self.free.lock();
        let taken = self.reserved.load(Ordering::Relaxed) - *free;
        let wanted = match self.used() {
            ..=OWN_BYTES => {
                self.account
                    .return_to_pool(std::mem::replace(&mut *free, OWN_BYTES) - OWN_BYTES);
                0
            }
            used if used < UNREAD_BYTES => taken.min(used.saturating_sub(*free)),
            used => taken.min(used.next_multiple_of(STEP)),
        };
        if taken > wanted {
            self.account.release(self.id, taken - wanted);
        }
        self.reserved.store(*free + wanted, Ordering::Relaxed);
    }
}

/// When the pool is empty, there are too many connections to round generously.
fn step(free: usize) -> usize {
    if free == FREE_BYTES { STEP } else { CALL_BYTES }
}

fn attach_chunks(charge: Charge, chunks: VecDeque<Bytes>) -> VecDeque<Bytes> {
    let charge = Arc::new(charge);
    chunks
        .into_iter()
        .map(|chunk| Arc::clone(&charge).attach_chunk(chunk))
        .collect()
}

impl Drop for ConnectionMemory {
    fn drop(&mut self) {
        self.account.return_to_pool(*self.free.get_mut() - OWN_BYTES);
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

    /// Fault: a client with thousands of quiet watches is disconnected, or leaves no memory for anybody's responses.
    #[test]
    fn open_calls_keep_their_connection_and_leave_room_for_data() {
        let account = MemoryAccount::new(16 * MIB);
        let (watching, other) = (account.connect(None), account.connect(None));
        let calls = Vec::from_iter(std::iter::from_fn(|| watching.start_call().ok()));
        assert!((2048..2100).contains(&calls.len()), "{}", calls.len());
        assert!(other.start_call().is_ok());
        for connection in [&watching, &other] {
            assert!(connection.claim(3 * MIB, Claim::Free).is_ok());
            assert!(connection.charge(7 * MIB).is_err());
        }
        assert!(!watching.activity.is_evicted());
    }

    /// Fault: a read is rejected instead of waiting, because the earlier responses of its connection fill the memory.
    #[test]
    fn calls_begin_while_responses_fill_the_memory() {
        let account = MemoryAccount::new(16 * MIB);
        let connection = account.connect(None);
        let _responses = connection.charge(16 * MIB + FREE_BYTES).unwrap();
        let calls = Vec::from_iter(std::iter::from_fn(|| connection.start_call().ok()));
        assert_eq!(calls.len(), 1024);
    }

    /// Fault: watchers, clients and the store each fill their share, and together exceed the machine's memory.
    #[test]
    fn watchers_beyond_their_share_take_up_to_half_of_the_limit() {
        let (account, excess) = (MemoryAccount::new(16 * MIB), Arc::new(AtomicUsize::new(0)));
        account.share_with(Arc::clone(&excess));
        let connection = account.connect(None);
        for (taken, left) in [(0, 16), (3, 13), (100, 8), (0, 16)] {
            excess.store(taken * MIB, Ordering::Relaxed);
            assert!(connection.charge(left * MIB).is_ok() && connection.charge((left + 1) * MIB).is_err());
        }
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
                // Evicts the previous client, which has stalled by then.
                if account
                    .reserve(client.id, MIB, Claim::Urgent, now() + STALLED_AFTER)
                    .is_ok()
                {
                    account.release(client.id, MIB);
                }
                held.extend(std::iter::from_fn(|| client.charge(MIB).ok()));
                if evicts_itself {
                    client.evict();
                }
            }
            assert_eq!(held.len(), 8, "MiB in use");
            held.drain(..4);
            let (next, later) = (account.connect(None), now() + STALLED_AFTER);
            assert!(account.reserve(next.id, MIB, Claim::Urgent, later).is_ok());
        }
    }

    #[tokio::test]
    async fn a_stalled_connection_is_evicted_and_its_later_releases_do_not_count() {
        let account = MemoryAccount::new(4 * MIB);
        let [stalled, other] = [1, 2].map(|host| account.connect(Some([10, 0, 0, host].into())));
        let held = stalled.charge(4 * MIB - STEP).unwrap();
        assert!(
            other.charge(3 * MIB).is_err(),
            "the first connection is still active"
        );
        let later = now() + STALLED_AFTER;
        account
            .reserve(other.id, MIB, Claim::Urgent, later)
            .expect("now it gives way");
        account.release(other.id, MIB);
        let charge = other.charge(3 * MIB).unwrap();
        stalled.evicted().await;
        assert!(stalled.charge(MIB).is_err());
        drop(held);
        drop(stalled);
        assert!((3 * MIB - FREE_BYTES..=3 * MIB).contains(&account.reserved()));
        drop(charge);
        assert_eq!(account.reserved(), 0);
    }

    /// Fault: transfers have exceeded the limit, and a request that needs two charges fails after its first eviction.
    #[test]
    fn stalled_connections_give_way_while_the_limit_is_exceeded() {
        let account = MemoryAccount::new(32 * MIB);
        let _held = Vec::from_iter((0..50).map(|_| account.connect(None).transfer(MIB)));
        let (writer, later) = (account.connect(None), now() + STALLED_AFTER);
        for _ in 0..3 {
            assert!(account.reserve(writer.id, MIB / 2, Claim::Urgent, later).is_ok());
        }
    }

    #[test]
    fn a_client_that_waits_for_the_member_keeps_its_connection() {
        let account = MemoryAccount::new(4 * MIB);
        let (writer, other) = (account.connect(None), account.connect(None));
        let request = writer.charge(4 * MIB).unwrap();
        let start = now();
        request.note_complete();
        let reserve = |at| account.reserve(other.id, MIB, Claim::Urgent, at);
        assert!(reserve(start + Duration::from_secs(7)).is_err());
        assert!(!writer.activity.is_evicted());
        assert!(reserve(now() + Duration::from_secs(60)).is_ok());
        assert!(writer.activity.is_evicted());
    }

    #[test]
    fn an_upload_is_progress_but_a_trickle_is_not() {
        let connection = MemoryAccount::new(4 * MIB).connect(None);
        let request = connection.charge(100_000).unwrap();
        while connection.stalled().is_zero() {
            std::hint::spin_loop();
        }
        let before = now();
        request.resize(100_100).unwrap();
        assert!(!connection.activity.stalled(before).is_zero());
        request.resize(200_000).unwrap();
        assert!(connection.activity.stalled(before).is_zero());
    }

    #[test]
    fn the_memory_of_an_evicted_connection_is_not_given_away_before_it_is_free() {
        let account = MemoryAccount::new(64 * MIB);
        let (evicted, other) = (account.connect(None), account.connect(None));
        let held = evicted.charge(64 * MIB).unwrap();
        evicted.evict();
        let charges: Vec<_> = (0..64).map_while(|_| other.charge(MIB).ok()).collect();
        assert!((1..12).contains(&charges.len()), "{}", charges.len());
        drop(held);
        assert!(other.charge(50 * MIB).is_ok());
    }
}
