//! Metrics of continuous backup.

use crate::applied::state::{PENDING_MAX, State};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};
use std::sync::Arc;
use tokio::time::Instant;

/// The metrics that the uploader changes.
#[derive(Clone)]
pub(crate) struct Metrics {
    /// Time of the newest base snapshot of this member.
    pub(crate) snapshot_time: IntGauge,
    pub(crate) log_bytes: IntCounter,
    pub(crate) snapshot_bytes: IntCounter,
    pub(crate) failures: IntCounter,
}

/// The metrics that are computed for each scrape, so that they do not depend on a task of the uploader.
struct HealthCollector {
    state: Arc<State>,
    started: Instant,
    gauges: [IntGauge; 4],
}

impl Metrics {
    pub(crate) fn register(
        registry: &Registry,
        state: Arc<State>,
        started: Instant,
    ) -> prometheus::Result<Metrics> {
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
        let snapshot_time = IntGauge::new(
            "quorate_backup_snapshot_timestamp_seconds",
            "Time of the newest base snapshot that this member uploaded.",
        )?;
        registry.register(Box::new(snapshot_time.clone()))?;
        let gauges = [
            IntGauge::new(
                "quorate_backup_uploading",
                "1 if this member uploads the continuous backup.",
            )?,
            IntGauge::new(
                "quorate_backup_pending_seconds",
                "Age of the oldest write that is not in the continuous backup.",
            )?,
            IntGauge::new(
                "quorate_backup_restorable_revision",
                "Newest revision that the continuous backup can restore; 0 if there is none.",
            )?,
            IntGauge::new(
                "quorate_backup_restorable_timestamp_seconds",
                "Time up to which the continuous backup can restore all writes; 0 if there is none.",
            )?,
        ];
        registry.register(Box::new(HealthCollector {
            state,
            started,
            gauges,
        }))?;
        Ok(Metrics {
            snapshot_time,
            log_bytes: bytes.with_label_values(&["log"]),
            snapshot_bytes: bytes.with_label_values(&["snapshot"]),
            failures,
        })
    }
}

impl Collector for HealthCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let (now, health) = (self.started.elapsed(), self.state.health.lock().clone());
        let values = [
            (health.is_uploading && now < health.updated + PENDING_MAX).into(),
            self.state.pending(now).as_secs() as i64,
            health.restorable.map_or(0, |point| point.revision),
            health.restorable.map_or(0, |point| (point.time_ms / 1000) as i64),
        ];
        for (gauge, value) in self.gauges.iter().zip(values) {
            gauge.set(value);
        }
        self.gauges.iter().flat_map(Collector::collect).collect()
    }
}
