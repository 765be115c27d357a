//! Metrics of continuous backup.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

pub(crate) struct Metrics {
    /// Whether this member uploads.
    pub uploading: IntGauge,
    /// Age of the oldest entry that is not in the destination.
    pub pending_seconds: IntGauge,
    /// Time of the newest base snapshot of this member.
    pub snapshot_time: IntGauge,
    pub log_bytes: IntCounter,
    pub snapshot_bytes: IntCounter,
    pub failures: IntCounter,
}

impl Metrics {
    pub fn register(registry: &Registry) -> prometheus::Result<Metrics> {
        let gauge = |name: &str, help: &str| -> prometheus::Result<IntGauge> {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        let bytes = IntCounterVec::new(
            Opts::new(
                "quorate_backup_uploaded_bytes_total",
                "Uploaded bytes of continuous backup.",
            ),
            &["object"],
        )?;
        registry.register(Box::new(bytes.clone()))?;
        let failures = IntCounter::new(
            "quorate_backup_failures_total",
            "Failed requests to the destination of continuous backup.",
        )?;
        registry.register(Box::new(failures.clone()))?;
        Ok(Metrics {
            uploading: gauge(
                "quorate_backup_uploading",
                "1 if this member uploads the continuous backup.",
            )?,
            pending_seconds: gauge(
                "quorate_backup_pending_seconds",
                "Age of the oldest write that is not in the continuous backup.",
            )?,
            snapshot_time: gauge(
                "quorate_backup_snapshot_timestamp_seconds",
                "Time of the newest base snapshot that this member uploaded.",
            )?,
            log_bytes: bytes.with_label_values(&["log"]),
            snapshot_bytes: bytes.with_label_values(&["snapshot"]),
            failures,
        })
    }
}
