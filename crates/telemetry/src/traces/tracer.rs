//! Starts traces, and collects their spans until they are exported.

use crate::traces::sampler::{Sampler, trace_id};
use crate::traces::span::random_id;
use crate::traces::{RemoteParent, Span, SpanContext, SpanId};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Maximum number of spans that wait to be exported. They take about 2 MB.
const SPANS_MAX: usize = 8192;

/// Decides which calls are traced, and queues their spans. The queue is bounded, and recording never waits.
pub struct Tracer {
    sampler: Sampler,
    spans: Mutex<Vec<Span>>,
    /// Spans that did not fit into the queue.
    dropped: AtomicU64,
    half_full: Notify,
}

/// Identity of the span of a traced call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallSpan {
    /// The call.
    pub context: SpanContext,
    /// The client's span, if the client sent one.
    pub parent: Option<SpanId>,
}

impl Tracer {
    /// Creates a tracer that records `per_million` of a million traces that begin at this member.
    pub fn new(per_million: u32) -> Tracer {
        Tracer {
            sampler: Sampler::new(per_million),
            spans: Mutex::default(),
            dropped: AtomicU64::new(0),
            half_full: Notify::new(),
        }
    }

    /// Returns the span for a new call if it is traced. The decision of the client has precedence over the rate.
    pub fn start_call(&self, parent: Option<RemoteParent>) -> Option<CallSpan> {
        let (trace_id, parent) = match parent {
            Some(parent) if parent.is_sampled => (parent.context.trace_id, Some(parent.context.span_id)),
            None if !self.sampler.is_off() => {
                let end_of_id = rand::random();
                if !self.sampler.samples(end_of_id) {
                    return None;
                }
                (trace_id(rand::random(), end_of_id), None)
            }
            _ => return None,
        };
        let span_id = random_id();
        Some(CallSpan {
            context: SpanContext { trace_id, span_id },
            parent,
        })
    }

    /// Queues spans of one trace for export. If not all of them fit, drops and counts all.
    pub fn record(&self, spans: Vec<Span>) {
        let mut queue = self.spans.lock();
        let before = queue.len();
        let after = before + spans.len();
        if after > SPANS_MAX {
            drop(queue);
            self.dropped.fetch_add(spans.len() as u64, Ordering::Relaxed);
            return;
        }
        queue.extend(spans);
        drop(queue);
        if before < SPANS_MAX / 2 && after >= SPANS_MAX / 2 {
            self.half_full.notify_one();
        }
    }

    /// Removes and returns up to `max` spans, the oldest first.
    pub fn take(&self, max: usize) -> Vec<Span> {
        let mut queue = self.spans.lock();
        let count = queue.len().min(max);
        queue.drain(..count).collect()
    }

    /// Waits until the queue is half full, at most for `max_wait`.
    pub(crate) async fn wait(&self, max_wait: Duration) {
        // Both outcomes mean that it is time to export.
        let _ = tokio::time::timeout(max_wait, self.half_full.notified()).await;
    }

    /// Returns the number of spans that were dropped because the queue was full.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parent(is_sampled: bool) -> Option<RemoteParent> {
        Some(RemoteParent {
            context: SpanContext {
                trace_id: [1; 16],
                span_id: [2; 8],
            },
            is_sampled,
        })
    }

    /// Catches: the rate overrules a client. Its trace would then lack the server, or have nothing but the server.
    #[test]
    fn the_decision_of_the_client_has_precedence() {
        for tracer in [Tracer::new(0), Tracer::new(1_000_000)] {
            let call = tracer.start_call(parent(true)).unwrap();
            assert_eq!((call.context.trace_id, call.parent), ([1; 16], Some([2; 8])));
            assert_eq!(tracer.start_call(parent(false)), None);
        }
        assert_eq!(Tracer::new(0).start_call(None), None);
        let first = Tracer::new(1_000_000).start_call(None).unwrap();
        assert_eq!(first.parent, None);
    }

    /// Catches: memory grows without a bound while the collector is unreachable.
    #[test]
    fn spans_are_dropped_while_the_queue_is_full() {
        let tracer = Tracer::new(1_000_000);
        let call = tracer.start_call(None).unwrap();
        let span = || Span::internal(&call.context, "apply", Duration::ZERO, Duration::ZERO);
        for _ in 0..SPANS_MAX / 2 + 10 {
            tracer.record(vec![span(), span()]);
        }
        assert_eq!(tracer.dropped(), 20);
        assert_eq!(tracer.take(10).len(), 10);
        tracer.record((0..11).map(|_| span()).collect());
        assert_eq!(tracer.dropped(), 31, "traces are recorded as a whole");
        assert_eq!(tracer.take(usize::MAX).len(), SPANS_MAX - 10);
        assert!(tracer.take(1).is_empty());
    }
}
