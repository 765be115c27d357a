//! Metrics that are updated by events. The collector samples the values that can be read at any time.

use super::table::{doubling, metrics};

metrics! {
    struct EventMetrics {
        /// 1 for the version of this server.
        version: IntGaugeVec = "etcd_server_version", ["server_version"];
        /// 1 for the id of this member, in hexadecimal.
        id: IntGaugeVec = "etcd_server_id", ["server_id"];
        /// Compactions that this member has proposed because of compact-when-full.
        compactions_when_full: IntCounter = "quorate_compactions_when_full_total";
        /// Space quota in bytes, -1 for none.
        quota: IntGauge = "etcd_server_quota_backend_bytes";
        /// Time to apply a committed request, by operation and outcome.
        apply_durations: HistogramVec = "etcd_server_apply_duration_seconds",
            ["version", "op", "success"], doubling(0.0001, 20);
        /// Time to read a range, by outcome.
        range_durations: HistogramVec = "etcd_server_range_duration_seconds",
            ["success"], doubling(0.0001, 20);
        /// Attempts of this member to hand over its leadership by itself.
        handovers: IntCounterVec = "quorate_leader_handovers_total", ["reason"];
        /// Entries that this member, as leader, has allowed followers to commit before it did.
        entries_granted: IntCounter = "quorate_raft_granted_entries_total";
        /// 1 while this member is so far behind the leader that its clients should use another one.
        lagging: IntGauge = "quorate_member_lagging";
        /// Requests whose application took unusually long.
        slow_applies: IntCounter = "etcd_server_slow_apply_total";
        /// Logins for which bcrypt has run, because their password was wrong or not cached.
        password_checks: IntCounter = "quorate_password_checks_total";
        /// Leader changes seen by this member.
        leader_changes: IntCounter = "etcd_server_leader_changes_seen_total";
        /// Proposals that timed out.
        proposals_failed: IntCounter = "etcd_server_proposals_failed_total";
        /// Read indexes that were not confirmed.
        reads_failed: IntCounter = "etcd_server_read_indexes_failed_total";
        /// Linearizable reads that waited unusually long.
        slow_reads: IntCounter = "etcd_server_slow_read_indexes_total";
        /// Heartbeats that could not be sent in time.
        heartbeats_failed: IntCounter = "etcd_server_heartbeat_send_failures_total";
        /// 1 while a snapshot of the leader is being installed.
        installing_snapshot: IntGauge = "etcd_server_snapshot_apply_in_progress_total";
        /// Learners promoted while this member led.
        promoted: IntCounter = "etcd_server_learner_promote_successes";
        /// Failed promotions of learners, by reason.
        promotes_failed: IntCounterVec = "etcd_server_learner_promote_failures", ["Reason"];
        /// Time to make a group of log records durable.
        wal_fsync: Histogram = "etcd_disk_wal_fsync_duration_seconds", doubling(0.001, 14);
        /// Time to write a group of log records.
        wal_write: Histogram = "etcd_disk_wal_write_duration_seconds", doubling(0.001, 14);
        /// Bytes written to the log.
        wal_bytes: IntGauge = "etcd_disk_wal_write_bytes_total";
        /// Time to write a group of applied requests to the store.
        backend_commit: Histogram = "etcd_disk_backend_commit_duration_seconds", doubling(0.001, 14);
        /// Time to defragment the store.
        defragment: Histogram = "etcd_disk_backend_defrag_duration_seconds", doubling(0.1, 13);
        /// 1 while the store is being defragmented.
        defragmenting: IntGauge = "etcd_disk_defrag_inflight";
        /// Time to copy the store for a client or another member.
        backend_snapshot: Histogram = "etcd_disk_backend_snapshot_duration_seconds", doubling(0.01, 17);
        /// Time to hash the whole state.
        hash: Histogram = "etcd_mvcc_hash_duration_seconds", doubling(0.01, 15);
        /// Time to hash the keys up to a revision.
        hash_kv: Histogram = "etcd_mvcc_hash_rev_duration_seconds", doubling(0.01, 15);
        /// Puts seen by this member.
        puts: IntCounter = "etcd_mvcc_put_total";
        /// Deletes seen by this member.
        deletes: IntCounter = "etcd_mvcc_delete_total";
        /// Ranges seen by this member.
        ranges: IntCounter = "etcd_mvcc_range_total";
        /// Requests of two or more operations seen by this member.
        txns: IntCounter = "etcd_mvcc_txn_total";
        /// Bytes of all keys and values put.
        put_bytes: IntGauge = "etcd_debugging_mvcc_total_put_size_in_bytes";
        /// Leases granted.
        leases_granted: IntCounter = "etcd_debugging_lease_granted_total";
        /// Leases revoked.
        leases_revoked: IntCounter = "etcd_debugging_lease_revoked_total";
        /// Leases renewed by this member as leader.
        leases_renewed: IntCounter = "etcd_debugging_lease_renewed_total";
        /// Expired leases revoked by this member as leader.
        leases_expired: IntCounter = "etcd_debugging_server_lease_expired_total";
        /// TTLs of granted leases in seconds.
        lease_ttls: Histogram = "etcd_debugging_lease_ttl_total", doubling(1.0, 24);
        /// Versions removed by compaction.
        compacted_keys: IntCounter = "etcd_debugging_mvcc_db_compaction_keys_total";
        /// Unix time of the last finished compaction, 0 before the first.
        compaction_last: IntGauge = "etcd_debugging_mvcc_db_compaction_last";
        /// Time of one step of a compaction.
        compaction_pause: Histogram = "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            doubling(1.0, 13);
        /// Time of a whole compaction.
        compaction_total: Histogram = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            doubling(100.0, 14);
    }
}
