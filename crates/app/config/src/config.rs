//! The configuration: settings parsed into typed fields, and checked.

use crate::address::{Address, texts};
use crate::audit_settings::{AuditSettings, default_rules};
use crate::discover;
use crate::feature::Features;
use crate::flag::{FLAGS, Support};
use crate::quotas;
use crate::settings::{Settings, SettingsError};
use crate::tls_config::Security;
use crate::trace_settings::Tracing;
use crate::value;
use gateway::client_limits::{self, Limits};
use std::path::PathBuf;
use std::time::Duration;

/// The configuration of a member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Name of this member. Names need not be unique.
    pub name: String,
    /// Root of all files. Created if it is missing.
    pub data_dir: PathBuf,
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
    /// Maximum number of learners at the same time.
    pub learners_max: usize,
    /// Automatic member replacement, if it is on.
    pub replacement: Option<membership::ReplacementPolicy>,
    /// Compaction that the leader starts by itself.
    pub auto_compaction: AutoCompaction,
    /// Revisions that physical compaction deletes before it pauses.
    pub compaction_batch: usize,
    /// Length of that pause.
    pub compaction_pause: Duration,
    /// Time between comparisons of all members' data. Zero: never.
    pub corrupt_check_interval: Duration,
    /// Time between comparisons of compacted data.
    pub compact_hash_check_interval: Duration,
    /// Bytes that a defragmentation after the start must be able to free. `None`: do not defragment.
    pub defrag_threshold: Option<u64>,
    /// Time between progress notifications on idle watches.
    pub progress_interval: Duration,
    /// Cost of hashing a password: base-2 logarithm of the rounds.
    pub bcrypt_cost: u32,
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
    /// Do not sync writes. A crash may lose all data.
    pub unsafe_no_fsync: bool,
    /// Remove all other members and continue alone.
    pub force_new_cluster: bool,
    /// Feature gates.
    pub features: Features,
    /// Distributed tracing, if it is enabled.
    pub tracing: Option<Tracing>,
    /// Storage engine.
    pub storage: Storage,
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
    /// Warnings to log once logging is configured.
    pub warnings: Vec<String>,
}

/// The storage engine and its memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Storage {
    /// The engine.
    pub engine: Engine,
    /// Bytes for caches and unflushed writes together.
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

/// Available storage engines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Engine {
    /// The default.
    RocksDb,
    /// Written in Rust.
    Fjall,
    /// Loses all data when the process ends: for tests and throwaway clusters.
    Memory,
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

const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
/// Request size above which etcd logs a warning.
const REQUEST_BYTES_WARN: usize = 10 << 20;
const ELECTION_MS_MAX: u64 = 50_000;

impl Config {
    /// Returns the directory of the Raft log.
    pub fn log_dir(&self) -> PathBuf {
        self.wal_dir
            .clone()
            .unwrap_or_else(|| self.data_dir.join("member/wal"))
    }

