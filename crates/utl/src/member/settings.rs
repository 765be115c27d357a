//! The settings of a member that a recovery needs, read with the server's own parser.

use crate::Result;
use crate::engine::Engine;
use ctl::Failure;
use std::path::PathBuf;
use storage_engines::Engines;

const PACKAGED_FILE: &str = "/etc/quorate/quorate.yaml";

pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) peer_urls: Vec<String>,
    /// `None` if the member uses discovery.
    pub(crate) initial_cluster: Option<String>,
    pub(crate) token: String,
    pub(crate) is_replica: bool,
    pub(crate) force_new_cluster: bool,
    pub(crate) data_dir: PathBuf,
    pub(crate) wal_dir: PathBuf,
    pub(crate) engine: Engine,
    pub(crate) backup_destination: Option<String>,
    pub(crate) backup_key_file: Option<PathBuf>,
}

/// Returns the file of the packaged service, if this machine has it.
pub(crate) fn packaged_file() -> Option<&'static str> {
    // One that only root may read counts too, so that the error says so.
    Some(PACKAGED_FILE).filter(|file| !matches!(std::fs::exists(file), Ok(false)))
}

/// Reads a configuration file, or else the `ETCD_` variables, or else the file of the packaged service.
#[cfg(target_os = "linux")]
pub(crate) fn read(file: Option<&str>, engines: Engines) -> Result<Settings> {
    use config::command_line::{self, CommandLineError, Request};
    let failed = |error| match error {
        CommandLineError::Usage(error) => Failure::error(error),
        CommandLineError::Settings(error) => Failure::error(error),
    };
    let mut variables = command_line::environment(std::env::vars_os()).map_err(failed)?;
    let names_data = |(name, value): &(String, String)| {
        ["ETCD_CONFIG_FILE", "ETCD_DATA_DIR"].contains(&&**name) && !value.is_empty()
    };
    let missing = || {
        Failure::arguments(
            "give the member's --config-file, or set ETCD_DATA_DIR and its other ETCD_ variables",
        )
    };
    // Any setting in the environment may be meant for another member than the service.
    let file = file.or_else(|| packaged_file().filter(|_| variables.is_empty()));
    let (flag, mut variables) = match file {
        Some(file) if !file.is_empty() => {
            // The others come from the operator's shell, and would not change what the file says.
            variables.retain(|(name, _)| config::sources::locates_data(name));
            (Some(format!("--config-file={file}")), variables)
        }
        None if variables.iter().any(names_data) => (None, variables),
        _ => return Err(missing()),
    };
    // A tool listens on no URL, and can't see the flags with which the member was allowed to.
    let plain = support::Unsafe::PlainListener.name();
    match variables
        .iter_mut()
        .find(|(name, _)| name == support::UnsafeAllow::VARIABLE)
    {
        Some((_, names)) => *names += &format!(",{plain}"),
        None => variables.push((support::UnsafeAllow::VARIABLE.to_owned(), plain.to_owned())),
    }
    let Request::Run(config) = command_line::parse(flag, variables, engines).map_err(failed)? else {
        return Err(missing());
    };
    let has_list = matches!(config.discovery, config::discover::Source::Flag);
    let name = config.engine.name();
    let keeps_no_data = || {
        let others = engines.alternatives_to(config.engine);
        Failure::error(format!("the {name} engine keeps no data; choose {others}"))
    };
    Ok(Settings {
        engine: Engine::named(name, engines).ok_or_else(keeps_no_data)?,
        wal_dir: config.log_dir(),
        peer_urls: config::address::texts(&config.advertise_peer),
        backup_destination: config.backup.as_ref().map(|backup| backup.location.to_string()),
        backup_key_file: config.backup.and_then(|backup| backup.key_file),
        initial_cluster: has_list.then_some(config.initial_cluster),
        token: config.initial_cluster_token,
        is_replica: config.node.is_replica,
        force_new_cluster: config.force_new_cluster,
        data_dir: config.data_dir,
        name: config.name,
    })
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn read(_file: Option<&str>, _engines: Engines) -> Result<Settings> {
    Err(Failure::error(
        "members run only on Linux; run this command on the member's machine",
    ))
}
