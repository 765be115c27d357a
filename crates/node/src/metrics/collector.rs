//! Metrics that are read from the node whenever the registry is gathered, so that they are always current.

use super::table::metrics;
use crate::Members;
use crate::state::inner::NodeInner;
use model::pb::etcdserverpb::AlarmType;
use model::{KeyRange, MemberId};
use mvcc::Read;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, IntGauge};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

metrics! {
    struct Gauges {
        /// 1 while this member knows a leader.
        has_leader: IntGauge = "etcd_server_has_leader";
        /// 1 while this member leads.
        is_leader: IntGauge = "etcd_server_is_leader";
        /// 1 while this member is a learner.
        is_learner: IntGauge = "etcd_server_is_learner";
        /// Committed index.
        committed: IntGauge = "etcd_server_proposals_committed_total";
        /// Applied index.
        applied: IntGauge = "etcd_server_proposals_applied_total";
        /// Proposals of this member that wait to be applied.
        pending: IntGauge = "etcd_server_proposals_pending";
        /// Size of the store that the quota is compared with, in bytes.
        db_size: IntGauge = "etcd_mvcc_db_total_size_in_bytes";
        /// The part of the store's size that holds data, in bytes.
        db_in_use: IntGauge = "etcd_mvcc_db_total_size_in_use_in_bytes";
        /// Version of the format of the store.
        store_format: IntGauge = "quorate_store_format";
        /// 1 for the storage engine of this member.
        storage_backend: IntGaugeVec = "quorate_storage_backend", ["backend"];
        /// Memory of the cache for the newest versions of keys.
        row_cache: IntGauge = "quorate_row_cache_bytes";
        /// Open read transactions: always 0, because reads use snapshots.
        open_reads: IntGauge = "etcd_mvcc_db_open_read_transactions";
        /// Current revision of the keys.
        revision: IntGauge = "etcd_debugging_mvcc_current_revision";
        /// Compacted revision of the keys, -1 before the first compaction.
        compacted: IntGauge = "etcd_debugging_mvcc_compact_revision";
        /// Number of keys.
        keys: IntGauge = "etcd_debugging_mvcc_keys_total";
        /// Events that wait to be sent to watchers.
        pending_events: IntGauge = "etcd_debugging_mvcc_pending_events_total";
        /// Unsynced watchers.
        slow_watchers: IntGauge = "etcd_debugging_mvcc_slow_watcher_total";
        /// Revisions that were read from the store for watchers, because they were no longer in memory.
        history_revisions: IntCounter = "quorate_watch_history_revisions_total";
        /// Open watch streams.
        watch_streams: IntGauge = "etcd_debugging_mvcc_watch_stream_total";
        /// Watchers.
        watchers: IntGauge = "etcd_debugging_mvcc_watcher_total";
        /// Revision of users and roles.
        auth_revision: IntGauge = "etcd_debugging_auth_revision";
        /// Events sent to watchers.
        events: IntCounter = "etcd_debugging_mvcc_events_total";
        /// 1 for the current cluster version, 0 for earlier ones.
        cluster_version: IntGaugeVec = "etcd_cluster_version", ["cluster_version"];
        /// 1 for every active alarm, by member and type.
        alarms: IntGaugeVec = "etcd_debugging_server_alarms", ["server_id", "alarm_type"];
    }
}

/// Collector of the gauges of a node. Returns nothing after the node is dropped.
pub(crate) struct NodeCollector {
    node: Weak<NodeInner>,
    gauges: Gauges,
    seconds_until_full: IntGauge,
    live_size: IntGauge,
    replica_lag: Gauge,
    quotas: QuotaGauges,
}

metrics! {
    /// Usage and limits of the quotas for prefixes and users, by kind and name.
    struct QuotaGauges {
        /// Keys that count for a quota.
        keys: IntGaugeVec = "quorate_quota_keys", ["kind", "name"];
        /// Maximum number of keys of a quota.
        keys_max: IntGaugeVec = "quorate_quota_keys_limit", ["kind", "name"];
        /// Bytes of the keys that count for a quota.
        bytes: IntGaugeVec = "quorate_quota_bytes", ["kind", "name"];
        /// Maximum size of a quota in bytes.
        bytes_max: IntGaugeVec = "quorate_quota_bytes_limit", ["kind", "name"];
        /// Bytes of the history of a quota's keys.
        history: IntGaugeVec = "quorate_quota_history_bytes", ["kind", "name"];
        /// Maximum size of a quota's history in bytes.
        history_max: IntGaugeVec = "quorate_quota_history_bytes_limit", ["kind", "name"];
    }
}

