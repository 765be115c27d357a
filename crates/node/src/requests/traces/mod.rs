//! Spans of requests in the log: how long this member took to write, replicate and apply them.
//!
//! The member that proposes a request knows its trace, and announces it to the others. Log entries do not contain
//! traces, because they must be the same in mixed clusters. An announcement that arrives after the request was applied,
//! or not at all, only means that the trace lacks the spans of that member.

mod log_times;
mod requests;

use crate::options::environment::Clock;
use log_times::LogTimes;
use parking_lot::Mutex;
pub(crate) use requests::TracedEntry;
use requests::TracedRequests;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use telemetry::traces::{Span, SpanContext, TracedRequest, Tracer};
use tokio::sync::Notify;

/// Maximum number of requests that wait to be announced.
const ANNOUNCEMENTS_MAX: usize = 4096;

tokio::task_local! {
    /// Span of the call that the current task serves.
    static CALL: SpanContext;
}

/// Serves a traced call: its proposals belong to the span `call`.
pub async fn with_span<F: Future>(call: SpanContext, serving: F) -> F::Output {
    CALL.scope(call, serving).await
}

/// The traced requests of a member, and the times of its latest log entries.
pub(crate) struct EntryTraces {
    tracer: Arc<Tracer>,
    requests: Mutex<TracedRequests>,
    /// Number of `requests`. Read without the lock, because most entries are not traced.
    count: AtomicUsize,
    times: Mutex<LogTimes>,
    announcements: Mutex<Vec<TracedRequest>>,
    announced: Notify,
}

/// A traced request that has been applied.
pub(crate) struct AppliedRequest {
    pub(crate) entry: TracedEntry,
    pub(crate) index: u64,
    /// When this member began to apply it.
    pub(crate) started: Duration,
}

impl EntryTraces {
    pub(crate) fn new(tracer: Arc<Tracer>) -> EntryTraces {
        EntryTraces {
            tracer,
            requests: Mutex::default(),
            count: AtomicUsize::new(0),
            times: Mutex::default(),
            announcements: Mutex::default(),
            announced: Notify::new(),
        }
    }

    /// Registers a request that this member proposes at `now`, if the current task serves a traced call.
    pub(crate) fn propose_in_task(&self, id: u64, now: Duration) {
        // Fails without a traced call.
        let _ = CALL.try_with(|call| self.propose(TracedRequest { id, parent: *call }, now));
    }

    /// Registers a request that this member proposes at `now`.
    pub(crate) fn propose(&self, request: TracedRequest, now: Duration) {
        let entry = TracedEntry {
            parent: request.parent,
            proposed: Some(now),
        };
        self.insert([(request.id, entry)], now);
        let mut announcements = self.announcements.lock();
        if announcements.len() < ANNOUNCEMENTS_MAX {
            announcements.push(request);
        }
        drop(announcements);
        self.announced.notify_one();
    }

    /// Registers requests that another member has proposed.
    pub(crate) fn add_announced(&self, requests: Vec<TracedRequest>, now: Duration) {
        let entry = |parent| TracedEntry {
            parent,
            proposed: None,
        };
        self.insert(
            requests
                .into_iter()
                .map(|request| (request.id, entry(request.parent))),
            now,
        );
    }

    fn insert(&self, entries: impl IntoIterator<Item = (u64, TracedEntry)>, now: Duration) {
        let mut requests = self.requests.lock();
        for (id, entry) in entries {
            requests.insert(id, entry, now);
        }
        self.count.store(requests.len(), Ordering::Release);
    }

    /// Removes and returns a request that is applied at `now`, if it is traced.
    pub(crate) fn take(&self, id: u64, now: Duration) -> Option<TracedEntry> {
        if self.count.load(Ordering::Acquire) == 0 {
            return None;
        }
        let mut requests = self.requests.lock();
        let entry = requests.take(id, now);
        self.count.store(requests.len(), Ordering::Release);
        entry
    }

    /// Waits for requests that the other members should know, and returns them.
    pub(crate) async fn next_announcements(&self) -> Vec<TracedRequest> {
        loop {
            let requests = mem::take(&mut *self.announcements.lock());
            if !requests.is_empty() {
                return requests;
            }
            self.announced.notified().await;
        }
    }

    /// Records that entries were written and synced.
    pub(crate) fn written(&self, entries: &raft_engine::EntryRange, started: Duration, now: Duration) {
        self.times
            .lock()
            .written(entries.first, entries.last, started, now);
    }

    /// Records that all entries up to `index` are committed.
    pub(crate) fn committed(&self, index: u64, now: Duration) {
        self.times.lock().committed(index, now);
    }

    /// Records the spans of requests whose batch has just been committed to the store.
    #[cold]
    pub(crate) fn applied(&self, requests: &mut Vec<AppliedRequest>, clock: &Clock) {
        let (now, time_of_day) = (clock.now(), clock.time_of_day());
        let since_epoch = |time: Duration| time_of_day.saturating_sub(now.saturating_sub(time));
        for request in requests.drain(..) {
            let AppliedRequest {
                entry: TracedEntry { parent, proposed },
                index,
                started,
            } = request;
            let times = self.times.lock().of(index);
            let mut spans = Vec::with_capacity(3);
            let mut add = |name, start, end| {
                spans.push(Span::internal(
                    &parent,
                    name,
                    since_epoch(start),
                    since_epoch(end),
                ));
            };
            if let Some(proposed) = proposed {
                add("replicate", proposed, times.committed.unwrap_or(started));
            }
            if let Some((written, synced)) = times.written {
                add("wal", written, synced);
            }
            add("apply", started, now);
            self.tracer.record(spans);
        }
    }
}
