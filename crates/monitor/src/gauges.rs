//! State of other parts of the member, read from their metrics.

use console::pb::{BackupStatus, Certificate, Latencies, PeerLatencies};
use prometheus::proto::{Histogram, Metric, MetricFamily};

const FSYNC: &str = "etcd_disk_wal_fsync_duration_seconds";
/// An fsync of the log that takes longer is an event. A bound of the histogram.
const SLOW_SYNC_SECONDS: f64 = 0.512;
/// Certificates that are shown. A file of trusted CAs can have hundreds.
const CERTIFICATES_MAX: usize = 10;

/// One reading.
#[derive(Default)]
pub(crate) struct Gauges {
    pub(crate) backup: Option<BackupStatus>,
    pub(crate) certificates: Vec<Certificate>,
    /// Slow fsyncs of the log since the start.
    pub(crate) slow_syncs: u64,
    pub(crate) fsyncs: Option<Latencies>,
    pub(crate) round_trips: Vec<PeerLatencies>,
}

impl Gauges {
    /// Reads gathered metrics.
    pub(crate) fn read(families: &[MetricFamily]) -> Gauges {
        let slow_syncs = series(families, FSYNC).first().map(|metric| {
            let histogram = metric.get_histogram();
            let mut buckets = histogram.get_bucket().iter();
            let fast = buckets.find(|bucket| bucket.upper_bound() >= SLOW_SYNC_SECONDS);
            fast.map_or(0, |fast| {
                histogram
                    .get_sample_count()
                    .saturating_sub(fast.cumulative_count())
            })
        });
        Gauges {
            backup: backup(families),
            certificates: certificates(families),
            slow_syncs: slow_syncs.unwrap_or(0),
            fsyncs: series(families, FSYNC).first().map(fsyncs),
            round_trips: round_trips(families),
        }
    }
}

fn series<'a>(families: &'a [MetricFamily], name: &str) -> &'a [Metric] {
    let family = families.iter().find(|family| family.name() == name);
    family.map_or(&[], |family| family.get_metric())
}

fn value(metric: &Metric) -> f64 {
    metric.get_gauge().get_value()
}

fn totals(histogram: &Histogram) -> Latencies {
    Latencies {
        count: histogram.get_sample_count() as i64,
        total_us: (histogram.get_sample_sum() * 1e6).round() as i64,
        buckets: Vec::new(),
    }
}

fn fsyncs(metric: &Metric) -> Latencies {
    let histogram = metric.get_histogram();
    // The bounds of the metric are those of `Latencies`, but its counts are cumulative.
    let cumulative = histogram
        .get_bucket()
        .iter()
        .map(|bucket| bucket.cumulative_count());
    let mut before = 0;
    let bucket = |total: u64| total.saturating_sub(std::mem::replace(&mut before, total)) as i64;
    Latencies {
        buckets: cumulative
            .chain([histogram.get_sample_count()])
            .map(bucket)
            .collect(),
        ..totals(histogram)
    }
}

fn round_trips(families: &[MetricFamily]) -> Vec<PeerLatencies> {
    let metrics = series(families, "etcd_network_peer_round_trip_time_seconds").iter();
    let round_trips = metrics.filter_map(|metric| {
        let to = metric.get_label().iter().find(|label| label.name() == "To")?;
        Some(PeerLatencies {
            to: u64::from_str_radix(to.value(), 16).ok()?,
            latencies: Some(totals(metric.get_histogram())),
        })
    });
    round_trips.collect()
}

fn backup(families: &[MetricFamily]) -> Option<BackupStatus> {
    let gauge = |name| series(families, name).first().map(value);
    let restorable_seconds = gauge("quorate_backup_restorable_timestamp_seconds");
    Some(BackupStatus {
        uploading: gauge("quorate_backup_uploading")? == 1.0,
        restorable_revision: gauge("quorate_backup_restorable_revision").unwrap_or(0.0) as i64,
        restorable_ms: (1000.0 * restorable_seconds.unwrap_or(0.0)) as i64,
        pending_seconds: gauge("quorate_backup_pending_seconds")? as i64,
        problem: String::new(),
    })
}

fn certificates(families: &[MetricFamily]) -> Vec<Certificate> {
    let starts = series(families, "quorate_tls_certificate_not_before_timestamp_seconds");
    let certificate = |end: &Metric| {
        let label = |name| {
            let label = end.get_label().iter().find(|label| label.name() == name);
            label.map(|label| label.value().to_owned()).unwrap_or_default()
        };
        let start = starts.iter().find(|start| start.get_label() == end.get_label());
        Certificate {
            file: label("file"),
            subject: label("subject"),
            not_before_ms: (1000.0 * start.map_or(0.0, value)) as i64,
            not_after_ms: (1000.0 * value(end)) as i64,
        }
    };
    let ends = series(families, "quorate_tls_certificate_not_after_timestamp_seconds");
    let mut certificates: Vec<Certificate> = ends.iter().map(certificate).collect();
    certificates.sort_by_key(|certificate| certificate.not_after_ms);
    certificates.truncate(CERTIFICATES_MAX);
    certificates
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::{Histogram, HistogramOpts, IntGauge, Registry, exponential_buckets};

    #[test]
    fn the_backup_and_slow_syncs_are_read_from_the_metrics() {
        let registry = Registry::new();
        assert_eq!(Gauges::read(&registry.gather()).backup, None);
        for (name, value) in [
            ("uploading", 1),
            ("pending_seconds", 3),
            ("restorable_revision", 77),
            ("restorable_timestamp_seconds", 1_700_000_000),
        ] {
            let gauge = IntGauge::new(format!("quorate_backup_{name}"), "help").unwrap();
            gauge.set(value);
            registry.register(Box::new(gauge)).unwrap();
        }
        let options = HistogramOpts::new("etcd_disk_wal_fsync_duration_seconds", "help");
        let syncs =
            Histogram::with_opts(options.buckets(exponential_buckets(0.001, 2.0, 14).unwrap())).unwrap();
        for seconds in [0.001, 0.5, 0.6, 60.0] {
            syncs.observe(seconds);
        }
        registry.register(Box::new(syncs)).unwrap();
        let gauges = Gauges::read(&registry.gather());
        let expected = BackupStatus {
            uploading: true,
            restorable_revision: 77,
            restorable_ms: 1_700_000_000_000,
            pending_seconds: 3,
            problem: String::new(),
        };
        assert_eq!((gauges.backup, gauges.slow_syncs), (Some(expected), 2));
        let fsyncs = Latencies {
            count: 4,
            total_us: 61_101_000,
            buckets: vec![1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0, 1],
        };
        assert_eq!(gauges.fsyncs, Some(fsyncs));
    }
}
