//! Facts about the request that the current task serves, for reports about slow requests.
//!
//! They are collected for every request, because only its end shows whether it was slow. Therefore this neither
//! allocates memory nor reads a clock.

use crate::Caller;
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{Command, Request};
use std::cell::RefCell;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

tokio::task_local! {
    static STATS: RefCell<RequestStats>;
}

/// Facts about a request, as far as it has them.
#[derive(Clone, Default, Debug)]
pub struct RequestStats {
    /// User name; empty without authentication.
    pub user: String,
    /// Requested range; of a transaction, that of its first operation.
    pub key: Bytes,
    /// End of the range in its wire form.
    pub range_end: Bytes,
    /// Maximum number of keys.
    pub limit: i64,
    /// Revision to read at.
    pub revision: i64,
    /// Number of operations in a transaction.
    pub operations: usize,
    /// Size of the request message.
    pub request_bytes: usize,
    /// Number of keys in the response.
    pub response_keys: usize,
    /// Id and time of the proposal.
    pub(crate) proposal: Option<(u64, Duration)>,
    /// Time at which the read barrier was passed.
    pub(crate) barrier: Option<Duration>,
    /// Time at which all keys had been read.
    pub(crate) read: Option<Duration>,
}

impl RequestStats {
    /// Runs a request, and returns its result with the facts that were collected meanwhile.
    pub async fn collect<F: Future>(request: F) -> (F::Output, RequestStats) {
        let request = async {
            let output = request.await;
            (output, STATS.with(RefCell::take))
        };
        STATS.scope(RefCell::default(), request).await
    }

    /// Adds facts about the request of the current task. Does nothing outside of [`RequestStats::collect`].
    pub fn update(update: impl FnOnce(&mut RequestStats)) {
        let _ = STATS.try_with(|stats| update(&mut stats.borrow_mut()));
    }

    pub(crate) fn proposed(id: u64, at: Duration) {
        RequestStats::update(|stats| stats.proposal = Some((id, at)));
    }

    pub(crate) fn passed_barrier(at: Duration) {
        RequestStats::update(|stats| stats.barrier = Some(at));
    }

    pub(crate) fn finished_read(at: Duration) {
        RequestStats::update(|stats| stats.read = Some(at));
    }

    /// Records the contents of a write.
    pub(crate) fn describe(request: &Request, caller: &Caller) {
        RequestStats::update(|stats| {
            match request {
                Request::Compaction(compaction) => stats.revision = compaction.revision,
                _ => stats.set_keys(request),
            }
            stats.set_user(caller);
        });
    }

    /// Records the contents of a range request.
    pub(crate) fn describe_range(request: &pb::RangeRequest, caller: &Caller) {
        RequestStats::update(|stats| stats.set_range_request(request, caller));
    }

    /// Records the contents of a transaction.
    pub(crate) fn describe_txn(request: &pb::TxnRequest, caller: &Caller) {
        RequestStats::update(|stats| {
            stats.set_txn(request);
            stats.set_user(caller);
        });
    }

    /// Returns the facts about a write that is proposed at `now`, outside of [`RequestStats::collect`].
    pub(crate) fn of_write(command: &Command, now: Duration) -> RequestStats {
        let mut stats = RequestStats {
            user: command.username.clone(),
            proposal: Some((command.id, now)),
            ..RequestStats::default()
        };
        stats.set_keys(&command.request);
        stats
    }

    /// Returns the facts about a read that passed its barrier at `barrier` and ended at `read`.
    pub(crate) fn of_read(
        request: &pb::RangeRequest,
        caller: &Caller,
        barrier: Duration,
        read: Duration,
    ) -> RequestStats {
        let mut stats = RequestStats {
            barrier: Some(barrier),
            read: Some(read),
            ..RequestStats::default()
        };
        stats.set_range_request(request, caller);
        stats
    }

