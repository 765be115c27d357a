//! Requests that wait for their result, by request id, and tasks that wait for an applied index.

use super::completion::CompletionQueue;
use super::patience::Patience;
use super::waiter::{RequestResult, Waiter};
use bytes::Bytes;
use model::{Command, LogIndex, MemberId, Rejection};
use mvcc::ReadMemory;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// Enough shards that the apply thread and the RPC threads rarely contend for one.
const SHARDS: usize = 64;

/// Proposals of this member that wait to be applied, by request id (etcd: `wait.Wait`).
///
/// Ids have etcd's layout: 16 bits of the member id, 40 bits of the time of day at start, then a counter. Ids of other
/// members and of earlier runs therefore do not collide with current ones.
pub(crate) struct PendingRequests {
    next: AtomicU64,
    shards: [Mutex<Shard>; SHARDS],
}

type Shard = HashMap<u64, PendingRequest, BuildHasherDefault<RequestIdHasher>>;

/// Destination of the result of a request.
pub(crate) struct PendingRequest {
    pub(crate) waiter: Waiter<RequestResult>,
    /// Completion queue of the thread that the caller waits on, if it has one.
    pub(crate) queue: Option<Arc<CompletionQueue>>,
    /// Is charged for the ranges in the response.
    pub(crate) memory: Option<Arc<dyn ReadMemory>>,
    pub(crate) patience: Patience,
}

/// Hashes ids that are mostly sequential: a multiplication spreads them well enough.
#[derive(Default)]
pub(crate) struct RequestIdHasher(u64);

impl Hasher for RequestIdHasher {
    fn finish(&self) -> u64 {
        self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0 << 8 | u64::from(*byte);
        }
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id;
    }
}

/// A registered request. Dropping the guard unregisters it: the caller no longer waits.
pub(crate) struct RequestGuard<'a> {
    requests: &'a PendingRequests,
    pub(crate) id: u64,
    receiver: oneshot::Receiver<RequestResult>,
}

impl PendingRequests {
    pub(crate) fn new(member: MemberId, time_of_day: Duration) -> PendingRequests {
        let millis = time_of_day.as_millis() as u64;
        let first = (member.0 << 48) | ((millis << 24) >> 16);
        PendingRequests {
            next: AtomicU64::new(first),
            shards: std::array::from_fn(|_| Mutex::default()),
        }
    }

    /// Returns a new unique id.
    pub(crate) fn next_id(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn register(
        &self,
        queue: Option<Arc<CompletionQueue>>,
        memory: Option<Arc<dyn ReadMemory>>,
    ) -> RequestGuard<'_> {
        let id = self.next_id();
        let (sender, receiver) = oneshot::channel();
        let request = PendingRequest {
            waiter: Waiter::Task(sender),
            queue,
            memory,
            patience: Patience::current().unwrap_or(Patience::Leaves),
        };
        self.insert(id, request);
        RequestGuard {
            requests: self,
            id,
            receiver,
        }
    }

    /// Registers a request with a new id. The caller must [`take`](Self::take) it when it no longer waits.
    pub(crate) fn insert(&self, id: u64, request: PendingRequest) {
        self.shard(id).lock().insert(id, request);
    }

    /// Removes and returns a pending request; `None` if no caller on this member waits for it. Send the result only
    /// after the effect is published.
    pub(crate) fn take(&self, id: u64) -> Option<PendingRequest> {
        self.shard(id).lock().remove(&id)
    }

    pub(crate) fn contains(&self, id: u64) -> bool {
        self.shard(id).lock().contains_key(&id)
    }

    /// Returns whether the caller of an entry that is not in the log yet has given up. An entry without a caller is
    /// never abandoned.
    pub(crate) fn is_abandoned(&self, entry: &Bytes) -> bool {
        Command::decode(entry.clone()).is_ok_and(|command| command.id != 0 && !self.contains(command.id))
    }

    /// Fails the client's request in an entry that will never be committed, with `no leader`. Returns false if the entry
    /// is not from a client that can leave: background tasks prefer to wait for a leader.
    pub(crate) fn withdraw(&self, entry: &Bytes) -> bool {
        let Ok(command) = Command::decode(entry.clone()) else {
            return false;
        };
        let mut shard = self.shard(command.id).lock();
        // Only the threads that serve clients have a queue.
        let is_from_client = shard
            .get(&command.id)
            .is_some_and(|request| request.queue.is_some() && request.patience == Patience::Leaves);
        let request = is_from_client.then(|| shard.remove(&command.id)).flatten();
        drop(shard);
        if let Some(request) = request {
            request.waiter.send(Err(Rejection::NoLeader));
        }
        is_from_client
    }

    /// Fails the request in an entry. Returns false if no caller waits for it.
    pub(crate) fn fail(&self, entry: &Bytes, rejection: Rejection) -> bool {
        let command = Command::decode(entry.clone());
        let request = command.ok().and_then(|command| self.take(command.id));
        request
            .map(|request| request.waiter.send(Err(rejection)))
            .is_some()
    }

