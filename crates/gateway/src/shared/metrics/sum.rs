//! Sums the counters of all RPC threads.

use super::{Counters, labels};
use api::methods::Rpc;
use api::status::{CODES, code_name};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tonic::Code;

thread_local! {
    /// Set during [`gather_used`]. A registry passes no arguments to its collectors.
    static SKIPS_UNUSED: Cell<bool> = const { Cell::new(false) };
}

/// Leaves out the methods that were never called, which have most of all series.
pub(crate) fn gather_used(registry: &Registry) -> Vec<MetricFamily> {
    SKIPS_UNUSED.set(true);
    let families = registry.gather();
    SKIPS_UNUSED.set(false);
    families
}

/// Collector that sums the threads' counters on each scrape.
pub(super) struct SummedCounter {
    threads: Vec<Arc<Counters>>,
    started: IntCounterVec,
    handled: IntCounterVec,
    received: IntCounterVec,
    sent: IntCounterVec,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
}

const ALL_CODES: [Code; CODES] = [
    Code::Ok,
    Code::Cancelled,
    Code::Unknown,
    Code::InvalidArgument,
    Code::DeadlineExceeded,
    Code::NotFound,
    Code::AlreadyExists,
    Code::PermissionDenied,
    Code::ResourceExhausted,
    Code::FailedPrecondition,
    Code::Aborted,
    Code::OutOfRange,
    Code::Unimplemented,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
    Code::Unauthenticated,
];

impl SummedCounter {
    pub(crate) fn new(threads: Vec<Arc<Counters>>) -> prometheus::Result<SummedCounter> {
        let vec = |name, help, labels: &[&str]| IntCounterVec::new(Opts::new(name, help), labels);
        let labels = ["grpc_method", "grpc_service", "grpc_type"];
        Ok(SummedCounter {
            threads,
            started: vec(
                "grpc_server_started_total",
                "Total number of RPCs started on the server.",
                &labels,
            )?,
            handled: vec(
                "grpc_server_handled_total",
                "Total number of RPCs completed on the server, regardless of success or failure.",
                &["grpc_code", "grpc_method", "grpc_service", "grpc_type"],
            )?,
            received: vec(
                "grpc_server_msg_received_total",
                "Total number of RPC stream messages received on the server.",
                &labels,
            )?,
            sent: vec(
                "grpc_server_msg_sent_total",
                "Total number of gRPC stream messages sent by the server.",
                &labels,
            )?,
            received_bytes: IntCounter::new(
                "etcd_network_client_grpc_received_bytes_total",
                "The total number of bytes received from grpc clients.",
            )?,
            sent_bytes: IntCounter::new(
                "etcd_network_client_grpc_sent_bytes_total",
                "The total number of bytes sent to grpc clients.",
            )?,
        })
    }

    fn total(&self, of: impl Fn(&Counters) -> &AtomicU64) -> u64 {
        self.threads.iter().map(|thread| of(thread).load(Relaxed)).sum()
    }

    fn families(&self) -> Vec<MetricFamily> {
        self.update();
        let vecs = [&self.started, &self.handled, &self.received, &self.sent];
        let mut families: Vec<_> = vecs.iter().flat_map(|vec| vec.collect()).collect();
        families.extend(self.received_bytes.collect());
        families.extend(self.sent_bytes.collect());
        families
    }

    fn update(&self) {
        raise_to(&self.received_bytes, self.total(|thread| &thread.received_bytes));
        raise_to(&self.sent_bytes, self.total(|thread| &thread.sent_bytes));
        for method in Rpc::ALL {
            let started = self.total(|thread| &thread.methods[*method as usize].started);
            if started == 0 && (SKIPS_UNUSED.get() || !method.has_initial_metrics()) {
                continue;
            }
            let labels = labels(*method);
            raise_to(&self.started.with_label_values(&labels), started);
            let received = self.total(|thread| &thread.methods[*method as usize].received);
            raise_to(&self.received.with_label_values(&labels), received);
            let sent = self.total(|thread| &thread.methods[*method as usize].sent);
            raise_to(&self.sent.with_label_values(&labels), sent);
            for code in ALL_CODES {
                let handled = self.total(|thread| &thread.methods[*method as usize].handled[code as usize]);
                let labels = [code_name(code), labels[0], labels[1], labels[2]];
                raise_to(&self.handled.with_label_values(&labels), handled);
            }
        }
    }
}

/// Raises a counter to `total`. Concurrent scrapes can read different totals, and a counter must never decrease.
fn raise_to(counter: &IntCounter, total: u64) {
    counter.inc_by(total.saturating_sub(counter.get()));
}

impl Collector for SummedCounter {
    fn desc(&self) -> Vec<&Desc> {
        let vecs = [&self.started, &self.handled, &self.received, &self.sent];
        let mut desc: Vec<_> = vecs.iter().flat_map(|vec| vec.desc()).collect();
        desc.extend(self.received_bytes.desc());
        desc.extend(self.sent_bytes.desc());
        desc
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // After a scrape, the vectors of `self` have all series.
        let sparse = SKIPS_UNUSED
            .get()
            .then(|| SummedCounter::new(self.threads.clone()));
        sparse.and_then(Result::ok).as_ref().unwrap_or(self).families()
    }
}
