//! Metrics of the process.

pub(crate) mod certificates;
pub(crate) mod go_runtime;
pub(crate) mod log_outputs;

use crate::metrics::certificates::CertificateMetrics;
use crate::metrics::go_runtime::GoMetrics;
use crate::metrics::log_outputs::LogMetrics;
use config::Config;
use config::feature::{GATES, Stage};
use prometheus::core::{Collector, Desc};
use prometheus::process_collector::ProcessCollector;
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, IntCounter, IntGauge, IntGaugeVec, Opts, Registry};
use rustix::process::{Resource, getrlimit};
use std::sync::{Mutex, PoisonError};

/// Creates a registry with the metrics of any process.
pub fn process_registry() -> prometheus::Result<Registry> {
    let registry = Registry::new();
    registry.register(Box::new(ProcessCollector::for_self()))?;
    registry.register(Box::new(Descriptors::new()?))?;
    registry.register(Box::new(Network::new()?))?;
    let address_space = Gauge::new("process_virtual_memory_max_bytes", "Limit of the virtual memory.")?;
    address_space.set(getrlimit(Resource::As).current.unwrap_or(u64::MAX) as f64);
    registry.register(Box::new(address_space))?;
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

/// Collector for the traffic of the process's network namespace, which is what Go's library reports for a process.
struct Network(Mutex<[IntCounter; 2]>, Vec<Desc>);

impl Network {
    fn new() -> prometheus::Result<Network> {
        let counters = [
            IntCounter::new(
                "process_network_receive_bytes_total",
                "Bytes received in the network namespace.",
            )?,
            IntCounter::new(
                "process_network_transmit_bytes_total",
                "Bytes sent in the network namespace.",
            )?,
        ];
        let descriptions = counters.iter().flat_map(Collector::desc).cloned().collect();
        Ok(Network(Mutex::new(counters), descriptions))
    }
}

impl Collector for Network {
    fn desc(&self) -> Vec<&Desc> {
        self.1.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let table = std::fs::read_to_string("/proc/self/net/netstat").unwrap_or_default();
        let counters = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (counter, name) in counters.iter().zip(["InOctets", "OutOctets"]) {
            counter.inc_by(
                ip_statistic(&table, name)
                    .unwrap_or(0)
                    .saturating_sub(counter.get()),
            );
        }
        counters.iter().flat_map(Collector::collect).collect()
    }
}

/// Returns a number from the kernel's table, in which a line of values follows each line of names.
fn ip_statistic(table: &str, name: &str) -> Option<u64> {
    let mut lines = table.lines().filter(|line| line.starts_with("IpExt:"));
    let mut columns = lines.next()?.split(' ').zip(lines.next()?.split(' '));
    columns.find(|(column, _)| *column == name)?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_read_from_its_column() {
        let table = "TcpExt: InOctets\nTcpExt: 1\nIpExt: InNoRoutes InOctets OutOctets\nIpExt: 2 3 4\n";
        let found = ["InOctets", "OutOctets", "Other"].map(|name| ip_statistic(table, name));
        assert_eq!(found, [Some(3), Some(4), None]);
    }
}
