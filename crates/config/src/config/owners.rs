//! Puts the values of the flags into the options of the node and the gateway.

use super::{derived, or};
use crate::command_line::ETCD_VERSION;
use crate::flag::Values;
use crate::sections::feature::Features;
use crate::sections::tls_config::Security;
use crate::settings::{Settings, SettingsError};
use gateway::client_limits::Limits;
use std::time::Duration;
use support::{Unsafe, UnsafeAllow};

const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

/// Returns `None` for zero, which switches a setting off.
fn unless_zero<T: Default + PartialEq>(given: T) -> Option<T> {
    (given != T::default()).then_some(given)
}

pub(super) fn node_options(
    values: &Values,
    features: &Features,
    unsafe_allow: &UnsafeAllow,
    warnings: &mut Vec<String>,
) -> Result<node::Options, SettingsError> {
    let default = node::Options::default();
    let compares_compactions = features.is_enabled("CompactHashCheck");
    let mut options = node::Options {
        is_replica: values.replica,
        keeps_revision: unsafe_allow.allows(Unsafe::KeepRevision),
        accepted_log_loss: values.unsafe_accept_log_loss,
        heartbeat: Duration::from_millis(values.heartbeat_interval),
        election_timeout: Duration::from_millis(values.election_timeout),
        slow_apply: values.warning_apply_duration,
        request_bytes_max: values.max_request_bytes as usize,
        txn_keys_max: values.max_txn_keys,
        quota_bytes: u64::try_from(or(values.quota_backend_bytes, DEFAULT_QUOTA_BYTES)).ok(),
        compact_when_full: values.compact_when_full,
        space: derived::space(values)?,
        learners_max: values.max_learners.max(0) as usize,
        strict_reconfig_check: values.strict_reconfig_check,
        keep_cluster_version: values.keep_cluster_version,
        auto_compaction: derived::auto_compaction(values, warnings)?,
        compaction_batch: or(values.compaction_batch_limit.max(0) as usize, 1000),
        compaction_pause: or(values.compaction_sleep_interval, Duration::from_millis(10)),
        defrag_threshold: unless_zero(
            values
                .bootstrap_defrag_threshold_megabytes
                .saturating_mul(1 << 20),
        ),
        verify_files_interval: unless_zero(values.verify_files_interval),
        corruption_checks: node::CorruptionChecks {
            periodic: unless_zero(values.corrupt_check_time),
            compactions: compares_compactions.then_some(values.compact_hash_check_time),
        },
        version: ETCD_VERSION.to_owned(),
        bcrypt_cost: derived::bcrypt_cost(values, warnings),
        password_checks_max: or(values.max_password_checks as usize, default.password_checks_max),
        password_cache_size: values.password_cache_size as usize,
        ..default
    };
    options.raft.pre_vote = values.pre_vote;
    options.raft.initial_election_tick_advance = values.initial_election_tick_advance;
    options.raft.leader_priority = derived::leader_priority(values.leader_priority)?;
    options.raft.auto_handover = values.auto_handover;
    options.raft.one_round_trip = values.one_round_trip;
    options.raft.snapshot_count = or(values.snapshot_count, 10_000);
    options.raft.log_retain_entries = or(values.snapshot_catchup_entries, 5000);
    options.wal.fsync = !values.unsafe_no_fsync;
    options.mvcc.compaction_hash = compares_compactions;
    options.watch.progress_interval =
        or(values.watch_progress_notify_interval, Duration::from_secs(600)).max(Duration::from_millis(100));
    Ok(options)
}

pub(super) fn gateway_options(
    settings: &Settings,
    values: &Values,
    features: &Features,
    security: &Security,
) -> Result<gateway::Options, SettingsError> {
    let default = gateway::Options::default();
    let election_timeout = Duration::from_millis(values.election_timeout);
    Ok(gateway::Options {
        rpc_threads: or(values.rpc_threads as usize, default.rpc_threads),
        request_bytes_max: values.max_request_bytes as usize,
        txn_ops_max: values.max_txn_ops as usize,
        concurrent_streams_max: or(values.max_concurrent_streams.try_into().unwrap_or(0), u32::MAX),
        // Keepalive pings are disabled if either setting is zero.
        keepalive_interval: unless_zero(values.grpc_keepalive_interval)
            .filter(|_| !values.grpc_keepalive_timeout.is_zero()),
        keepalive_timeout: values.grpc_keepalive_timeout,
        // As in etcd, where 0 leaves grpc-go's default.
        ping_interval_min: or(values.grpc_keepalive_min_time, Duration::from_secs(300)),
        leader_loss_timeout: derived::leader_loss_timeout(&values.leader_loss_timeout, election_timeout)?,
        leader_loss_all_clients: values.leader_loss_all_clients,
        drain_timeout: Duration::from_secs(5) + 2 * election_timeout,
        slow_call: or(values.warning_unary_request_duration, Duration::from_millis(300)),
        call_histograms: values.metrics == "extensive",
        service_prefixes: values.metrics_service_prefixes.clone(),
        json: values.enable_grpc_gateway,
        cors: values.cors.clone(),
        hosts: values.host_whitelist.clone(),
        certificate_users: security.client.has_users(),
        not_serving_on_defragment: features.is_enabled("StopGRPCServiceOnDefrag"),
        version: ETCD_VERSION.to_owned(),
        discovery_service: values.enable_discovery_service,
        console: values.enable_console,
        client_limits: settings.listed_clients.options(Limits {
            requests_per_second: values.limits_requests_per_second,
            burst: values.limits_burst,
            bytes_per_second: values.limits_bytes_per_second,
            watches: values.limits_watches,
        }),
        ..default
    })
}
