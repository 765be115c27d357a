//! State that all connections of a proxy share.

use crate::call::metrics::Methods;
use crate::call::turns::Turns;
use crate::namespace::Namespace;
use crate::range_cache::RangeCache;
use crate::services::members::{Members, Registration};
use crate::upstream::Upstream;
use crate::watches::Watches;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge, Registry};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Settings of a proxy.
pub(crate) struct Options {
    /// The cluster: endpoints, TLS, limits and pings.
    pub(crate) cluster: rpc_client::Options,
    /// Time between updates of the endpoints from the cluster's member list; zero to keep them.
    pub(crate) sync_interval: Duration,
    /// Prefix for all keys.
    pub(crate) namespace: String,
    /// Member list that clients see.
    pub(crate) registration: Registration,
    /// Limits and pings of client connections.
    pub(crate) connections: Connections,
    /// Log every call.
    pub(crate) log_calls: bool,
    /// Repeat serializable reads at other members until the revision is not older than before.
    pub(crate) ordered_reads: bool,
    /// Metrics of the process, for `/proxy/metrics`.
    pub(crate) registry: Registry,
}

/// Limits and pings of client connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connections {
    /// Concurrent calls of one connection.
    pub(crate) streams_max: u32,
    /// Idle time before a ping; zero for no pings.
    pub(crate) ping_interval: Duration,
    /// Time for the response to a ping.
    pub(crate) ping_timeout: Duration,
}

/// Shared state.
pub(crate) struct Proxy {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    pub(crate) registration: Registration,
    pub(crate) members: Members,
    pub(crate) cache: Mutex<RangeCache>,
    pub(crate) watches: Arc<Watches>,
    pub(crate) turns: Turns,
    pub(crate) methods: Methods,
    pub(crate) metrics: Metrics,
    pub(crate) connections: Connections,
    pub(crate) log_calls: bool,
    pub(crate) ordered_reads: bool,
    registry: Registry,
    started: Instant,
    sync_interval: Duration,
}

/// Metrics with the names of etcd's proxy.
pub(crate) struct Metrics {
    pub(crate) cache_hits: IntGauge,
    pub(crate) cache_misses: IntGauge,
    cache_keys: IntGauge,
    coalesced_watchers: IntGauge,
    coalesced_events: IntCounter,
}

impl Proxy {
    /// Prepares a proxy. Connects to nothing. The error names the invalid endpoint or certificate.
    pub(crate) fn new(options: Options) -> Result<Arc<Proxy>, String> {
        fn text(error: impl Display) -> String {
            error.to_string()
        }
        let upstream = Arc::new(Upstream::new(options.cluster).map_err(text)?);
        let namespace = Namespace::new(&options.namespace);
        Ok(Arc::new(Proxy {
            watches: Watches::new(upstream.clone(), namespace.clone()),
            methods: Methods::new(&options.registry).map_err(text)?,
            metrics: Metrics::new(&options.registry).map_err(text)?,
            upstream,
            namespace,
            registration: options.registration,
            members: Members::default(),
            cache: Mutex::default(),
            turns: Turns::default(),
            connections: options.connections,
            log_calls: options.log_calls,
            ordered_reads: options.ordered_reads,
            registry: options.registry,
            started: Instant::now(),
            sync_interval: options.sync_interval,
        }))
    }

    /// Starts the background tasks: registration, and updates of the endpoints. Needs a runtime.
    pub(crate) fn start(self: &Arc<Self>) {
        if !self.registration.prefix.is_empty() {
            tokio::spawn(crate::services::members::register(self.clone()));
            tokio::spawn(crate::services::members::follow(self.clone()));
        }
        if !self.sync_interval.is_zero() {
            tokio::spawn(crate::services::members::sync_endpoints(
                self.clone(),
                self.sync_interval,
            ));
        }
    }

    /// Returns the time since the start.
    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns all metrics in Prometheus' text format.
    pub(crate) fn scrape(&self) -> prometheus::Result<String> {
        let (watchers, events) = self.watches.take_coalesced();
        let metrics = &self.metrics;
        metrics.coalesced_watchers.set(watchers as i64);
        metrics.coalesced_events.inc_by(events);
        metrics.cache_keys.set(self.cache.lock().len() as i64);
        prometheus::TextEncoder::new().encode_to_string(&self.registry.gather())
    }
}

impl Metrics {
    fn new(registry: &Registry) -> prometheus::Result<Metrics> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(format!("etcd_grpc_proxy_{name}"), help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        let coalesced_events = IntCounter::new(
            "etcd_grpc_proxy_events_coalescing_total",
            "Number of event responses that the cluster did not have to send, because watches were joined.",
        )?;
        registry.register(Box::new(coalesced_events.clone()))?;
        Ok(Metrics {
            cache_hits: gauge("cache_hits_total", "Number of reads from the cache.")?,
            cache_misses: gauge(
                "cache_misses_total",
                "Number of serializable reads that were not in the cache.",
            )?,
            cache_keys: gauge("cache_keys_total", "Number of responses in the cache.")?,
            coalesced_watchers: gauge(
                "watchers_coalescing_total",
                "Number of current watchers that need no watch of their own at the cluster.",
            )?,
            coalesced_events,
        })
    }
}