    /// Returns the number of pending requests.
    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().len()).sum()
    }

    /// Fails all pending requests with `server stopped`.
    pub(crate) fn fail_all(&self) {
        for shard in &self.shards {
            for (_, waiting) in shard.lock().drain() {
                waiting.waiter.send(Err(Rejection::Stopped));
            }
        }
    }

    fn shard(&self, id: u64) -> &Mutex<Shard> {
        &self.shards[id as usize % SHARDS]
    }
}

impl RequestGuard<'_> {
    /// Waits for the result; returns `None` if the node dropped the request.
    pub(crate) async fn result(&mut self) -> Option<RequestResult> {
        (&mut self.receiver).await.ok()
    }
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        self.requests.take(self.id);
    }
}

/// Applied index of this member, and the tasks that wait for it to advance.
#[derive(Default)]
pub(crate) struct AppliedIndexWaiters {
    applied: AtomicU64,
    waiting: Mutex<BTreeMap<u64, Vec<oneshot::Sender<()>>>>,
    /// The number of waits until those that were given up are removed. Changed under the lock of `waiting`.
    waits_until_sweep: AtomicU64,
}

impl AppliedIndexWaiters {
    pub(crate) fn get(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    /// Sets the applied index and wakes the tasks that wait for it. Call after the effects are published.
    pub(crate) fn advance(&self, index: u64) {
        self.applied.store(index, Ordering::Release);
        let ready = {
            let mut waiting = self.waiting.lock();
            if waiting.first_key_value().is_none_or(|(first, _)| *first > index) {
                return;
            }
            let later = waiting.split_off(&(index + 1));
            std::mem::replace(&mut *waiting, later)
        };
        for sender in ready.into_values().flatten() {
            let _ = sender.send(());
        }
    }

    /// Returns a receiver that resolves when `index` is applied, or fails if the node stops before; `None` if it is
    /// applied already.
    pub(crate) fn wait(&self, index: u64) -> Option<oneshot::Receiver<()>> {
        let mut waiting = self.waiting.lock();
        // Check under the lock: `advance` stores the index first and takes the lock afterwards.
        if self.applied.load(Ordering::Acquire) >= index {
            return None;
        }
        // A made-up token can name an index that is never reached. Sweeping in proportion to the size keeps a wait cheap.
        if self.waits_until_sweep.fetch_sub(1, Ordering::Relaxed) == 0 {
            waiting.retain(|_, senders| {
                senders.retain(|sender| !sender.is_closed());
                !senders.is_empty()
            });
            let remaining: usize = waiting.values().map(Vec::len).sum();
            self.waits_until_sweep
                .store(remaining as u64 + 64, Ordering::Relaxed);
        }
        let (sender, receiver) = oneshot::channel();
        waiting.entry(index).or_default().push(sender);
        Some(receiver)
    }

    /// Fails all waiting tasks.
    pub(crate) fn fail_all(&self) {
        self.waiting.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_contain_the_member_id_and_are_sequential() {
        let requests = PendingRequests::new(MemberId(0x1234_5678_9abc_def0), Duration::from_secs(1));
        let (first, second) = (requests.next_id(), requests.next_id());
        assert_eq!(first >> 48, 0xdef0);
        assert_eq!(second, first + 1);
    }

    #[test]
    fn dropping_the_guard_unregisters_the_request() {
        let requests = PendingRequests::new(MemberId(1), Duration::from_secs(1));
        let guard = requests.register(None, None);
        assert_eq!(requests.len(), 1);
        drop(guard);
        assert_eq!(requests.len(), 0);
    }

    #[test]
    fn an_entry_is_abandoned_when_its_caller_is_gone() {
        let requests = PendingRequests::new(MemberId(1), Duration::from_secs(1));
        let entry = |id| Command::new(id, model::Request::Range(Default::default())).encode();
        let guard = requests.register(None, None);
        let waiting = entry(guard.id);
        assert!(!requests.is_abandoned(&waiting));
        drop(guard);
        assert!(requests.is_abandoned(&waiting));
        assert!(!requests.is_abandoned(&entry(0)));
    }

    /// Fault: each call with a made-up token leaves its wait behind, until the member runs out of memory.
    #[test]
    fn waits_that_were_given_up_are_removed() {
        let waiters = AppliedIndexWaiters::default();
        let mut kept = waiters.wait(1000).unwrap();
        for number in 0..10_000 {
            drop(waiters.wait(1000 + number % 2 * number));
        }
        let waiting = waiters.waiting.lock().values().map(Vec::len).sum::<usize>();
        assert!(waiting < 100 && waiters.waiting.lock().len() < 100, "{waiting}");
        waiters.advance(1000);
        assert!(kept.try_recv().is_ok());
    }

    #[test]
    fn waiters_wake_when_their_index_is_applied() {
        let waiters = AppliedIndexWaiters::default();
        waiters.advance(3);
        assert!(waiters.wait(3).is_none());
        let mut fifth = waiters.wait(5).unwrap();
        waiters.advance(4);
        assert!(fifth.try_recv().is_err());
        waiters.advance(6);
        assert!(fifth.try_recv().is_ok());
    }
}