    /// Parses and checks the settings.
    pub fn from_settings(settings: &Settings) -> Result<Config, SettingsError> {
        reject_unsupported(settings)?;
        let text = |name: &str| settings.get(name).to_owned();
        let flag = |name: &str| value::boolean(settings.get(name)).unwrap_or_default();
        let number = |name: &str| settings.get(name).parse::<u64>().unwrap_or_default();
        let duration = |name: &str| value::duration(settings.get(name)).unwrap_or_default();
        let urls = |name: &str| Address::parse_list(settings.get(name));

        let mut warnings = Vec::new();
        let name = text("name");
        let data_dir = match settings.get("data-dir") {
            "" => PathBuf::from(format!("{name}.etcd")),
            dir => PathBuf::from(dir),
        };
        let advertise_peer = urls("initial-advertise-peer-urls")?;
        let initial_cluster = match settings.get("initial-cluster") {
            "" => {
                let urls = texts(&advertise_peer);
                urls.iter()
                    .map(|url| format!("{name}={url}"))
                    .collect::<Vec<_>>()
                    .join(",")
            }
            given => given.to_owned(),
        };
        let request_bytes_max = number("max-request-bytes") as usize;
        if request_bytes_max > REQUEST_BYTES_WARN {
            warnings.push(format!(
                "exceeded recommended request limit of {REQUEST_BYTES_WARN} bytes"
            ));
        }
        let quota: i64 = settings.get("quota-backend-bytes").parse().unwrap_or_default();
        let or = |given: Duration, otherwise: Duration| if given.is_zero() { otherwise } else { given };

        let config = Config {
            data_dir,
            wal_dir: Some(settings.get("wal-dir"))
                .filter(|dir| !dir.is_empty())
                .map(PathBuf::from),
            listen_peer: urls("listen-peer-urls")?,
            listen_client: urls("listen-client-urls")?,
            listen_client_http: urls("listen-client-http-urls")?,
            listen_metrics: urls("listen-metrics-urls")?,
            advertise_client: urls("advertise-client-urls")?,
            advertise_peer,
            initial_cluster,
            initial_cluster_token: text("initial-cluster-token"),
            discovery: discover::Source::from_settings(settings)?,
            join: settings.get("initial-cluster-state") == "existing",
            heartbeat: Duration::from_millis(number("heartbeat-interval")),
            election_timeout: Duration::from_millis(number("election-timeout")),
            election_tick_advance: flag("initial-election-tick-advance"),
            pre_vote: flag("pre-vote"),
            snapshot_count: match number("snapshot-count") {
                0 => 10_000,
                count => count,
            },
            catchup_entries: number("snapshot-catchup-entries"),
            quota_bytes: match quota {
                0 => Some(DEFAULT_QUOTA_BYTES),
                negative if negative < 0 => None,
                bytes => Some(bytes as u64),
            },
            space: node::SpaceOptions {
                alarm_clear_delay: Some(duration("quota-alarm-clear-delay")).filter(|delay| !delay.is_zero()),
                warning_percent: Some(number("quota-warning-percent")).filter(|percent| *percent != 0),
                quotas: quotas::parse(settings.get("quota-prefixes"), settings.get("quota-users"))?,
            },
            txn_ops_max: number("max-txn-ops") as usize,
            txn_keys_max: number("max-txn-keys"),
            leader_loss_timeout: leader_loss_timeout(
                settings.get("leader-loss-timeout"),
                Duration::from_millis(number("election-timeout")),
            )?,
            request_bytes_max,
            concurrent_streams_max: number("max-concurrent-streams").min(u64::from(u32::MAX)) as u32,
            keepalive_interval: duration("grpc-keepalive-interval"),
            keepalive_timeout: duration("grpc-keepalive-timeout"),
            // As in etcd, where 0 leaves grpc-go's default.
            ping_interval_min: or(duration("grpc-keepalive-min-time"), Duration::from_secs(300)),
            strict_reconfig_check: flag("strict-reconfig-check"),
            keep_cluster_version: flag("keep-cluster-version"),
            learners_max: number("max-learners") as usize,
            replacement: crate::replacement::policy(settings)?,
            auto_compaction: auto_compaction(
                settings.get("auto-compaction-mode"),
                settings.get("auto-compaction-retention"),
            )?,
            compaction_batch: match number("compaction-batch-limit") {
                0 => 1000,
                rows => rows as usize,
            },
            corrupt_check_interval: duration("corrupt-check-time"),
            compact_hash_check_interval: duration("compact-hash-check-time"),
            compaction_pause: or(duration("compaction-sleep-interval"), Duration::from_millis(10)),
            defrag_threshold: match number("bootstrap-defrag-threshold-megabytes") {
                0 => None,
                megabytes => Some(megabytes.saturating_mul(1 << 20)),
            },
            progress_interval: or(
                duration("watch-progress-notify-interval"),
                Duration::from_secs(600),
            )
            .max(Duration::from_millis(100)),
            bcrypt_cost: match number("bcrypt-cost") {
                cost @ 4..=31 => cost as u32,
                cost => {
                    warnings.push(format!("bcrypt-cost {cost} is outside 4..31, using 10"));
                    10
                }
            },
            auth_token: text("auth-token"),
            auth_token_ttl: Duration::from_secs(match number("auth-token-ttl") {
                0 => 300,
                seconds => seconds,
            }),
            warn_apply: duration("warning-apply-duration"),
            warn_request: or(
                duration("warning-unary-request-duration"),
                Duration::from_millis(300),
            ),
            extensive_metrics: settings.get("metrics") == "extensive",
            json_gateway: flag("enable-grpc-gateway"),
            cors: value::list(settings.get("cors")),
            hosts: value::list(settings.get("host-whitelist")),
            discovery_service: flag("enable-discovery-service"),
            console: flag("enable-console"),
            console_descriptors: Some(text("console-descriptors"))
                .filter(|file| !file.is_empty())
                .map(PathBuf::from),
            security: Security::new(settings)?,
            reuse_port: flag("socket-reuse-port"),
            unsafe_no_fsync: flag("unsafe-no-fsync"),
            force_new_cluster: flag("force-new-cluster"),
            features: Features::parse(&settings.feature_gates())?,
            storage: Storage {
                engine: match settings.get("storage-backend") {
                    "fjall" => Engine::Fjall,
                    "memory" => Engine::Memory,
                    _ => Engine::RocksDb,
                },
                memory_bytes: number("storage-memory-bytes"),
            },
            tracing: Tracing::from_settings(settings)?,
            backup: backup(settings)?,
            restore_on_start: restore_on_start(settings)?,
            audit: AuditSettings {
                output: text("audit-output"),
                max_file_megabytes: number("audit-max-file-megabytes"),
                max_files: number("audit-max-files") as usize,
                rules: settings.audit_rules.clone().unwrap_or_else(default_rules),
            },
            limits: settings.listed_clients.options(Limits {
                requests_per_second: number("limits-requests-per-second"),
                burst: number("limits-burst"),
                bytes_per_second: number("limits-bytes-per-second"),
                watches: number("limits-watches"),
            }),
            rpc_threads: number("rpc-threads") as usize,
            client_memory_bytes: number("client-memory-bytes") as usize,
            log: log(settings)?,
            warnings,
            name,
        };
        config.check(settings)?;
        Ok(config.with_warnings(settings))
    }

