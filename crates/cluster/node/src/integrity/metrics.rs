//! Metrics about damage, verifications and the storage engine's trouble.

use prometheus::core::Collector;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, Result};
use startup::repair::Part;

pub(super) struct IntegrityMetrics {
    pub corrupt: IntGaugeVec,
    pub verified_at: IntGaugeVec,
    pub verified_bytes: IntCounterVec,
    pub interval: Gauge,
    pub rejected_snapshots: IntCounter,
    pub warnings: IntCounter,
    pub errors: IntCounter,
    pub write_stalls: IntCounter,
    pub is_stalled: IntGauge,
}

impl IntegrityMetrics {
    pub fn register(registry: &Registry) -> Result<IntegrityMetrics> {
        fn add<M: Collector + Clone + 'static>(registry: &Registry, metric: Result<M>) -> Result<M> {
            let metric = metric?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        }
        let gauges =
            |name: &str, help: &str| add(registry, IntGaugeVec::new(Opts::new(name, help), &["part"]));
        let counter = |name: &str, help: &str| add(registry, IntCounter::new(name, help));
        let bytes = Opts::new(
            "quorate_verified_bytes_total",
            "Bytes that complete verifications have read.",
        );
        let metrics = IntegrityMetrics {
            corrupt: gauges(
                "quorate_corruption_found",
                "1 if damage of the store or the log is known.",
            )?,
            verified_at: gauges(
                "quorate_verification_last_success_timestamp_seconds",
                "End of the last verification that read everything and found no damage; 0 if there was none since the start.",
            )?,
            verified_bytes: add(registry, IntCounterVec::new(bytes, &["part"]))?,
            interval: add(
                registry,
                Gauge::new(
                    "quorate_verification_interval_seconds",
                    "Time between two verifications; 0 if they are off.",
                ),
            )?,
            rejected_snapshots: counter(
                "quorate_snapshots_rejected_total",
                "Received snapshots that failed their verification.",
            )?,
            warnings: counter(
                "quorate_store_engine_warnings_total",
                "Warnings of the storage engine.",
            )?,
            errors: counter(
                "quorate_store_engine_errors_total",
                "Errors that the storage engine has logged.",
            )?,
            write_stalls: counter(
                "quorate_store_write_stalls_total",
                "Decisions of the storage engine to delay or stop writes.",
            )?,
            is_stalled: add(
                registry,
                IntGauge::new(
                    "quorate_store_write_stalled",
                    "1 while the storage engine delays or stops writes.",
                ),
            )?,
        };
        for part in [Part::Store, Part::Log] {
            metrics.corrupt.with_label_values(&[part.name()]);
            metrics.verified_at.with_label_values(&[part.name()]);
            metrics.verified_bytes.with_label_values(&[part.name()]);
        }
        Ok(metrics)
    }
}