impl QuotaGauges {
    fn sample(&self, node: &NodeInner) {
        let view = node.state.store.view();
        for (number, quota) in node.options.space.quotas.iter().enumerate() {
            let name = quota.scope.name();
            let labels = [quota.scope.kind(), &name];
            if let Some(usage) = node.quota_usage.reported(number, &view) {
                self.keys.with_label_values(&labels).set(usage.live.keys);
                self.bytes.with_label_values(&labels).set(usage.live.bytes);
                self.history.with_label_values(&labels).set(usage.history);
            }
            let history_max = quota.history_max(&node.options.space.quotas, node.store_space());
            for (limit, max) in [
                (&self.keys_max, quota.keys_max),
                (&self.bytes_max, quota.bytes_max),
                (&self.history_max, history_max),
            ] {
                if let Some(max) = max {
                    limit.with_label_values(&labels).set(max as i64);
                }
            }
        }
    }
}

impl NodeCollector {
    pub(crate) fn new(node: &Arc<NodeInner>) -> prometheus::Result<NodeCollector> {
        Ok(NodeCollector {
            node: Arc::downgrade(node),
            gauges: Gauges::new()?,
            seconds_until_full: IntGauge::new(
                "quorate_store_full_seconds",
                "Seconds until the store reaches its quota if it grows as in the last hour. Missing if it does not grow.",
            )?,
            live_size: IntGauge::new(
                "quorate_store_live_bytes",
                "Size of the store without its history. Missing without compact-when-full.",
            )?,
            replica_lag: Gauge::new(
                "quorate_replica_lag_seconds",
                "Time that this replica needs to catch up with the leader. Missing on other members.",
            )?,
            quotas: QuotaGauges::new()?,
        })
    }

    fn sample(&self, node: &NodeInner) {
        let gauges = &self.gauges;
        let number = |number: u64| number as i64;
        gauges.has_leader.set(i64::from(node.leader().is_some()));
        gauges.is_leader.set(i64::from(node.leads()));
        gauges.is_learner.set(i64::from(node.is_learner()));
        gauges.committed.set(number(node.engine.committed()));
        gauges.applied.set(number(node.engine.applied()));
        gauges.pending.set(node.requests.len() as i64);

        let sizes = node.state.store.sizes();
        gauges.db_size.set(number(sizes.allocated));
        gauges.db_in_use.set(number(sizes.in_use));
        let backend = node.store.backend().name().unwrap_or_default();
        gauges.storage_backend.with_label_values(&[backend]).set(1);
        gauges.store_format.set(mvcc::FORMAT.into());
        gauges.row_cache.set(number(node.state.store.row_cache_bytes()));
        gauges.open_reads.set(0);
        let view = node.state.store.view();
        gauges.revision.set(view.revision().0);
        gauges.compacted.set(view.compacted().0);
        if let Ok(keys) = view.count(&KeyRange::all(), 0) {
            gauges.keys.set(number(keys));
        }

        let watch_stats = node.hub.stats();
        gauges.pending_events.set(number(watch_stats.pending_events));
        gauges.slow_watchers.set(number(watch_stats.slow_watchers));
        gauges.watch_streams.set(number(watch_stats.streams));
        gauges.watchers.set(number(watch_stats.watchers));
        gauges
            .events
            .inc_by(watch_stats.events.saturating_sub(gauges.events.get()));
        let history = &gauges.history_revisions;
        history.inc_by(node.hub.history_revisions().saturating_sub(history.get()));
        gauges.auth_revision.set(number(node.state.auth().revision()));

        if let Some(version) = node.state.cluster().version() {
            let version = version.major_minor();
            if gauges
                .cluster_version
                .get_metric_with_label_values(&[&version])
                .is_ok_and(|set| set.get() == 0)
            {
                // Earlier versions stay, with value 0.
                for family in gauges.cluster_version.collect() {
                    for metric in family.get_metric() {
                        let earlier = metric.get_label()[0].value();
                        gauges.cluster_version.with_label_values(&[earlier]).set(0);
                    }
                }
                gauges.cluster_version.with_label_values(&[&version]).set(1);
            }
        }
        gauges.alarms.reset();
        for alarm in node.state.alarms().list(AlarmType::None as i32) {
            let kind = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
            let member = MemberId(alarm.member_id).to_string();
            gauges.alarms.with_label_values(&[member.as_str(), kind]).set(1);
        }
    }
}

impl Collector for NodeCollector {
    fn desc(&self) -> Vec<&Desc> {
        [
            self.gauges.desc(),
            self.seconds_until_full.desc(),
            self.live_size.desc(),
            self.replica_lag.desc(),
            self.quotas.desc(),
        ]
        .concat()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(node) = self.node.upgrade() else {
            return Vec::new();
        };
        self.sample(&node);
        let mut all = self.gauges.collect();
        let seconds = node.seconds_until_full.load(Ordering::Relaxed);
        if seconds >= 0 {
            self.seconds_until_full.set(seconds);
            all.extend(self.seconds_until_full.collect());
        }
        if let Some(live) = node.live_size() {
            self.live_size.set(live as i64);
            all.extend(self.live_size.collect());
        }
        if let Some(lag) = Members::new(&node, &node.parts.members).replica_lag() {
            self.replica_lag.set(lag.as_secs_f64());
            all.extend(self.replica_lag.collect());
        }
        if !node.options.space.quotas.is_empty() {
            self.quotas.sample(&node);
            all.extend(self.quotas.collect());
        }
        all
    }
}