    fn check(&self, settings: &Settings) -> Result<(), SettingsError> {
        let invalid = |reason: String| Err(SettingsError(reason));
        let bound = [
            &self.listen_peer,
            &self.listen_client,
            &self.listen_client_http,
            &self.listen_metrics,
        ];
        for address in bound.into_iter().flatten() {
            address.check_bindable()?;
        }
        self.check_certificates()?;
        self.audit.check()?;
        for (name, list) in [
            ("listen-peer-urls", &self.listen_peer),
            ("listen-client-urls", &self.listen_client),
        ] {
            if list.is_empty() {
                return invalid(format!("--{name} must name at least one URL"));
            }
        }
        for (name, list) in [
            ("initial-advertise-peer-urls", &self.advertise_peer),
            ("advertise-client-urls", &self.advertise_client),
        ] {
            if let Some(url) = list.iter().find(|url| url.host.is_empty()) {
                return invalid(format!(
                    "--{name} {:?} must be \"host:port\" (unexpected empty host ({url}))",
                    url.to_string()
                ));
            }
        }
        if let Some(url) = self.listen_client.iter().find(|url| {
            self.listen_client_http
                .iter()
                .any(|http| http.bind_target() == url.bind_target())
        }) {
            return invalid(format!(
                "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
            ));
        }
        if settings.is_set("listen-client-urls") && !settings.is_set("advertise-client-urls") {
            return invalid(
                "--advertise-client-urls is required when --listen-client-urls is set explicitly".to_owned(),
            );
        }
        if settings.get("discovery-fallback") == "proxy" {
            return invalid(
                "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\""
                    .to_owned(),
            );
        }
        let (heartbeat, election) = (
            self.heartbeat.as_millis() as u64,
            self.election_timeout.as_millis() as u64,
        );
        if heartbeat == 0 {
            return invalid("--heartbeat-interval must be >0 (set to 0ms)".to_owned());
        }
        if election == 0 {
            return invalid("--election-timeout must be >0 (set to 0ms)".to_owned());
        }
        if self.compact_hash_check_interval.is_zero() {
            return invalid("--compact-hash-check-time must be >0 (set to 0s)".to_owned());
        }
        if heartbeat.saturating_mul(5) > election {
            return invalid(format!(
                "--election-timeout[{election}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat}ms]"
            ));
        }
        if election > ELECTION_MS_MAX {
            return invalid(format!(
                "--election-timeout[{election}ms] is too long, and should be set less than {ELECTION_MS_MAX}ms"
            ));
        }
        if self.request_bytes_max == 0 || self.txn_ops_max == 0 {
            return invalid("--max-request-bytes and --max-txn-ops must be >0".to_owned());
        }
        Ok(())
    }

