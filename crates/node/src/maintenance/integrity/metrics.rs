//! Metrics about damage, verifications and the storage engine's trouble.

use crate::metrics::table::metrics;
use prometheus::{Registry, Result};
use startup::repair::Part;

metrics! {
    struct IntegrityMetrics {
        /// 1 if damage of the store or the log is known.
        corrupt: IntGaugeVec = "quorate_corruption_found", ["part"];
        /// End of the last verification that read everything and found no damage; 0 if there was none since the
        /// start.
        verified_at: IntGaugeVec = "quorate_verification_last_success_timestamp_seconds", ["part"];
        /// Bytes that complete verifications have read.
        verified_bytes: IntCounterVec = "quorate_verified_bytes_total", ["part"];
        /// Time between two verifications; 0 if they are off.
        interval: Gauge = "quorate_verification_interval_seconds";
        /// Received snapshots that failed their verification.
        rejected_snapshots: IntCounter = "quorate_snapshots_rejected_total";
        /// Warnings of the storage engine.
        warnings: IntCounter = "quorate_store_engine_warnings_total";
        /// Errors that the storage engine has logged.
        errors: IntCounter = "quorate_store_engine_errors_total";
        /// Decisions of the storage engine to delay or stop writes.
        write_stalls: IntCounter = "quorate_store_write_stalls_total";
        /// 1 while the storage engine delays or stops writes.
        is_stalled: IntGauge = "quorate_store_write_stalled";
    }
}

impl IntegrityMetrics {
    pub(crate) fn register(registry: &Registry) -> Result<IntegrityMetrics> {
        let metrics = IntegrityMetrics::new()?;
        registry.register(Box::new(metrics.clone()))?;
        for part in [Part::Store, Part::Log] {
            metrics.corrupt.with_label_values(&[part.name()]);
            metrics.verified_at.with_label_values(&[part.name()]);
            metrics.verified_bytes.with_label_values(&[part.name()]);
        }
        Ok(metrics)
    }
}
