//! Metrics, traces and records of one call.

use super::call_trace;
use crate::shared::accounting::CallAccount;
use crate::shared::rpc_thread::RpcThread;
use crate::shared::slow_requests;
use admission::memory::ConnectionMemory;
use api::methods::{Effect, Kind, Rpc};
use api::outcome::Outcome;
use console::pb::SlowRequest;
use node::RequestStats;
use std::sync::Arc;
use std::time::{Duration, Instant};
use telemetry::traces::{CallSpan, RemoteParent, SpanContext};
use tonic::Code;

/// Records the metrics of one call, however it ends. A call that is dropped counts as cancelled by its client.
pub(crate) struct RpcMetricsGuard {
    pub(crate) rpc_thread: Arc<RpcThread>,
    pub(crate) method: Rpc,
    pub(crate) started: Instant,
    /// `None` unless the call counts for the limits of its client, or can have a record in the audit log.
    pub(crate) account: Option<Arc<CallAccount>>,
    /// Whether the call has changed anything so far. Its error and its record derive from this.
    pub(crate) outcome: Outcome,
    ended: bool,
    /// Set if the call was slow, until its response has been sent.
    slow: Option<Box<SlowRequest>>,
    /// Set if the call is traced, until it has ended.
    trace: Option<Box<CallSpan>>,
}

impl RpcMetricsGuard {
    /// Counts a new call. `trace_parent` returns its header `traceparent`, and runs only if tracing is on.
    #[expect(
        clippy::disallowed_methods,
        reason = "an edge: how long a call takes is what a clock shows"
    )]
    pub(crate) fn start<'a>(
        rpc_thread: Arc<RpcThread>,
        method: Rpc,
        trace_parent: impl FnOnce() -> Option<&'a [u8]>,
    ) -> RpcMetricsGuard {
        rpc_thread.counters.started(method);
        let tracer = rpc_thread.shared.options.resources.tracer.as_ref();
        let trace = tracer.and_then(|tracer| {
            let parent = trace_parent().and_then(RemoteParent::parse);
            tracer.start_call(parent).map(Box::new)
        });
        RpcMetricsGuard {
            rpc_thread,
            method,
            started: Instant::now(),
            account: None,
            outcome: Outcome::NotApplied,
            ended: false,
            slow: None,
            trace,
        }
    }

    /// Returns the span of the call if it is traced.
    pub(crate) fn span(&self) -> Option<SpanContext> {
        self.trace.as_ref().map(|call| call.context)
    }

    /// Records the end of the call. Only the first end counts.
    pub(crate) fn end(&mut self, code: Code) {
        self.end_with(code, None, || None);
    }

    /// Like [`end`](Self::end), with facts about the call. `stats` runs only if the call was slow or is traced.
    pub(crate) fn end_with(
        &mut self,
        code: Code,
        client: Option<&ConnectionMemory>,
        stats: impl FnOnce() -> Option<RequestStats>,
    ) {
        if std::mem::replace(&mut self.ended, true) {
            return;
        }
        let took = self.started.elapsed();
        let shared = &self.rpc_thread.shared;
        self.rpc_thread.counters.handled(self.method, code);
        shared.metrics.observe(self.method, took, code == Code::Ok);
        if let Some(account) = &self.account {
            account.end(code, self.outcome, took);
        }
        let is_slow = took > shared.options.slow_call && self.method.kind() == Kind::Unary;
        if is_slow || self.trace.is_some() {
            self.report(code, took, is_slow, client, stats());
        }
    }

    #[cold]
    fn report(
        &mut self,
        code: Code,
        took: Duration,
        is_slow: bool,
        client: Option<&ConnectionMemory>,
        stats: Option<RequestStats>,
    ) {
        let shared = &self.rpc_thread.shared;
        let stats = stats.as_ref();
        if let (Some(tracer), Some(call)) = (&shared.options.resources.tracer, self.trace.take()) {
            call_trace::record(tracer, shared, &call, (self.method, code), took, stats);
        }
        if is_slow {
            let slow = slow_requests::describe(shared, self.method, code, took, stats, client);
            self.slow = Some(Box::new(slow));
        }
    }

    /// Notes that the request is passed to the node, or to a handler.
    pub(crate) fn begin(&mut self) {
        self.outcome = self
            .if_has_effect(Outcome::Unknown)
            .unwrap_or(Outcome::NotApplied);
    }

    /// Notes the result of the node or the handler.
    pub(crate) fn conclude(&mut self, error: Option<&tonic::Status>) {
        self.outcome = match error {
            None => self
                .if_has_effect(Outcome::Applied)
                .unwrap_or(Outcome::NotApplied),
            Some(status) => Outcome::of_own_error(self.method.rules().effect, status),
        };
    }

    /// Returns the outcome that the client is told with an error.
    pub(crate) fn reported_outcome(&self) -> Option<Outcome> {
        self.if_has_effect(self.outcome)
    }

    fn if_has_effect(&self, outcome: Outcome) -> Option<Outcome> {
        let has_effect = self.method.rules().effect != Effect::None && self.method.kind() == Kind::Unary;
        has_effect.then_some(outcome)
    }

    /// Counts bytes of the request or response for the limits of the client.
    pub(crate) fn charge(&self, bytes: u64) {
        if let Some(account) = &self.account {
            account.charge(bytes);
        }
    }

    /// Adds the size of the response to the report about a slow call.
    pub(crate) fn set_response_bytes(&mut self, bytes: impl FnOnce() -> usize) {
        if let Some(slow) = &mut self.slow {
            slow.response_bytes = bytes() as i64;
        }
    }
}

impl Drop for RpcMetricsGuard {
    fn drop(&mut self) {
        self.end(Code::Cancelled);
        if let Some(slow) = self.slow.take() {
            slow_requests::report(&self.rpc_thread.shared, *slow, self.started.elapsed());
        }
    }
}
