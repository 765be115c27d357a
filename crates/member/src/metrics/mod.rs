//! Metrics of the process.

mod go_runtime;
mod process;
mod scraped;

use config::Config;
use config::feature::{GATES, Stage};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, IntCounter, IntGauge, IntGaugeVec, Opts, Registry};
use rustix::process::{Resource, getrlimit};
use scraped::{Readings, Scraped};
use std::sync::{Mutex, PoisonError};

/// Creates a registry with the metrics of any process.
pub fn process_registry() -> prometheus::Result<Registry> {
    let registry = Registry::new();
    registry.register(Box::new(process::Process::new()))?;
    registry.register(Box::new(Descriptors::new()?))?;
    registry.register(Box::new(Network::new()?))?;
    let address_space = Gauge::new("process_virtual_memory_max_bytes", "Limit of the virtual memory.")?;
    address_space.set(getrlimit(Resource::As).current.unwrap_or(u64::MAX) as f64);
    registry.register(Box::new(address_space))?;
    for read in [go_runtime::read, certificates, dropped_log_lines] {
        registry.register(Box::new(Scraped::new(read)?))?;
    }
    Ok(registry)
}

/// Reads the validity of the certificates that the process presents or trusts. It changes when a file is replaced.
fn certificates() -> prometheus::Result<Readings> {
    let gauge = |name, help| IntGaugeVec::new(Opts::new(name, help), &["file", "subject"]);
    let not_before = gauge(
        "quorate_tls_certificate_not_before_timestamp_seconds",
        "Time from which a presented or trusted certificate is valid.",
    )?;
    let not_after = gauge(
        "quorate_tls_certificate_not_after_timestamp_seconds",
        "Time at which a presented or trusted certificate expires.",
    )?;
    for certificate in net::tls::certificates_in_use() {
        let labels = [certificate.file.display().to_string(), certificate.subject];
        not_before.with_label_values(&labels).set(certificate.not_before);
        not_after.with_label_values(&labels).set(certificate.not_after);
    }
    Ok(vec![Box::new(not_before), Box::new(not_after)])
}

fn dropped_log_lines() -> prometheus::Result<Readings> {
    let help = "Log lines that were dropped because their output was stuck or failed.";
    let dropped = IntCounter::new("quorate_log_dropped_lines_total", help)?;
    dropped.inc_by(telemetry::logging::dropped_lines());
    Ok(vec![Box::new(dropped)])
}

/// Creates the registry with the process metrics and constant metrics.
pub(crate) fn registry(config: &Config) -> prometheus::Result<Registry> {
    let registry = process_registry()?;

    let sides = [&config.security.client.tls, &config.security.peer.tls];
    let lists = sides.map(|side| side.crl.clone().filter(|_| side.certificate.is_some()));
    let unusable = move || {
        lists
            .iter()
            .flatten()
            .filter(|list| net::tls::check_crl(list).is_err())
            .count() as f64
    };
    let help = "Files of revoked certificates that cannot be read. All certificates are rejected meanwhile.";
    registry.register(Box::new(prometheus::PullingGauge::new(
        "quorate_tls_unusable_revocation_lists",
        help,
        Box::new(unusable),
    )?))?;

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
        [self.limit.desc(), self.used.desc()].concat()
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
        [self.limit.collect(), self.used.collect()].concat()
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
