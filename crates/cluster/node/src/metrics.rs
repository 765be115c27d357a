//! Metrics of the node, with etcd's names. Label values are resolved once, at registration.

mod collector;
mod health;
mod registrar;
mod unused;

pub(crate) use collector::NodeCollector;

use crate::Options;
use apply::ApplyStats;
use model::{MemberId, Rejection, Request, Response};
use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, Registry};
use registrar::{Registrar, exponential};
use std::time::Duration;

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

/// Counters and histograms that are updated by events. Values that can be read at any time are sampled by
/// [`NodeCollector`].
pub(crate) struct Metrics {
    applies: Applies,
    range_duration: [Histogram; 2],
    pub slow_applies: IntCounter,
    pub leader_changes: IntCounter,
    pub proposals_failed: IntCounter,
    pub reads_failed: IntCounter,
    pub slow_reads: IntCounter,
    pub heartbeats_failed: IntCounter,
    pub health: health::HealthMetrics,
    pub installing_snapshot: IntGauge,
    pub promoted: IntCounter,
    promotes_failed: IntCounterVec,
    pub wal_fsync: Histogram,
    pub wal_write: Histogram,
    pub wal_bytes: IntGauge,
    pub backend_commit: Histogram,
    pub defragment: Histogram,
    pub defragmenting: IntGauge,
    pub backend_snapshot: Histogram,
    pub hash: Histogram,
    pub hash_kv: Histogram,
    pub puts: IntCounter,
    pub deletes: IntCounter,
    pub ranges: IntCounter,
    pub txns: IntCounter,
    pub put_bytes: IntGauge,
    pub leases_granted: IntCounter,
    pub leases_revoked: IntCounter,
    pub leases_renewed: IntCounter,
    pub leases_expired: IntCounter,
    pub lease_ttls: Histogram,
    pub compacted_keys: IntCounter,
    pub compaction_last: IntGauge,
    pub compaction_pause: Histogram,
    pub compaction_total: Histogram,
}

