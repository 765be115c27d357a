//! Tells scripts the settings that result from the flags, the variables and the configuration file.

use config::Config;
use config::address::texts;
use config::command_line::{self, CommandLineError, Request};
use config::settings::Settings;
use std::fs;
use std::path::Path;
use storage_engines::Engines;

type Variables = Vec<(String, String)>;

/// Returns shell assignments of the form `setting_NAME='VALUE'`. There are none if the flags only ask for help or the version.
pub(super) fn assignments(flags: &[String], engines: Engines) -> Result<String, CommandLineError> {
    let variables = command_line::environment(std::env::vars_os())?;
    let file = config_file(flags, &variables, engines);
    let mut text = assignment("config_file", &file);
    if !can_be_read_twice(&file) {
        return Ok(text);
    }
    let Request::Run(config) = command_line::parse(flags.to_vec(), variables.clone(), engines)? else {
        return Ok(String::new());
    };
    let mut given = from_flags(flags, engines);
    let has_default_dir =
        file.is_empty() && given.add_environment(variables).is_ok() && given.get("data-dir").is_empty();
    let joins_by_itself = config.node.is_replica || config.replacement.is_some();
    let engine = config.engine;
    for (name, value) in [
        ("name", config.name),
        ("data_dir", config.data_dir.display().to_string()),
        ("has_default_dir", has_default_dir.to_string()),
        (
            "wal_dir",
            config.wal_dir.unwrap_or_default().display().to_string(),
        ),
        ("peer_urls", texts(&config.advertise_peer).join(",")),
        ("initial_cluster", config.initial_cluster),
        ("initial_cluster_token", config.initial_cluster_token),
        ("storage_backend", engine.name().to_owned()),
        ("joins_by_itself", joins_by_itself.to_string()),
    ] {
        text += &assignment(name, &value);
    }
    Ok(text)
}

fn assignment(name: &str, value: &str) -> String {
    format!("setting_{name}='{}'\n", value.replace('\'', r"'\''"))
}

/// Ignores errors, which `command_line::parse` reports.
fn from_flags(flags: &[String], engines: Engines) -> Settings {
    Settings::from_args(flags.to_vec(), engines).unwrap_or_default().0
}

fn config_file(flags: &[String], variables: &Variables, engines: Engines) -> String {
    let flag = from_flags(flags, engines).values().config_file;
    match variables.iter().find(|(name, _)| name == "ETCD_CONFIG_FILE") {
        Some((_, file)) if flag.is_empty() => file.clone(),
        _ => flag,
    }
}

/// The content of a pipe must be left to the server.
fn can_be_read_twice(config_file: &str) -> bool {
    config_file.is_empty() || Path::new(config_file).is_file()
}

/// Returns a URL of the member that runs in this container, or the default if there is none, as beside a proxy.
pub(super) fn client_url(engines: Engines) -> String {
    // Process 1 can be an init program or a shell.
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let member = processes
        .map(|entry| entry.path())
        .find_map(|dir| config_of(&dir, engines));
    let Some(url) = member.as_ref().and_then(|config| config.listen_client.first()) else {
        return "http://127.0.0.1:2379".into();
    };
    // A wildcard address cannot be connected to on every system.
    if url.is_unix() || !["", "0.0.0.0", "::"].contains(&&*url.host) {
        return url.to_string();
    }
    let scheme = if url.scheme.is_tls() { "https" } else { "http" };
    format!("{scheme}://127.0.0.1:{}", url.port)
}

/// Returns the configuration of a process if it is a member. Enters its working directory, for relative paths.
fn config_of(process: &Path, engines: Engines) -> Option<Box<Config>> {
    for link in ["exe", "ns/mnt"] {
        if process.join(link).read_link().ok()? != Path::new("/proc/self").join(link).read_link().ok()? {
            return None;
        }
    }
    let read = |name| Some(String::from_utf8_lossy(&fs::read(process.join(name)).ok()?).into_owned());
    let flags = Vec::from_iter(read("cmdline")?.split_terminator('\0').skip(1).map(str::to_owned));
    let environment = read("environ")?;
    let entries = environment.split('\0').filter_map(|entry| entry.split_once('='));
    let variables =
        command_line::environment(entries.map(|(name, value)| (name.into(), value.into()))).ok()?;
    std::env::set_current_dir(process.join("cwd")).ok()?;
    if !can_be_read_twice(&config_file(&flags, &variables, engines)) {
        return None;
    }
    match command_line::parse(flags, variables, engines).ok()? {
        Request::Run(config) => Some(config),
        Request::Print(_) => None,
    }
}
