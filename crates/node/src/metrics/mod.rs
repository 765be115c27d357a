//! Metrics of the node, with etcd's names. Label values are resolved once, at registration.

pub(crate) mod collector;
mod events;
pub(crate) mod table;
mod unused;

use crate::Options;
use events::EventMetrics;
use model::{MemberId, Rejection, Request, Response};
use prometheus::{Histogram, HistogramVec};
use state_machine::ApplyStats;
use std::ops::Deref;
use std::time::Duration;
use unused::UnusedMetrics;

macro_rules! operations {
    ($($name:ident $operation:ident),* $(,)?) => {
        /// One histogram per operation and outcome.
        struct Applies { $($name: [Histogram; 2],)* other: [Histogram; 2] }

        impl Applies {
            fn new(family: &HistogramVec) -> Applies {
                let of = |operation: &str| {
                    ["false", "true"].map(|success| family.with_label_values(&["v3", operation, success]))
                };
                Applies { $($name: of(stringify!($operation)),)* other: of("Other") }
            }

            fn of(&self, request: &Request) -> &[Histogram; 2] {
                match request {
                    $(Request::$operation(_) => &self.$name,)*
                    _ => &self.other,
                }
            }
        }
    };
}

operations! {
    range Range, put Put, delete_range DeleteRange, txn Txn, compaction Compaction, lease_grant LeaseGrant,
    lease_revoke LeaseRevoke, lease_checkpoint LeaseCheckpoint, alarm Alarm, authenticate Authenticate,
    cluster_version ClusterVersionSet, attributes ClusterMemberAttrSet, downgrade DowngradeInfoSet,
}

/// The metrics that events update. Dereferences to those without resolved labels.
pub(crate) struct Metrics {
    events: EventMetrics,
    applies: Applies,
    range_duration: [Histogram; 2],
}

impl Deref for Metrics {
    type Target = EventMetrics;

    fn deref(&self) -> &EventMetrics {
        &self.events
    }
}

impl Metrics {
    /// Registers all metrics. Fails if the registry contains one of the names already.
    pub(crate) fn register(
        options: &Options,
        registry: &prometheus::Registry,
        member: MemberId,
    ) -> prometheus::Result<Metrics> {
        let events = EventMetrics::new()?;
        registry.register(Box::new(events.clone()))?;
        registry.register(Box::new(UnusedMetrics::new()?))?;
        events.version.with_label_values(&[&options.version]).set(1);
        events.id.with_label_values(&[member.to_string()]).set(1);
        events
            .quota
            .set(options.quota_bytes.map_or(-1, |quota| quota as i64));
        // Prometheus sees no increase in a series that begins with 1.
        for reason in raft_engine::HandoverReason::ALL {
            events.handovers.with_label_values(&[reason.name()]);
        }
        Ok(Metrics {
            applies: Applies::new(&events.apply_durations),
            range_duration: ["false", "true"].map(|it| events.range_durations.with_label_values(&[it])),
            events,
        })
    }

    /// Records an applied command.
    pub(crate) fn observe_apply(
        &self,
        request: &Request,
        result: &Result<Response, Rejection>,
        duration: Duration,
    ) {
        let success = matches!(result, Ok(_) | Err(Rejection::Compacted));
        self.applies.of(request)[usize::from(success)].observe(duration.as_secs_f64());
        if let Ok(Response::LeaseGrant(granted)) = result {
            self.lease_ttls.observe(granted.ttl as f64);
        }
    }

    /// Records a failed promotion of a learner.
    pub(crate) fn promote_failed(&self, reason: &crate::Error) {
        self.promotes_failed
            .with_label_values(&[reason.to_string().as_str()])
            .inc();
    }

    /// Records a range that was read without the log.
    pub(crate) fn observe_range(&self, success: bool, duration: Duration) {
        self.ranges.inc();
        self.range_duration[usize::from(success)].observe(duration.as_secs_f64());
    }

    /// Adds the operations of an applied batch.
    pub(crate) fn add_apply_stats(&self, work: ApplyStats) {
        self.puts.inc_by(work.puts);
        self.put_bytes.add(work.put_bytes as i64);
        self.deletes.inc_by(work.deletes);
        self.ranges.inc_by(work.ranges);
        self.txns.inc_by(work.txns);
        self.leases_granted.inc_by(work.leases_granted);
        self.leases_revoked.inc_by(work.leases_revoked);
    }

    /// Returns the puts and deletes since the start, including those in transactions.
    pub(crate) fn versions_written(&self) -> u64 {
        self.puts.get() + self.deletes.get()
    }
}