impl Metrics {
    /// Registers all metrics. Fails if the registry contains one of the names already.
    pub fn register(registry: &Registry, options: &Options, member: MemberId) -> prometheus::Result<Metrics> {
        let registrar = Registrar::new(registry);
        let apply_duration = registrar.histograms(
            "etcd_server_apply_duration_seconds",
            "Time to apply a committed request, by operation and outcome.",
            &["version", "op", "success"],
            exponential(0.0001, 2.0, 20),
        )?;
        let range_durations = registrar.histograms(
            "etcd_server_range_duration_seconds",
            "Time to read a range, by outcome.",
            &["success"],
            exponential(0.0001, 2.0, 20),
        )?;
        registrar.info(
            "etcd_server_version",
            "1 for the version of this server.",
            "server_version",
            &options.version,
        )?;
        registrar.info(
            "etcd_server_id",
            "1 for the id of this member, in hexadecimal.",
            "server_id",
            &member.to_string(),
        )?;
        let quota = options.quota_bytes.map_or(-1, |quota| quota as i64);
        registrar
            .gauge(
                "etcd_server_quota_backend_bytes",
                "Space quota in bytes, -1 for none.",
            )?
            .set(quota);
        unused::register(&registrar)?;
        let disk = || exponential(0.001, 2.0, 14);
        Ok(Metrics {
            applies: Applies::new(&apply_duration),
            range_duration: ["false", "true"].map(|success| range_durations.with_label_values(&[success])),
            slow_applies: registrar.counter(
                "etcd_server_slow_apply_total",
                "Requests whose application took unusually long.",
            )?,
            leader_changes: registrar.counter(
                "etcd_server_leader_changes_seen_total",
                "Leader changes seen by this member.",
            )?,
            proposals_failed: registrar
                .counter("etcd_server_proposals_failed_total", "Proposals that timed out.")?,
            reads_failed: registrar.counter(
                "etcd_server_read_indexes_failed_total",
                "Read indexes that were not confirmed.",
            )?,
            slow_reads: registrar.counter(
                "etcd_server_slow_read_indexes_total",
                "Linearizable reads that waited unusually long.",
            )?,
            health: health::HealthMetrics::register(&registrar)?,
            heartbeats_failed: registrar.counter(
                "etcd_server_heartbeat_send_failures_total",
                "Heartbeats that could not be sent in time.",
            )?,
            installing_snapshot: registrar.gauge(
                "etcd_server_snapshot_apply_in_progress_total",
                "1 while a snapshot of the leader is being installed.",
            )?,
            promoted: registrar.counter(
                "etcd_server_learner_promote_successes",
                "Learners promoted while this member led.",
            )?,
            promotes_failed: registrar.counters(
                "etcd_server_learner_promote_failures",
                "Failed promotions of learners, by reason.",
                &["Reason"],
            )?,
            wal_fsync: registrar.histogram(
                "etcd_disk_wal_fsync_duration_seconds",
                "Time to make a group of log records durable.",
                disk(),
            )?,
            wal_write: registrar.histogram(
                "etcd_disk_wal_write_duration_seconds",
                "Time to write a group of log records.",
                disk(),
            )?,
            wal_bytes: registrar.gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log.")?,
            backend_commit: registrar.histogram(
                "etcd_disk_backend_commit_duration_seconds",
                "Time to write a group of applied requests to the store.",
                disk(),
            )?,
            defragment: registrar.histogram(
                "etcd_disk_backend_defrag_duration_seconds",
                "Time to defragment the store.",
                exponential(0.1, 2.0, 13),
            )?,
            defragmenting: registrar.gauge(
                "etcd_disk_defrag_inflight",
                "1 while the store is being defragmented.",
            )?,
            backend_snapshot: registrar.histogram(
                "etcd_disk_backend_snapshot_duration_seconds",
                "Time to copy the store for a client or another member.",
                exponential(0.01, 2.0, 17),
            )?,
            hash: registrar.histogram(
                "etcd_mvcc_hash_duration_seconds",
                "Time to hash the whole state.",
                exponential(0.01, 2.0, 15),
            )?,
            hash_kv: registrar.histogram(
                "etcd_mvcc_hash_rev_duration_seconds",
                "Time to hash the keys up to a revision.",
                exponential(0.01, 2.0, 15),
            )?,
            puts: registrar.counter("etcd_mvcc_put_total", "Puts seen by this member.")?,
            deletes: registrar.counter("etcd_mvcc_delete_total", "Deletes seen by this member.")?,
            ranges: registrar.counter("etcd_mvcc_range_total", "Ranges seen by this member.")?,
            txns: registrar.counter(
                "etcd_mvcc_txn_total",
                "Requests of two or more operations seen by this member.",
            )?,
            put_bytes: registrar.gauge(
                "etcd_debugging_mvcc_total_put_size_in_bytes",
                "Bytes of all keys and values put.",
            )?,
            leases_granted: registrar.counter("etcd_debugging_lease_granted_total", "Leases granted.")?,
            leases_revoked: registrar.counter("etcd_debugging_lease_revoked_total", "Leases revoked.")?,
            leases_renewed: registrar.counter(
                "etcd_debugging_lease_renewed_total",
                "Leases renewed by this member as leader.",
            )?,
            leases_expired: registrar.counter(
                "etcd_debugging_server_lease_expired_total",
                "Expired leases revoked by this member as leader.",
            )?,
            lease_ttls: registrar.histogram(
                "etcd_debugging_lease_ttl_total",
                "TTLs of granted leases in seconds.",
                exponential(1.0, 2.0, 24),
            )?,
            compacted_keys: registrar.counter(
                "etcd_debugging_mvcc_db_compaction_keys_total",
                "Versions removed by compaction.",
            )?,
            compaction_last: registrar.gauge(
                "etcd_debugging_mvcc_db_compaction_last",
                "Unix time of the last finished compaction, 0 before the first.",
            )?,
            compaction_pause: registrar.histogram(
                "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                "Time of one step of a compaction.",
                exponential(1.0, 2.0, 13),
            )?,
            compaction_total: registrar.histogram(
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                "Time of a whole compaction.",
                exponential(100.0, 2.0, 14),
            )?,
        })
    }

    /// Records an applied command.
    pub fn observe_apply(&self, request: &Request, result: &Result<Response, Rejection>, duration: Duration) {
        let success = matches!(result, Ok(_) | Err(Rejection::Compacted));
        self.applies.of(request)[usize::from(success)].observe(duration.as_secs_f64());
        if let Ok(Response::LeaseGrant(granted)) = result {
            self.lease_ttls.observe(granted.ttl as f64);
        }
    }

    /// Records a failed promotion of a learner.
    pub fn promote_failed(&self, reason: &crate::Error) {
        self.promotes_failed
            .with_label_values(&[reason.to_string().as_str()])
            .inc();
    }

    /// Records a range that was read without the log.
    pub fn observe_range(&self, success: bool, duration: Duration) {
        self.ranges.inc();
        self.range_duration[usize::from(success)].observe(duration.as_secs_f64());
    }

    /// Adds the operations of an applied batch.
    pub fn add_apply_stats(&self, work: ApplyStats) {
        self.puts.inc_by(work.puts);
        self.put_bytes.add(work.put_bytes as i64);
        self.deletes.inc_by(work.deletes);
        self.ranges.inc_by(work.ranges);
        self.txns.inc_by(work.txns);
        self.leases_granted.inc_by(work.leases_granted);
        self.leases_revoked.inc_by(work.leases_revoked);
    }
}