    /// Checks that there is a certificate if any URL uses TLS.
    fn check_certificates(&self) -> Result<(), SettingsError> {
        let first = |addresses: &[Address]| addresses.iter().find(|url| url.scheme.is_tls()).cloned();
        if !self.security.client.has_certificate() {
            let client = first(&self.listen_client).or_else(|| first(&self.listen_client_http));
            if let Some(url) = client {
                return Err(SettingsError(format!(
                    "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
                )));
            }
            if first(&self.listen_metrics).is_some() {
                return Err(SettingsError(
                    "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
                        .to_owned(),
                ));
            }
        }
        if !self.security.peer.has_certificate()
            && let Some(url) = first(&self.listen_peer)
        {
            return Err(SettingsError(format!(
                "cannot listen on TLS for {url}: KeyFile and CertFile are not presented \
                 (--peer-cert-file, --peer-key-file)"
            )));
        }
        Ok(())
    }

    fn with_warnings(mut self, settings: &Settings) -> Config {
        if settings.is_set("max-snapshots") {
            self.warnings
                .push("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8".to_owned());
        }
        if settings.is_set("v2-deprecation") {
            self.warnings.push(
                "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, \
                 ignoring user input"
                    .to_owned(),
            );
        }
        for variable in &settings.unknown_environment {
            self.warnings
                .push(format!("unrecognized environment variable {variable}"));
        }
        for named in &settings.ignored {
            self.warnings
                .push(format!("{named} is obsolete and has no effect"));
        }
        for (name, value) in settings.iter() {
            let ignored = FLAGS
                .iter()
                .any(|flag| flag.name == name && flag.support == Support::NoEffect && flag.default != value);
            if ignored && !matches!(name, "max-snapshots" | "v2-deprecation") {
                self.warnings
                    .push(format!("flag --{name} has no effect in Quorate"));
            }
        }
        self
    }
}

fn log(settings: &Settings) -> Result<logging::Options, SettingsError> {
    let options = logging::Options::new(
        settings.get("log-level"),
        settings.get("log-format"),
        value::list(settings.get("log-outputs")),
    )?;
    match settings.get("enable-log-rotation") {
        rotated if value::boolean(rotated) == Some(true) => {
            options.rotated(settings.get("log-rotation-config-json"))
        }
        _ => Ok(options),
    }
}

/// Rejects flags of etcd that Quorate does not implement, unless they are left at their defaults.
fn reject_unsupported(settings: &Settings) -> Result<(), SettingsError> {
    for (name, value) in settings.iter() {
        let missing = FLAGS
            .iter()
            .find(|flag| flag.name == name && flag.support == Support::Missing);
        if missing.is_some_and(|flag| value != flag.default && !value.is_empty()) {
            return Err(SettingsError(format!(
                "--{name} is not available in Quorate; remove the flag to start without it"
            )));
        }
    }
    Ok(())
}

fn backup(settings: &Settings) -> Result<Option<Backup>, SettingsError> {
    let destination = settings.get("backup-destination");
    if destination.is_empty() {
        return Ok(None);
    }
    let duration = |name: &str, min: Duration| match value::duration(settings.get(name)) {
        Some(duration) if duration >= min => Ok(duration),
        _ => Err(SettingsError(format!("--{name} must be at least {min:?}"))),
    };
    let location = archive::Location::parse(destination);
    Ok(Some(Backup {
        location: location.map_err(|error| SettingsError(format!("--backup-destination {error}")))?,
        interval: duration("backup-interval", Duration::from_millis(100))?,
        snapshot_interval: duration("backup-snapshot-interval", Duration::from_secs(1))?,
        retention: duration("backup-retention", Duration::from_secs(1))?,
        key_file: Some(settings.get("backup-encryption-key-file"))
            .filter(|file| !file.is_empty())
            .map(PathBuf::from),
    }))
}

fn restore_on_start(settings: &Settings) -> Result<bool, SettingsError> {
    let is_on = value::boolean(settings.get("backup-restore-on-start")).unwrap_or_default();
    let has_service = ["discovery", "discovery-endpoints"].map(|name| !settings.get(name).is_empty());
    let missing = match is_on {
        true if settings.get("backup-destination").is_empty() => "--backup-destination",
        true if settings.get("storage-backend") == "memory" => "a --storage-backend with files",
        true if has_service.contains(&true) => {
            "--initial-cluster or --discovery-srv, not a discovery service"
        }
        _ => return Ok(is_on),
    };
    Err(SettingsError(format!(
        "--backup-restore-on-start requires {missing}"
    )))
}

