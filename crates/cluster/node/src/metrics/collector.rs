//! Metrics that are read from the node whenever the registry is gathered, so that they are always current.

use crate::inner::NodeInner;
use crate::quotas::StoreSpace;
use model::pb::etcdserverpb::AlarmType;
use model::{KeyRange, MemberId};
use mvcc::Read;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

macro_rules! gauges {
    ($($field:ident $name:literal $help:literal;)*) => {
        struct Gauges { $($field: IntGauge,)* }

        impl Gauges {
            fn new() -> prometheus::Result<Gauges> {
                Ok(Gauges { $($field: IntGauge::new($name, $help)?,)* })
            }

            fn all(&self) -> impl Iterator<Item = &IntGauge> {
                [$(&self.$field,)*].into_iter()
            }
        }
    };
}

gauges! {
    has_leader "etcd_server_has_leader" "1 while this member knows a leader.";
    is_leader "etcd_server_is_leader" "1 while this member leads.";
    is_learner "etcd_server_is_learner" "1 while this member is a learner.";
    committed "etcd_server_proposals_committed_total" "Committed index.";
    applied "etcd_server_proposals_applied_total" "Applied index.";
    pending "etcd_server_proposals_pending" "Proposals of this member that wait to be applied.";
    db_size "etcd_mvcc_db_total_size_in_bytes" "Size of the store that the quota is compared with, in bytes.";
    db_in_use "etcd_mvcc_db_total_size_in_use_in_bytes" "The part of the store's size that holds data, in bytes.";
    store_format "quorate_store_format" "Version of the format of the store.";
    row_cache "quorate_row_cache_bytes" "Memory of the cache for the newest versions of keys.";
    open_reads "etcd_mvcc_db_open_read_transactions" "Open read transactions: always 0, because reads use snapshots.";
    revision "etcd_debugging_mvcc_current_revision" "Current revision of the keys.";
    compacted "etcd_debugging_mvcc_compact_revision" "Compacted revision of the keys, -1 before the first compaction.";
    keys "etcd_debugging_mvcc_keys_total" "Number of keys.";
    pending_events "etcd_debugging_mvcc_pending_events_total" "Events that wait to be sent to watchers.";
    slow_watchers "etcd_debugging_mvcc_slow_watcher_total" "Unsynced watchers.";
    watch_streams "etcd_debugging_mvcc_watch_stream_total" "Open watch streams.";
    watchers "etcd_debugging_mvcc_watcher_total" "Watchers.";
    auth_revision "etcd_debugging_auth_revision" "Revision of users and roles.";
}

/// Collector of the gauges of a node. Returns nothing after the node is dropped.
pub(crate) struct NodeCollector {
    node: Weak<NodeInner>,
    gauges: Gauges,
    events: prometheus::IntCounter,
    cluster_version: IntGaugeVec,
    alarms: IntGaugeVec,
    seconds_until_full: IntGauge,
    quotas: QuotaGauges,
}

/// Usage and limits of the quotas for prefixes and users, by kind and name.
struct QuotaGauges {
    keys: IntGaugeVec,
    keys_max: IntGaugeVec,
    bytes: IntGaugeVec,
    bytes_max: IntGaugeVec,
    history: IntGaugeVec,
    history_max: IntGaugeVec,
}

impl QuotaGauges {
    fn new() -> prometheus::Result<QuotaGauges> {
        let family = |name, help| IntGaugeVec::new(Opts::new(name, help), &["kind", "name"]);
        Ok(QuotaGauges {
            keys: family("quorate_quota_keys", "Keys that count for a quota.")?,
            keys_max: family("quorate_quota_keys_limit", "Maximum number of keys of a quota.")?,
            bytes: family("quorate_quota_bytes", "Bytes of the keys that count for a quota.")?,
            bytes_max: family("quorate_quota_bytes_limit", "Maximum size of a quota in bytes.")?,
            history: family(
                "quorate_quota_history_bytes",
                "Bytes of the history of a quota's keys.",
            )?,
            history_max: family(
                "quorate_quota_history_bytes_limit",
                "Maximum size of a quota's history in bytes.",
            )?,
        })
    }

    fn all(&self) -> [&IntGaugeVec; 6] {
        [
            &self.keys,
            &self.keys_max,
            &self.bytes,
            &self.bytes_max,
            &self.history,
            &self.history_max,
        ]
    }

