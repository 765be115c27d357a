//! The configuration: settings parsed into typed fields, and checked.

mod checks;
mod derived;
mod engine;
#[cfg(test)]
mod tests;
mod warnings;

use crate::address::Address;
use crate::flag::Values;
use crate::sections::audit_settings::{AuditSettings, default_rules};
use crate::sections::discover;
use crate::sections::feature::Features;
use crate::sections::tls_config::Security;
use crate::sections::trace_settings::Tracing;
use crate::settings::{Settings, SettingsError};
use crate::value;
use derived::urls;
use gateway::client_limits::{self, Limits};
use std::path::PathBuf;
use std::time::Duration;
use support::member_dir;

pub use engine::Engine;

/// The configuration of a member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Name of this member. Names need not be unique.
    pub name: String,
    /// Root of all files. Created if it is missing.
    pub data_dir: PathBuf,
    /// Whether the operator has chosen `data_dir`.
    pub(crate) has_named_data_dir: bool,
    /// Whether the member runs in an image that searches its volumes for data.
    pub(crate) finds_data: bool,
    /// Directory of the Raft log if it is not in `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// Addresses to listen on for peers.
    pub listen_peer: Vec<Address>,
    /// Addresses to listen on for clients.
    pub listen_client: Vec<Address>,
    /// Separate addresses for HTTP. `listen_client` then serves only gRPC.
    pub listen_client_http: Vec<Address>,
    /// Additional addresses for metrics and health.
    pub listen_metrics: Vec<Address>,
    /// URLs advertised to peers.
    pub advertise_peer: Vec<Address>,
    /// URLs advertised to clients.
    pub advertise_client: Vec<Address>,
    /// Source of the initial members.
    pub discovery: discover::Source,
    /// Initial members as `name=url,…`, for `discover::Source::Flag`.
    pub initial_cluster: String,
    /// Hashed into the IDs of the initial members.
    pub initial_cluster_token: String,
    /// Join a running cluster instead of creating one.
    pub join: bool,
    /// Raft tick and heartbeat interval.
    pub heartbeat: Duration,
    /// Time without a heartbeat after which a follower starts an election.
    pub election_timeout: Duration,
    /// Skip most of the first election timeout after a start.
    pub election_tick_advance: bool,
    /// Raft PreVote.
    pub pre_vote: bool,
    /// Applied entries between releases of the log.
    pub snapshot_count: u64,
    /// Log entries kept for slow followers.
    pub catchup_entries: u64,
    /// Data size above which writes are rejected. `None` for no limit.
    pub quota_bytes: Option<u64>,
    /// Whether the settings name a quota. Otherwise a replica takes that of its voters.
    pub has_own_quota: bool,
    /// Reactions to a store that fills up.
    pub space: node::SpaceOptions,
    /// Maximum operations in a transaction.
    pub txn_ops_max: usize,
    /// Maximum keys that a transaction may visit.
    pub txn_keys_max: u64,
    /// Maximum bytes of a write request.
    pub request_bytes_max: usize,
    /// Time without a leader after which clients are sent to other members. `None`: never.
    pub leader_loss_timeout: Option<Duration>,
    /// Whether that applies to all clients, and not only to those that are known to cope.
    pub leader_loss_all_clients: bool,
    /// A leader hands over to a healthy member with a higher priority.
    pub leader_priority: u16,
    /// Requests at followers may take one round trip between members instead of two.
    pub one_round_trip: bool,
    /// A leader hands over to a much faster member, or to one with a higher priority.
    pub auto_handover: bool,
    /// Maximum streams of an HTTP/2 connection.
    pub concurrent_streams_max: u32,
    /// Idle time after which the server pings a client. Zero: never.
    pub keepalive_interval: Duration,
    /// Time limit for the response to a ping.
    pub keepalive_timeout: Duration,
    /// Minimum time between the pings of a client.
    pub ping_interval_min: Duration,
    /// Reject membership changes that endanger the quorum.
    pub strict_reconfig_check: bool,
    /// Do not raise the cluster version.
    pub keep_cluster_version: bool,
    /// Do not raise the cluster version, but use the newest store format. The images that replace etcd's ask for this.
    pub keep_etcd_version: bool,
    /// Maximum number of learners at the same time.
    pub learners_max: usize,
    /// Join as a learner, and serve the whole API as one.
    pub replica: bool,
    /// Automatic member replacement, if it is on.
    pub replacement: Option<membership::ReplacementPolicy>,
    /// Compaction that the leader starts by itself.
    pub auto_compaction: AutoCompaction,
    /// Discard the oldest history when the store is nearly full.
    pub compact_when_full: bool,
    /// Revisions that physical compaction deletes before it pauses.
    pub compaction_batch: usize,
    /// Length of that pause.
    pub compaction_pause: Duration,
    /// Time between comparisons of all members' data. Zero: never.
    pub corrupt_check_interval: Duration,
    /// Time between comparisons of compacted data.
    pub compact_hash_check_interval: Duration,
    /// Time between verifications of the store and the log; zero for none.
    pub verify_files_interval: Duration,
    /// Replace corrupt files with the data of another member.
    pub auto_repair: bool,
    /// Index up to which the member does not wait for entries that its log has lost.
    pub accepted_log_loss: u64,
    /// Bytes that a defragmentation after the start must be able to free. `None`: do not defragment.
    pub defrag_threshold: Option<u64>,
    /// Time between progress notifications on idle watches.
    pub progress_interval: Duration,
    /// Cost of hashing a password: base-2 logarithm of the rounds.
    pub bcrypt_cost: u32,
    /// Passwords that are checked at the same time; `None` to follow the number of cores.
    pub password_checks_max: Option<usize>,
    /// Users whose verified password is cached; 0 turns the cache off.
    pub password_cache_size: usize,
    /// Token type: `simple` or `jwt,…`.
    pub auth_token: String,
    /// Lifetime of an unused simple token.
    pub auth_token_ttl: Duration,
    /// Requests that take longer to apply are logged.
    pub warn_apply: Duration,
    /// Requests that take longer overall are logged.
    pub warn_request: Duration,
    /// Also export histograms of request durations.
    pub extensive_metrics: bool,
    /// Key prefixes whose services appear in the metrics.
    pub service_prefixes: Vec<String>,
    /// Serve the JSON API on the client addresses.
    pub json_gateway: bool,
    /// Origins from which browsers may call the JSON API.
    pub cors: Vec<String>,
    /// Host names that unencrypted HTTP requests may use.
    pub hosts: Vec<String>,
    /// Serve discovery URLs.
    pub discovery_service: bool,
    /// Serve the console.
    pub console: bool,
    /// File with the descriptors of Kubernetes objects.
    pub console_descriptors: Option<PathBuf>,
    /// TLS settings.
    pub security: Security,
    /// Let several processes bind the same port.
    pub reuse_port: bool,
    /// An ID with which no process has run, as the operator states.
    pub unused_member_id: Option<u64>,
    /// The unsafe behaviors of etcd that the operator has asked for.
    pub unsafe_allow: support::UnsafeAllow,
    /// Do not sync writes. A crash may lose all data.
    pub unsafe_no_fsync: bool,
    /// Remove all other members and continue alone.
    pub force_new_cluster: bool,
    /// Feature gates.
    pub features: Features,
    /// Distributed tracing, if it is enabled.
    pub tracing: Option<Tracing>,
    /// Storage engine. If the settings name one that the program has added, `storage.engine` has no effect.
    pub storage: Storage,
    engines: engine::Selection,
    /// Continuous backup, if there is a destination.
    pub backup: Option<Backup>,
    /// Members that all start empty found the cluster from the backup.
    pub restore_on_start: bool,
    /// Audit log.
    pub audit: AuditSettings,
    /// Limits per client.
    pub limits: client_limits::Options,
    /// Threads that serve clients. 0: chosen by the gateway.
    pub rpc_threads: usize,
    /// Memory for clients' requests and responses; 0 for a quarter of what the process may use.
    pub client_memory_bytes: usize,
    /// Logging.
    pub log: logging::Options,
    /// Warnings count as errors.
    pub strict: bool,
    /// Warnings to log once logging is configured.
    pub warnings: Vec<String>,
    /// Warnings about settings that a release has accepted silently. They do not stop a strict member.
    pub notices: Vec<String>,
}

