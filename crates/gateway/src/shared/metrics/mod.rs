//! Metrics of the gateway. Each RPC thread has its own counters, which are summed on each scrape. With shared counters,
//! every call would move their cache lines between processors.

mod durations;
mod sum;

use api::methods::Rpc;
use api::status::CODES;
pub(crate) use durations::CallCounters;
use durations::{Durations, WatchSend};
use parking_lot::Mutex;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use sum::SummedCounter;
pub(crate) use sum::gather_used;
use tonic::Code;

/// Maximum number of client versions with their own series. Clients choose the text, and each version adds two series
/// permanently.
const VERSIONS_MAX: usize = 64;
/// Every scrape repeats the text, and a header can have hundreds of kilobytes.
const VERSION_BYTES_MAX: usize = 128;

/// Counters of one RPC thread.
pub(crate) struct Counters {
    methods: Vec<MethodCounters>,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
}

#[derive(Default)]
struct MethodCounters {
    started: AtomicU64,
    received: AtomicU64,
    sent: AtomicU64,
    handled: [AtomicU64; CODES],
}

impl Counters {
    pub(crate) fn new() -> Counters {
        Counters {
            methods: Rpc::ALL.iter().map(|_| MethodCounters::default()).collect(),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
        }
    }

    pub(crate) fn started(&self, method: Rpc) {
        self.methods[method as usize].started.fetch_add(1, Relaxed);
    }

    pub(crate) fn handled(&self, method: Rpc, code: Code) {
        self.methods[method as usize].handled[code as usize].fetch_add(1, Relaxed);
    }

    pub(crate) fn received(&self, method: Rpc, messages: u64, bytes: u64) {
        self.methods[method as usize]
            .received
            .fetch_add(messages, Relaxed);
        self.received_bytes.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn sent(&self, method: Rpc, messages: u64, bytes: u64) {
        self.methods[method as usize].sent.fetch_add(messages, Relaxed);
        self.sent_bytes.fetch_add(bytes, Relaxed);
    }
}

/// All metrics registered by the gateway.
pub(crate) struct Metrics {
    client_requests: IntCounterVec,
    versions: Mutex<BTreeMap<Vec<u8>, VersionCounters>>,
    durations: Durations,
    histograms: Option<Vec<Histogram>>,
    /// Send latency of watch responses.
    pub(crate) watch_send: WatchSend,
    stream_failures: IntCounterVec,
    /// Successful `/health` requests.
    pub(crate) health_success: IntCounter,
    /// Failed `/health` requests.
    pub(crate) health_failures: IntCounter,
    /// Latest result of each check of `/livez` and `/readyz`.
    pub(crate) check: IntGaugeVec,
    /// Total results of each check.
    pub(crate) checks: IntCounterVec,
    scrapes: IntCounterVec,
    scraping: IntGauge,
}

/// A running scrape. Counted as in flight until dropped.
pub(crate) struct ScrapeGuard<'a>(&'a Metrics);

impl ScrapeGuard<'_> {
    /// Records the HTTP status of the scrape.
    pub(crate) fn done(self, code: &str) {
        self.0.scrapes.with_label_values(&[code]).inc();
    }
}

impl Drop for ScrapeGuard<'_> {
    fn drop(&mut self) {
        self.0.scraping.dec();
    }
}

/// Call counters of one client version.
#[derive(Clone)]
pub(crate) struct VersionCounters {
    pub(crate) unary: IntCounter,
    pub(crate) stream: IntCounter,
}

impl Metrics {
    /// Registers all metrics. `threads` contains the counters to sum.
    pub(crate) fn register(
        registry: &Registry,
        threads: Vec<Arc<Counters>>,
        call_histograms: bool,
    ) -> prometheus::Result<Metrics> {
        registry.register(Box::new(SummedCounter::new(threads)?))?;
        let counter_vec = |name, help, labels: &[&str]| -> prometheus::Result<IntCounterVec> {
            let vec = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(vec.clone()))?;
            Ok(vec)
        };
        let counter = |name, help| -> prometheus::Result<IntCounter> {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let check = IntGaugeVec::new(
            Opts::new(
                "etcd_server_healthcheck",
                "The result of each kind of healthcheck.",
            ),
            &["type", "name"],
        )?;
        registry.register(Box::new(check.clone()))?;
        let scrapes = counter_vec(
            "promhttp_metric_handler_requests_total",
            "Total number of scrapes by HTTP status code.",
            &["code"],
        )?;
        let scraping = IntGauge::new(
            "promhttp_metric_handler_requests_in_flight",
            "Current number of scrapes being served.",
        )?;
        registry.register(Box::new(scraping.clone()))?;
        for code in ["200", "500", "503"] {
            scrapes.with_label_values(&[code]);
        }
        Ok(Metrics {
            client_requests: counter_vec(
                "etcd_server_client_requests_total",
                "The total number of client requests per client version.",
                &["type", "client_api_version"],
            )?,
            versions: Mutex::default(),
            durations: Durations::register(registry)?,
            watch_send: WatchSend::register(registry)?,
            histograms: call_histograms.then(|| histograms(registry)).transpose()?,
            stream_failures: counter_vec(
                "etcd_network_server_stream_failures_total",
                "The total number of stream failures from the local server.",
                &["Type", "API"],
            )?,
            health_success: counter(
                "etcd_server_health_success",
                "The total number of successful health checks",
            )?,
            health_failures: counter(
                "etcd_server_health_failures",
                "The total number of failed health checks",
            )?,
            check,
            checks: counter_vec(
                "etcd_server_healthchecks_total",
                "The total number of each kind of healthcheck.",
                &["type", "name", "status"],
            )?,
            scrapes,
            scraping,
        })
    }