    /// Copies the keys, which would otherwise keep a large request in memory beside its log entry.
    pub(crate) fn release_request(bytes: usize) {
        if bytes >= 4096 {
            RequestStats::update(|stats| {
                stats.key = Bytes::copy_from_slice(&stats.key);
                stats.range_end = Bytes::copy_from_slice(&stats.range_end);
            });
        }
    }

    fn set_keys(&mut self, request: &Request) {
        match request {
            Request::Put(put) => self.key = put.key.clone(),
            Request::DeleteRange(delete) => self.set_range(&delete.key, &delete.range_end),
            Request::Txn(txn) => self.set_txn(txn),
            _ => {}
        }
    }

    fn set_range_request(&mut self, request: &pb::RangeRequest, caller: &Caller) {
        self.set_range(&request.key, &request.range_end);
        (self.limit, self.revision) = (request.limit, request.revision);
        self.set_user(caller);
    }

    fn set_txn(&mut self, request: &pb::TxnRequest) {
        let mut ops = request.success.iter().chain(&request.failure);
        self.operations = request.success.len() + request.failure.len();
        match ops.next().and_then(|op| op.request.as_ref()) {
            Some(Op::RequestRange(range)) => self.set_range(&range.key, &range.range_end),
            Some(Op::RequestPut(put)) => self.key = put.key.clone(),
            Some(Op::RequestDeleteRange(delete)) => self.set_range(&delete.key, &delete.range_end),
            Some(Op::RequestTxn(_)) | None => {}
        }
    }

    fn set_range(&mut self, key: &Bytes, range_end: &Bytes) {
        (self.key, self.range_end) = (key.clone(), range_end.clone());
    }

    fn set_user(&mut self, caller: &Caller) {
        self.user.clone_from(&caller.username);
    }
}

/// Number of requests whose times are kept. A slow request looks up its time directly after it was applied.
const APPLY_TIMES: usize = 4096;

/// Times at which the latest requests began to be applied.
pub(crate) struct ApplyTimes([ApplyTime; APPLY_TIMES]);

#[derive(Default)]
struct ApplyTime {
    id: AtomicU64,
    nanos: AtomicU64,
}

impl ApplyTimes {
    pub(crate) fn new() -> Box<ApplyTimes> {
        Box::new(ApplyTimes(std::array::from_fn(|_| ApplyTime::default())))
    }

    /// Records the time of a request. Called by the apply thread only.
    pub(crate) fn set(&self, id: u64, at: Duration) {
        let slot = &self.0[id as usize % APPLY_TIMES];
        // The id is invalid while the time changes.
        slot.id.store(0, Ordering::Release);
        slot.nanos.store(at.as_nanos() as u64, Ordering::Release);
        slot.id.store(id, Ordering::Release);
    }

    pub(crate) fn get(&self, id: u64) -> Option<Duration> {
        let slot = &self.0[id as usize % APPLY_TIMES];
        let before = slot.id.load(Ordering::Acquire);
        let nanos = slot.nanos.load(Ordering::Acquire);
        let after = slot.id.load(Ordering::Acquire);
        (before == id && after == id).then(|| Duration::from_nanos(nanos))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn facts_belong_to_the_request_of_their_task() {
        let request = |key: &'static str| async move {
            RequestStats::update(|stats| stats.key = key.into());
            tokio::task::yield_now().await;
            RequestStats::update(|stats| stats.response_keys += 1);
            key
        };
        let (first, second) = tokio::join!(
            RequestStats::collect(request("a")),
            RequestStats::collect(request("b"))
        );
        for (output, stats) in [first, second] {
            assert_eq!((&stats.key[..], stats.response_keys), (output.as_bytes(), 1));
        }
        RequestStats::update(|_| unreachable!("no request is served"));
    }

    #[test]
    fn only_the_latest_times_are_kept() {
        let times = ApplyTimes::new();
        for id in 1..=APPLY_TIMES as u64 + 1 {
            times.set(id, Duration::from_nanos(id));
        }
        assert_eq!(times.get(1), None);
        assert_eq!(times.get(2), Some(Duration::from_nanos(2)));
    }
}