/// The storage engine and its memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Storage {
    /// The engine.
    pub engine: Engine,
    /// Limit in bytes of caches and unflushed writes together. 0 derives it from the memory of the process.
    pub memory_bytes: u64,
}

/// Continuous backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Backup {
    /// Directory or cloud storage.
    pub location: archive::Location,
    /// Time between two uploads of the log.
    pub interval: Duration,
    /// Time between two base snapshots.
    pub snapshot_interval: Duration,
    /// Every point of this time can be restored.
    pub retention: Duration,
    /// File with the encryption key.
    pub key_file: Option<PathBuf>,
}

/// Automatic compaction by the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AutoCompaction {
    /// Never.
    Off,
    /// Keep the history of this time.
    Periodic(Duration),
    /// Keep this many revisions.
    Revisions(i64),
}

const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

/// Returns the default for a value of zero.
fn or<T: Default + PartialEq>(given: T, default: T) -> T {
    if given == T::default() { default } else { given }
}

impl Config {
    /// Returns the directory of the Raft log.
    pub fn log_dir(&self) -> PathBuf {
        self.wal_dir
            .clone()
            .unwrap_or_else(|| member_dir::join(&self.data_dir, member_dir::WAL))
    }

    /// Parses and checks the settings.
    pub fn from_settings(settings: &Settings) -> Result<Config, SettingsError> {
        checks::check_features(settings)?;
        let values = settings.values();
        let advertise_peer = urls(&values.initial_advertise_peer_urls)?;
        let election_timeout = Duration::from_millis(values.election_timeout);
        let mut warnings = warnings::collect(settings, &values);

        let config = Config {
            data_dir: value::path(&values.data_dir).unwrap_or_else(|| format!("{}.etcd", values.name).into()),
            has_named_data_dir: !values.data_dir.is_empty(),
            finds_data: false,
            wal_dir: value::path(&values.wal_dir),
            listen_peer: urls(&values.listen_peer_urls)?,
            listen_client: urls(&values.listen_client_urls)?,
            listen_client_http: urls(&values.listen_client_http_urls)?,
            listen_metrics: urls(&values.listen_metrics_urls)?,
            advertise_client: urls(&values.advertise_client_urls)?,
            initial_cluster: derived::initial_cluster(&values, &advertise_peer),
            advertise_peer,
            initial_cluster_token: values.initial_cluster_token.clone(),
            discovery: discover::Source::from_settings(settings)?,
            join: values.initial_cluster_state == "existing",
            heartbeat: Duration::from_millis(values.heartbeat_interval),
            election_timeout,
            election_tick_advance: values.initial_election_tick_advance,
            pre_vote: values.pre_vote,
            snapshot_count: or(values.snapshot_count, 10_000),
            catchup_entries: or(values.snapshot_catchup_entries, 5000),
            quota_bytes: u64::try_from(or(values.quota_backend_bytes, DEFAULT_QUOTA_BYTES)).ok(),
            has_own_quota: values.quota_backend_bytes != 0,
            space: derived::space(&values)?,
            txn_ops_max: values.max_txn_ops as usize,
            txn_keys_max: values.max_txn_keys,
            leader_loss_timeout: derived::leader_loss_timeout(&values.leader_loss_timeout, election_timeout)?,
            leader_priority: derived::leader_priority(values.leader_priority)?,
            one_round_trip: values.one_round_trip,
            leader_loss_all_clients: values.leader_loss_all_clients,
            auto_handover: values.auto_handover,
            request_bytes_max: values.max_request_bytes as usize,
            concurrent_streams_max: or(values.max_concurrent_streams.try_into().unwrap_or(0), u32::MAX),
            keepalive_interval: values.grpc_keepalive_interval,
            keepalive_timeout: values.grpc_keepalive_timeout,
            // As in etcd, where 0 leaves grpc-go's default.
            ping_interval_min: or(values.grpc_keepalive_min_time, Duration::from_secs(300)),
            strict_reconfig_check: values.strict_reconfig_check,
            keep_cluster_version: values.keep_cluster_version,
            keep_etcd_version: false,
            learners_max: values.max_learners.max(0) as usize,
            replica: values.replica,
            replacement: crate::sections::replacement::policy(&values)?,
            auto_compaction: derived::auto_compaction(&values, &mut warnings)?,
            compact_when_full: values.compact_when_full,
            compaction_batch: or(values.compaction_batch_limit.max(0) as usize, 1000),
            corrupt_check_interval: values.corrupt_check_time,
            compact_hash_check_interval: values.compact_hash_check_time,
            verify_files_interval: values.verify_files_interval,
            auto_repair: values.auto_repair,
            accepted_log_loss: values.unsafe_accept_log_loss,
            compaction_pause: or(values.compaction_sleep_interval, Duration::from_millis(10)),
            defrag_threshold: defrag_threshold(&values),
            progress_interval: progress_interval(&values),
            bcrypt_cost: derived::bcrypt_cost(&values, &mut warnings),
            password_cache_size: values.password_cache_size as usize,
            password_checks_max: Some(values.max_password_checks as usize).filter(|max| *max > 0),
            auth_token: values.auth_token.clone(),
            auth_token_ttl: Duration::from_secs(or(values.auth_token_ttl, 300)),
            warn_apply: values.warning_apply_duration,
            warn_request: or(values.warning_unary_request_duration, Duration::from_millis(300)),
            extensive_metrics: values.metrics == "extensive",
            service_prefixes: values.metrics_service_prefixes.clone(),
            json_gateway: values.enable_grpc_gateway,
            cors: values.cors.clone(),
            hosts: values.host_whitelist.clone(),
            discovery_service: values.enable_discovery_service,
            console: values.enable_console,
            console_descriptors: value::path(&values.console_descriptors),
            security: Security::new(&values)?,
            reuse_port: values.socket_reuse_port,
            unused_member_id: derived::unused_member_id(&values.unsafe_unused_member_id)?,
            unsafe_allow: unsafe_allow(&values)?,
            unsafe_no_fsync: values.unsafe_no_fsync,
            force_new_cluster: values.force_new_cluster,
            features: Features::parse(&settings.feature_gates())?,
            storage: derived::storage(&values),
            engines: engine::Selection::of(settings),
            tracing: Tracing::from_settings(settings)?,
            backup: derived::backup(&values)?,
            restore_on_start: derived::restore_on_start(&values, settings.engines)?,
            audit: audit(settings, &values),
            limits: settings.listed_clients.options(limits(&values)),
            rpc_threads: values.rpc_threads as usize,
            client_memory_bytes: values.client_memory_bytes as usize,
            log: derived::log(&values)?,
            strict: values.strict_config,
            warnings,
            notices: settings.notices.clone(),
            name: values.name.clone(),
        };
        checks::run(&config, settings).map(|()| config)
    }
}

fn defrag_threshold(values: &Values) -> Option<u64> {
    let megabytes = values.bootstrap_defrag_threshold_megabytes;
    (megabytes != 0).then(|| megabytes.saturating_mul(1 << 20))
}

fn progress_interval(values: &Values) -> Duration {
    or(values.watch_progress_notify_interval, Duration::from_secs(600)).max(Duration::from_millis(100))
}

pub(crate) fn unsafe_allow(values: &Values) -> Result<support::UnsafeAllow, SettingsError> {
    let names = values.unsafe_allow.join(",").parse();
    names.map_err(|reason| SettingsError(format!("--unsafe-allow: {reason}")))
}

fn limits(values: &Values) -> Limits {
    Limits {
        requests_per_second: values.limits_requests_per_second,
        burst: values.limits_burst,
        bytes_per_second: values.limits_bytes_per_second,
        watches: values.limits_watches,
    }
}

fn audit(settings: &Settings, values: &Values) -> AuditSettings {
    AuditSettings {
        output: values.audit_output.clone(),
        max_file_megabytes: values.audit_max_file_megabytes,
        max_files: values.audit_max_files as usize,
        rules: settings.audit_rules.clone().unwrap_or_else(default_rules),
    }
}