    /// Returns the counters of a client version. Connections cache them, so calls do not pay for the lookup.
    pub(crate) fn version(&self, version: Option<&[u8]>) -> VersionCounters {
        let mut version = version.unwrap_or(b"unknown");
        let mut versions = self.versions.lock();
        let is_full = versions.len() >= VERSIONS_MAX && !versions.contains_key(version);
        if is_full || version.len() > VERSION_BYTES_MAX {
            version = b"other";
        }
        versions
            .entry(version.to_vec())
            .or_insert_with(|| {
                let text = String::from_utf8_lossy(version);
                VersionCounters {
                    unary: self.client_requests.with_label_values(&["unary", &text]),
                    stream: self.client_requests.with_label_values(&["stream", &text]),
                }
            })
            .clone()
    }

    /// Counts a scrape as in flight until the guard is dropped.
    pub(crate) fn scrape(&self) -> ScrapeGuard<'_> {
        self.scraping.inc();
        ScrapeGuard(self)
    }

    /// Records the duration of a call, and whether it succeeded.
    pub(crate) fn observe(&self, method: Rpc, took: Duration, succeeded: bool) {
        let took = took.as_secs_f64();
        self.durations.observe(method, took, succeeded);
        if let Some(histograms) = &self.histograms {
            histograms[method as usize].observe(took);
        }
    }

    /// Returns the counters of the methods that are requests to the state machine.
    pub(crate) fn calls(&self) -> CallCounters {
        CallCounters::of(&self.durations)
    }

    /// Counts a stream that failed while receiving.
    pub(crate) fn stream_receive_failed(&self, api: &str) {
        self.stream_failures.with_label_values(&["receive", api]).inc();
    }
}

fn histograms(registry: &Registry) -> prometheus::Result<Vec<Histogram>> {
    let vec = HistogramVec::new(
        HistogramOpts::new(
            "grpc_server_handling_seconds",
            "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
        ),
        &["grpc_method", "grpc_service", "grpc_type"],
    )?;
    registry.register(Box::new(vec.clone()))?;
    Ok(Rpc::ALL
        .iter()
        .map(|method| vec.with_label_values(&labels(*method)))
        .collect())
}

fn labels(method: Rpc) -> [&'static str; 3] {
    [method.name(), method.service().name(), method.kind().label()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::TextEncoder;

    fn text(registry: &Registry) -> String {
        TextEncoder::new().encode_to_string(&registry.gather()).unwrap()
    }

    #[test]
    fn thread_counters_are_summed_with_go_grpc_prometheus_labels() {
        let registry = Registry::new();
        let threads = [(); 2].map(|()| Arc::new(Counters::new()));
        Metrics::register(&registry, threads.to_vec(), false).unwrap();
        for (times, thread) in [(2, &threads[0]), (4, &threads[1])] {
            for _ in 0..times {
                thread.started(Rpc::Watch);
                thread.handled(Rpc::Watch, Code::Cancelled);
                thread.received(Rpc::Watch, 1, 10);
            }
        }
        for _ in 0..2 {
            let text = text(&registry);
            for line in [
                "grpc_server_handled_total{grpc_code=\"Canceled\",grpc_method=\"Watch\",grpc_service=\"etcdserverpb.Watch\",grpc_type=\"bidi_stream\"} 6\n",
                "grpc_server_started_total{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 0\n",
                "etcd_network_client_grpc_received_bytes_total 60\n",
            ] {
                assert!(text.contains(line), "{line} is not in {text}");
            }
            assert!(!text.contains("v3lockpb"));
        }
    }

    #[test]
    fn client_versions_cannot_create_unlimited_series() {
        let registry = Registry::new();
        let metrics = Metrics::register(&registry, Vec::new(), false).unwrap();
        for number in 0..1000 {
            let version = format!("3.{number}");
            metrics.version(Some(version.as_bytes())).unary.inc();
        }
        let text = text(&registry);
        assert!(text.contains("{client_api_version=\"3.1\",type=\"unary\"} 1\n"));
        assert!(text.contains("{client_api_version=\"other\",type=\"unary\"} 936\n"));
        assert!(
            text.lines()
                .filter(|line| line.starts_with("etcd_server_client_requests_total"))
                .count()
                < 140
        );
    }
}
