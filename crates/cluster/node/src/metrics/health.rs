//! Metrics about slow disks, and about the handovers that they cause.

use super::registrar::Registrar;
use prometheus::{IntCounterVec, IntGauge, Result};
use raft_engine::HandoverReason;

pub(crate) struct HealthMetrics {
    handovers: IntCounterVec,
    pub lagging: IntGauge,
}

impl HealthMetrics {
    pub(super) fn register(registrar: &Registrar<'_>) -> Result<HealthMetrics> {
        let handovers = registrar.counters(
            "quorate_leader_handovers_total",
            "Attempts of this member to hand over its leadership by itself.",
            &["reason"],
        )?;
        // Prometheus sees no increase in a series that begins with 1.
        for reason in HandoverReason::ALL {
            handovers.with_label_values(&[reason.name()]);
        }
        Ok(HealthMetrics {
            handovers,
            lagging: registrar.gauge(
                "quorate_member_lagging",
                "1 while this member is so far behind the leader that its clients should use another one.",
            )?,
        })
    }

    pub fn count_handover(&self, reason: HandoverReason) {
        self.handovers.with_label_values(&[reason.name()]).inc();
    }
}