fn leader_loss_timeout(text: &str, election_timeout: Duration) -> Result<Option<Duration>, SettingsError> {
    /// Elections that fail in a row are rare, so most clients notice nothing of an election.
    const ELECTIONS: u32 = 3;
    match (text, value::duration(text)) {
        ("", _) => Ok(Some(ELECTIONS * election_timeout)),
        (_, Some(timeout)) => Ok(Some(timeout).filter(|timeout| !timeout.is_zero())),
        (_, None) => Err(SettingsError(format!(
            "--leader-loss-timeout must be a duration such as 10s, or 0 to switch it off, not {text:?}"
        ))),
    }
}

fn auto_compaction(mode: &str, retention: &str) -> Result<AutoCompaction, SettingsError> {
    let unreadable = || SettingsError(format!("error parsing CompactionRetention: {retention:?}"));
    if mode == "revision" {
        let revisions: i64 = retention.parse().map_err(|_| unreadable())?;
        return Ok(if revisions > 0 {
            AutoCompaction::Revisions(revisions)
        } else {
            AutoCompaction::Off
        });
    }
    // A bare number counts hours.
    let period = match retention.parse::<u64>() {
        Ok(hours) => Duration::from_secs(hours.saturating_mul(3600)),
        Err(_) => value::duration(retention).ok_or_else(unreadable)?,
    };
    Ok(if period.is_zero() {
        AutoCompaction::Off
    } else {
        AutoCompaction::Periodic(period)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(line: &str) -> Result<Config, SettingsError> {
        let (settings, _) = Settings::from_args(line.split_whitespace().map(str::to_owned)).unwrap();
        Config::from_settings(&settings)
    }

    #[test]
    fn defaults_match_etcd() {
        let config = config("").unwrap();
        assert_eq!(config.initial_cluster, "default=http://localhost:2380");
        assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
        assert_eq!(config.quota_bytes, Some(2 << 30));
        assert_eq!(config.auto_compaction, AutoCompaction::Off);
    }

    #[test]
    fn auto_compaction_retention_is_parsed_by_mode() {
        let mode = |line| config(line).unwrap().auto_compaction;
        assert_eq!(
            mode("--auto-compaction-retention 2"),
            AutoCompaction::Periodic(Duration::from_secs(7200))
        );
        assert_eq!(
            mode("--auto-compaction-retention 5m"),
            AutoCompaction::Periodic(Duration::from_secs(300))
        );
        let revisions = mode("--auto-compaction-mode revision --auto-compaction-retention 1000");
        assert_eq!(revisions, AutoCompaction::Revisions(1000));
    }

    #[test]
    fn the_loss_of_the_leader_is_tolerated_for_some_elections() {
        let timeout = |line| config(line).unwrap().leader_loss_timeout;
        assert_eq!(timeout(""), Some(Duration::from_secs(3)));
        assert_eq!(timeout("--election-timeout 5000"), Some(Duration::from_secs(15)));
        assert_eq!(timeout("--leader-loss-timeout 1m"), Some(Duration::from_secs(60)));
        assert_eq!(timeout("--leader-loss-timeout 0"), None);
        let error = config("--leader-loss-timeout 7").unwrap_err();
        assert!(error.0.contains("must be a duration such as 10s"), "{error}");
    }

    #[test]
    fn contradictions_are_rejected_with_etcds_messages() {
        let message = |line| config(line).unwrap_err().0;
        assert_eq!(
            message("--listen-client-urls http://127.0.0.1:1"),
            "--advertise-client-urls is required when --listen-client-urls is set explicitly"
        );
        assert_eq!(
            message("--heartbeat-interval 300"),
            "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[300ms]"
        );
        assert_eq!(
            message("--election-timeout 60000"),
            "--election-timeout[60000ms] is too long, and should be set less than 50000ms"
        );
        assert!(
            message("--listen-peer-urls http://example.com:1").contains("expected IP in URL for binding")
        );
        let missing = FLAGS
            .iter()
            .find(|flag| flag.support == Support::Missing && flag.kind == crate::flag::Kind::Text);
        if let Some(flag) = missing {
            let line = format!("--{} x", flag.name);
            assert!(
                config(&line)
                    .unwrap_err()
                    .0
                    .contains("is not available in Quorate")
            );
        }
        assert_eq!(
            message("--backup-destination /b --backup-interval 0s"),
            "--backup-interval must be at least 100ms"
        );
        assert!(message("--backup-destination ftp://b").contains("unknown kind of storage"));
        assert!(message("--auto-compaction-retention x").contains("error parsing CompactionRetention"));
        assert!(message("--feature-gates NoSuch=true").contains("unrecognized feature gate: NoSuch"));
    }
}
