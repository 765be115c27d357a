//! Results of a run, as JSON and as a table.

use crate::clock::{Nanos, SECOND};
use crate::server::ServerStats;
use crate::stats::{Latencies, Tally};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

/// Result of a run.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// Name of the workload.
    pub workload: String,
    /// Label of the run, from the command line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub label: String,
    /// The command line.
    pub command: String,
    /// Version that the first endpoint reports.
    #[serde(default)]
    pub server_version: String,
    /// Hash of the first responses, see `stats::Digest`.
    pub hash: Option<String>,
    /// Phases in their order.
    pub phases: Vec<Phase>,
    /// Additional results of this workload.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<String, f64>,
}

/// A separately measured part of a run.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Phase {
    /// Name of the phase.
    pub name: String,
    /// Duration.
    pub seconds: f64,
    /// Operations that succeeded.
    pub operations: u64,
    /// Operations that failed.
    pub errors: u64,
    /// Message of the first failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Longest time until an operation failed, in milliseconds.
    #[serde(skip)]
    pub longest_failure: f64,
    /// Operations per second.
    pub rate: f64,
    /// Items in the responses (keys, events) per second.
    pub items_rate: f64,
    /// Megabytes of responses per second.
    pub megabytes_rate: f64,
    /// Latencies of operations.
    pub latency: Latency,
    /// Processor time of this generator per operation, in microseconds.
    pub client_cpu_us: f64,
    /// Resource usage of the servers, if their processes were given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<CpuCost>,
}

/// Latencies in milliseconds.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Latency {
    pub mean: f64,
    pub p50: f64,
    pub p90: f64,
    pub p99: f64,
    pub p999: f64,
    pub max: f64,
}

/// Resource usage of the servers.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct CpuCost {
    /// Microseconds of processor time per operation.
    pub cpu_us: f64,
    /// Average number of busy processors.
    pub cores: f64,
    /// Resident memory at the end and its maximum, in megabytes.
    pub rss_mb: f64,
    pub peak_rss_mb: f64,
    /// Resident memory at the end without mapped files, in megabytes.
    #[serde(default)]
    pub anonymous_mb: f64,
    /// Bytes written to disk per operation.
    pub written: f64,
    /// Fsyncs of the WAL per operation.
    pub fsyncs: f64,
}

impl From<&Latencies> for Latency {
    fn from(latencies: &Latencies) -> Latency {
        Latency {
            mean: round(latencies.mean()),
            p50: round(latencies.quantile(0.5)),
            p90: round(latencies.quantile(0.9)),
            p99: round(latencies.quantile(0.99)),
            p999: round(latencies.quantile(0.999)),
            max: round(latencies.max()),
        }
    }
}

/// Rounds to four significant digits. Benchmarks are not more precise.
fn round(value: f64) -> f64 {
    if value == 0.0 || !value.is_finite() {
        return 0.0;
    }
    let scale = 10f64.powi(3 - value.abs().log10().floor() as i32);
    (value * scale).round() / scale
}

impl Phase {
    /// Creates a phase from its duration and measurements.
    pub(crate) fn new(name: &str, length: Nanos, tally: Tally) -> Phase {
        let seconds = length as f64 / SECOND as f64;
        let operations = tally.latencies.count();
        Phase {
            name: name.to_owned(),
            seconds: round(seconds),
            operations,
            errors: tally.errors,
            longest_failure: round(tally.longest_failure as f64 / 1e6),
            failure: tally.failure.map(|failure| failure.to_string()),
            rate: round(operations as f64 / seconds),
            items_rate: round(tally.items as f64 / seconds),
            megabytes_rate: round(tally.bytes as f64 / seconds / 1e6),
            latency: Latency::from(&tally.latencies),
            client_cpu_us: 0.0,
            server: None,
        }
    }

    /// Adds resource usage, from statistics before and after the phase.
    pub(crate) fn with_server_stats(mut self, before: &ServerStats, after: &ServerStats) -> Phase {
        let each = |before: u64, after: u64| match self.operations {
            0 => 0.0,
            operations => round(after.saturating_sub(before) as f64 / operations as f64),
        };
        self.client_cpu_us = round(each(before.own_cpu, after.own_cpu) / 1e3);
        if after.processes {
            self.server = Some(CpuCost {
                cpu_us: round(each(before.cpu, after.cpu) / 1e3),
                cores: round(after.cpu.saturating_sub(before.cpu) as f64 / 1e9 / self.seconds),
                rss_mb: round(after.rss as f64 / 1e6),
                peak_rss_mb: round(after.peak_rss as f64 / 1e6),
                anonymous_mb: round(after.anonymous as f64 / 1e6),
                written: each(before.written, after.written),
                fsyncs: each(before.fsyncs, after.fsyncs),
            });
        }
        self
    }
}

