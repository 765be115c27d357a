//! Metrics of the process.

use crate::certificate_metrics::CertificateMetrics;
use crate::go_metrics::GoMetrics;
use crate::log_metrics::LogMetrics;
use config::Config;
use config::feature::{GATES, Stage};
use prometheus::core::{Collector, Desc};
use prometheus::process_collector::ProcessCollector;
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts, Registry};
use rustix::process::{Resource, getrlimit};

/// Creates a registry with the metrics of any process.
pub fn process_registry() -> prometheus::Result<Registry> {
    let registry = Registry::new();
    registry.register(Box::new(ProcessCollector::for_self()))?;
    registry.register(Box::new(Descriptors::new()?))?;
    registry.register(Box::new(GoMetrics::new()?))?;
    registry.register(Box::new(CertificateMetrics::new()?))?;
    registry.register(Box::new(LogMetrics::new()?))?;
    Ok(registry)
}

/// Creates the registry with the process metrics and constant metrics.
pub fn registry(config: &Config) -> prometheus::Result<Registry> {
    let registry = process_registry()?;

    let opts = Opts::new("etcd_server_feature_enabled", "1 if the feature gate is enabled.");
    let features = IntGaugeVec::new(opts, &["name", "stage"])?;
    for (name, _, stage) in GATES {
        let stage = match stage {
            Stage::Alpha => "ALPHA",
            Stage::Beta => "BETA",
        };
        let open = config.features.is_enabled(name);
        features.with_label_values(&[*name, stage]).set(i64::from(open));
    }
    registry.register(Box::new(features))?;

    let opts = Opts::new(
        "etcd_server_go_version",
        "Language of the server; the value is always 1.",
    );
    let language = IntGaugeVec::new(opts, &["server_go_version"])?;
    language.with_label_values(&["none (rust)"]).set(1);
    registry.register(Box::new(language))?;
    Ok(registry)
}

/// Collector for file descriptors, which are counted at each scrape.
struct Descriptors {
    limit: IntGauge,
    used: IntGauge,
}

impl Descriptors {
    fn new() -> prometheus::Result<Descriptors> {
        Ok(Descriptors {
            limit: IntGauge::new("os_fd_limit", "Maximum number of open file descriptors.")?,
            used: IntGauge::new("os_fd_used", "Number of open file descriptors.")?,
        })
    }
}

impl Collector for Descriptors {
    fn desc(&self) -> Vec<&Desc> {
        [&self.limit, &self.used]
            .into_iter()
            .flat_map(|gauge| gauge.desc())
            .collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // `None` means unlimited.
        let limit = getrlimit(Resource::Nofile).current;
        self.limit
            .set(limit.map_or(i64::MAX, |limit| i64::try_from(limit).unwrap_or(i64::MAX)));
        if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
            // Excludes the descriptor of the directory being read.
            self.used.set(open.count().saturating_sub(1) as i64);
        }
        [&self.limit, &self.used]
            .into_iter()
            .flat_map(|gauge| gauge.collect())
            .collect()
    }
}
