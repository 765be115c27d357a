//! The configuration: settings parsed into typed fields, and checked.

mod checks;
mod derived;
mod owners;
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
use std::path::PathBuf;
use std::time::Duration;
use storage_engines::{Engine, Engines};
use support::member_dir;

/// The configuration of a member. The settings of the node and the gateway are in their own options.
#[derive(Clone, Debug)]
pub struct Config {
    /// Options of the node, which contain those of Raft, the log, the store and the watch hub.
    pub node: node::Options,
    /// Options of the gateway, without its resources.
    pub gateway: gateway::Options,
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
    /// Whether the settings name a quota. Otherwise a replica takes that of its voters.
    pub has_own_quota: bool,
    /// Automatic member replacement, if it is on.
    pub replacement: Option<state_machine::membership::ReplacementPolicy>,
    /// Replace corrupt files with the data of another member.
    pub auto_repair: bool,
    /// Token type: `simple` or `jwt,…`.
    pub auth_token: String,
    /// Lifetime of an unused simple token.
    pub auth_token_ttl: Duration,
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
    /// Remove all other members and continue alone.
    pub force_new_cluster: bool,
    /// Feature gates.
    pub features: Features,
    /// Distributed tracing, if it is enabled.
    pub tracing: Option<Tracing>,
    /// The selected storage engine.
    pub engine: Engine,
    /// The engines of the program.
    pub engines: Engines,
    /// Limit in bytes of the engine's caches and unflushed writes together. 0 derives it from the memory of the process.
    pub storage_memory_bytes: u64,
    /// Continuous backup, if there is a destination.
    pub backup: Option<Backup>,
    /// Members that all start empty found the cluster from the backup.
    pub restore_on_start: bool,
    /// Audit log.
    pub audit: AuditSettings,
    /// Memory for clients' requests and responses; 0 for a quarter of what the process may use.
    pub client_memory_bytes: usize,
    /// Logging.
    pub log: telemetry::logging::Options,
    /// Warnings count as errors.
    pub strict: bool,
    /// Warnings to log once logging is configured.
    pub warnings: Vec<String>,
    /// Warnings about settings that a release has accepted silently. They do not stop a strict member.
    pub notices: Vec<String>,
}

/// Continuous backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Backup {
    /// Directory or cloud storage.
    pub location: backup::Location,
    /// Time between two uploads of the log.
    pub interval: Duration,
    /// Time between two base snapshots.
    pub snapshot_interval: Duration,
    /// Every point of this time can be restored.
    pub retention: Duration,
    /// File with the encryption key.
    pub key_file: Option<PathBuf>,
}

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
        let mut warnings = warnings::collect(settings, &values);
        let features = Features::parse(&settings.feature_gates())?;
        let (security, unsafe_allow) = (Security::new(&values)?, unsafe_allow(&values)?);

        let config = Config {
            node: owners::node_options(&values, &features, &unsafe_allow, &mut warnings)?,
            gateway: owners::gateway_options(settings, &values, &features, &security)?,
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
            has_own_quota: values.quota_backend_bytes != 0,
            replacement: crate::sections::replacement::policy(&values)?,
            auto_repair: values.auto_repair,
            auth_token: values.auth_token.clone(),
            auth_token_ttl: Duration::from_secs(or(values.auth_token_ttl, 300)),
            console_descriptors: value::path(&values.console_descriptors),
            security,
            reuse_port: values.socket_reuse_port,
            unused_member_id: derived::unused_member_id(&values.unsafe_unused_member_id)?,
            unsafe_allow,
            force_new_cluster: values.force_new_cluster,
            features,
            engine: derived::engine(&values, settings.engines)?,
            engines: settings.engines,
            storage_memory_bytes: values.storage_memory_bytes,
            tracing: Tracing::from_settings(settings)?,
            backup: derived::backup(&values)?,
            restore_on_start: derived::restore_on_start(&values, settings.engines)?,
            audit: audit(settings, &values),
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

pub(crate) fn unsafe_allow(values: &Values) -> Result<support::UnsafeAllow, SettingsError> {
    let names = values.unsafe_allow.join(",").parse();
    names.map_err(|reason| SettingsError(format!("--unsafe-allow: {reason}")))
}

fn audit(settings: &Settings, values: &Values) -> AuditSettings {
    AuditSettings {
        output: values.audit_output.clone(),
        max_file_megabytes: values.audit_max_file_megabytes,
        max_files: values.audit_max_files as usize,
        rules: settings.audit_rules.clone().unwrap_or_else(default_rules),
    }
}