impl Outcome {
    /// Returns a readable table.
    pub(crate) fn table(&self) -> String {
        let mut out = String::new();
        let header = [
            "phase",
            "ops/s",
            "items/s",
            "MB/s",
            "p50 ms",
            "p99 ms",
            "p99.9 ms",
            "max ms",
            "errors",
            "server us/op",
            "client us/op",
            "RSS MB",
            "written/op",
            "fsyncs/op",
        ];
        let mut rows = vec![header.map(str::to_owned).to_vec()];
        for phase in &self.phases {
            let latency = &phase.latency;
            let mut row = vec![phase.name.clone()];
            row.extend([phase.rate, phase.items_rate, phase.megabytes_rate].map(number));
            row.extend([latency.p50, latency.p99, latency.p999, latency.max].map(number));
            row.push(phase.errors.to_string());
            let server = phase.server.clone();
            let usage =
                |of: fn(&CpuCost) -> f64| server.as_ref().map_or("-".into(), |usage| number(of(usage)));
            row.push(usage(|usage| usage.cpu_us));
            let client_cpu = Some(phase.client_cpu_us).filter(|time| *time > 0.0);
            row.push(client_cpu.map_or("-".into(), number));
            row.push(usage(|usage| usage.rss_mb));
            row.push(usage(|usage| usage.written));
            row.push(usage(|usage| usage.fsyncs));
            rows.push(row);
        }
        let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
        for row in &rows {
            for (column, cell) in row.iter().enumerate() {
                let gap = if column == 0 { "" } else { "  " };
                let _ = write!(out, "{gap}{cell:>width$}", width = width(column));
            }
            out.push('\n');
        }
        for (name, value) in &self.figures {
            let _ = writeln!(out, "{name}: {}", number(*value));
        }
        for failure in self.phases.iter().filter_map(|phase| phase.failure.as_ref()) {
            let _ = writeln!(out, "first failure: {failure}");
        }
        let hash = self
            .hash
            .as_deref()
            .unwrap_or("none (too few operations, or nothing to compare)");
        let _ = writeln!(out, "hash of the responses: {hash}");
        out
    }
}

/// Writes a result to a file, as one line of JSON.
pub(crate) fn write_json(path: &Path, result: &impl Serialize) -> crate::Result<()> {
    let text = serde_json::to_string(result).expect("plain data is JSON");
    std::fs::write(path, text + "\n").map_err(|source| crate::Error::File {
        path: path.display().to_string(),
        source,
    })
}

/// Formats a number with three significant digits, and large ones without decimals.
pub(crate) fn number(value: f64) -> String {
    match value.abs() {
        0.0 => "0".into(),
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        size if size >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_usage_is_reported_per_operation() {
        let mut tally = Tally::default();
        (0..1000).for_each(|_| tally.latencies.record(2_000_000));
        let before = ServerStats {
            cpu: 5 * SECOND,
            written: 100,
            fsyncs: 10,
            processes: true,
            ..ServerStats::default()
        };
        let after = ServerStats {
            cpu: 6 * SECOND,
            written: 600_100,
            fsyncs: 60,
            rss: 50_000_000,
            ..before
        };
        let phase = Phase::new("run", 2 * SECOND, tally).with_server_stats(&before, &after);
        assert_eq!(phase.rate, 500.0);
        let usage = phase.server.unwrap();
        assert_eq!((usage.cpu_us, usage.cores), (1000.0, 0.5));
        assert_eq!((usage.written, usage.fsyncs, usage.rss_mb), (600.0, 0.05, 50.0));
    }

    #[test]
    fn a_result_can_be_read_back() {
        let outcome = Outcome {
            workload: "put".into(),
            phases: vec![Phase::new("run", SECOND, Tally::default())],
            ..Outcome::default()
        };
        let text = serde_json::to_string(&outcome).unwrap();
        let again: Outcome = serde_json::from_str(&text).unwrap();
        assert_eq!(again.phases[0].name, "run");
        assert!(outcome.table().contains("ops/s"));
    }

    #[test]
    fn four_digits_are_kept() {
        assert_eq!(round(123_456.0), 123_500.0);
        assert_eq!(round(0.012_345_6), 0.01235);
    }
}