    fn sample(&self, node: &NodeInner) {
        let view = node.state.store.view();
        for (number, quota) in node.options.space.quotas.iter().enumerate() {
            let name = quota.scope.name();
            let labels = [quota.scope.kind(), &name];
            if let Some(usage) = node.quota_usage.get(number, &view) {
                self.keys.with_label_values(&labels).set(usage.live.keys);
                self.bytes.with_label_values(&labels).set(usage.live.bytes);
                self.history.with_label_values(&labels).set(usage.history);
            }
            for (limit, max) in [
                (&self.keys_max, quota.keys_max),
                (&self.bytes_max, quota.bytes_max),
                (
                    &self.history_max,
                    quota.history_max(&node.options.space.quotas, StoreSpace::of(node)),
                ),
            ] {
                if let Some(max) = max {
                    limit.with_label_values(&labels).set(max as i64);
                }
            }
        }
    }
}

impl NodeCollector {
    pub fn new(node: &Arc<NodeInner>) -> prometheus::Result<NodeCollector> {
        Ok(NodeCollector {
            node: Arc::downgrade(node),
            gauges: Gauges::new()?,
            events: prometheus::IntCounter::new(
                "etcd_debugging_mvcc_events_total",
                "Events sent to watchers.",
            )?,
            cluster_version: IntGaugeVec::new(
                Opts::new(
                    "etcd_cluster_version",
                    "1 for the current cluster version, 0 for earlier ones.",
                ),
                &["cluster_version"],
            )?,
            alarms: IntGaugeVec::new(
                Opts::new(
                    "etcd_debugging_server_alarms",
                    "1 for every active alarm, by member and type.",
                ),
                &["server_id", "alarm_type"],
            )?,
            seconds_until_full: IntGauge::new(
                "quorate_store_full_seconds",
                "Seconds until the store reaches its quota if it grows as in the last hour. Missing if it does not grow.",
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
        gauges.store_format.set(node.state.store.format().into());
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
        self.events
            .inc_by(watch_stats.events.saturating_sub(self.events.get()));
        gauges.auth_revision.set(number(node.state.auth().revision()));

        if let Some(version) = node.state.cluster().version() {
            let version = version.major_minor();
            if self
                .cluster_version
                .get_metric_with_label_values(&[&version])
                .is_ok_and(|set| set.get() == 0)
            {
                // Earlier versions stay, with value 0.
                for family in self.cluster_version.collect() {
                    for metric in family.get_metric() {
                        let earlier = metric.get_label()[0].value();
                        self.cluster_version.with_label_values(&[earlier]).set(0);
                    }
                }
                self.cluster_version.with_label_values(&[&version]).set(1);
            }
        }
        self.alarms.reset();
        for alarm in node.state.alarms().list(AlarmType::None as i32) {
            let kind = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
            let member = MemberId(alarm.member_id).to_string();
            self.alarms.with_label_values(&[member.as_str(), kind]).set(1);
        }
    }
}

impl Collector for NodeCollector {
    fn desc(&self) -> Vec<&Desc> {
        let mut all: Vec<&Desc> = self.gauges.all().flat_map(|gauge| gauge.desc()).collect();
        all.extend(self.events.desc());
        all.extend(self.cluster_version.desc());
        all.extend(self.alarms.desc());
        all.extend(self.seconds_until_full.desc());
        all.extend(self.quotas.all().into_iter().flat_map(Collector::desc));
        all
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(node) = self.node.upgrade() else {
            return Vec::new();
        };
        self.sample(&node);
        let mut all: Vec<MetricFamily> = self.gauges.all().flat_map(|gauge| gauge.collect()).collect();
        all.extend(self.events.collect());
        all.extend(self.cluster_version.collect());
        all.extend(self.alarms.collect());
        let seconds = node.seconds_until_full.load(Ordering::Relaxed);
        if seconds >= 0 {
            self.seconds_until_full.set(seconds);
            all.extend(self.seconds_until_full.collect());
        }
        if !node.options.space.quotas.is_empty() {
            self.quotas.sample(&node);
            all.extend(self.quotas.all().into_iter().flat_map(Collector::collect));
        }
        all
    }
}
