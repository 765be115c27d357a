//! Metrics of parts of etcd that do not exist here. They stay at zero, and are registered because dashboards and etcd's
//! own tests expect them on a fresh server.

use super::table::{doubling, metrics};

metrics! {
    struct UnusedMetrics {
        /// Part of etcd's v2 store, always 0.
        expires: IntCounter = "etcd_debugging_store_expires_total";
        /// Part of etcd's v2 store, always 0.
        watch_requests: IntCounter = "etcd_debugging_store_watch_requests_total";
        /// Part of etcd's gRPC proxy, always 0.
        proxy_events: IntCounter = "etcd_grpc_proxy_events_coalescing_total";
        /// Part of etcd's v2 store, always 0.
        watchers: IntGauge = "etcd_debugging_store_watchers";
        /// Part of etcd's gRPC proxy, always 0.
        cache_hits: IntGauge = "etcd_grpc_proxy_cache_hits_total";
        /// Part of etcd's gRPC proxy, always 0.
        cache_keys: IntGauge = "etcd_grpc_proxy_cache_keys_total";
        /// Part of etcd's gRPC proxy, always 0.
        cache_misses: IntGauge = "etcd_grpc_proxy_cache_misses_total";
        /// Part of etcd's gRPC proxy, always 0.
        proxy_watchers: IntGauge = "etcd_grpc_proxy_watchers_coalescing_total";
        /// A phase of bbolt's commits, always empty.
        rebalance: Histogram = "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
            doubling(0.001, 14);
        /// A phase of bbolt's commits, always empty.
        spill: Histogram = "etcd_debugging_disk_backend_commit_spill_duration_seconds", doubling(0.001, 14);
        /// A phase of bbolt's commits, always empty.
        write: Histogram = "etcd_debugging_disk_backend_commit_write_duration_seconds", doubling(0.001, 14);
        /// Compaction of etcd's index in memory, always empty.
        index_compaction: Histogram = "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
            doubling(0.5, 14);
        /// Part of etcd's snapshot files, always empty.
        marshalling: Histogram = "etcd_debugging_snap_save_marshalling_duration_seconds", doubling(0.001, 14);
        /// Part of etcd's snapshot files, always empty.
        save: Histogram = "etcd_debugging_snap_save_total_duration_seconds", doubling(0.001, 14);
        /// Part of etcd's snapshot files, always empty.
        db_fsync: Histogram = "etcd_snap_db_fsync_duration_seconds", doubling(0.001, 14);
        /// Part of etcd's snapshot files, always empty.
        db_save: Histogram = "etcd_snap_db_save_total_duration_seconds", doubling(0.1, 10);
        /// Part of etcd's snapshot files, always empty.
        fsync: Histogram = "etcd_snap_fsync_duration_seconds", doubling(0.001, 14);
    }
}
