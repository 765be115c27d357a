//! A member's configuration file and a client's environment. An update changes single lines, so the operator's own
//! settings and comments survive it.

use super::folder::RECORDS;
use super::names::Machine;
use super::revocations::LIST;
use crate::Result;
use crate::member::quote;
use ctl::Failure;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::path::Path;

pub(super) const CONFIG: &str = "quorate.yaml";
pub(super) const ENVIRONMENT: &str = "env";
pub(super) const PEER_URL: &str = "initial-advertise-peer-urls";
const QUOTA_COMMENT: &str = "# Writes fail when the store reaches this size.";
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
const METRICS_PORT: u16 = 2381;

/// The peer URL of each member, by name.
pub(super) type Peers = BTreeMap<String, String>;

pub(super) fn peers(machines: &[Machine]) -> Peers {
    let entry = |machine: &Machine| (machine.name.clone(), url("https", machine.address(), PEER_PORT));
    machines.iter().map(entry).collect()
}

pub(super) fn endpoints(peers: &Peers) -> String {
    Vec::from_iter(peers.values().map(|peer| url("https", host(peer), CLIENT_PORT))).join(",")
}

/// Returns the host of a URL.
pub(super) fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = rest.rsplit_once(':').map_or(rest, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

fn url(scheme: &str, host: &str, port: u16) -> String {
    if host.parse::<Ipv6Addr>().is_ok() {
        return format!("{scheme}://[{host}]:{port}");
    }
    format!("{scheme}://{host}:{port}")
}

fn initial_cluster(peers: &Peers) -> (&'static str, String) {
    let entries = peers.iter().map(|(name, url)| format!("{name}={url}"));
    ("initial-cluster", Vec::from_iter(entries).join(","))
}

/// Returns the settings that differ between members.
fn own_settings(machine: &Machine) -> Vec<(&'static str, String)> {
    let address = machine.address();
    // As in etcd, a member cannot listen on a hostname.
    let local = address.parse::<IpAddr>().map_or("0.0.0.0", |_| address);
    vec![
        // Quoted, because YAML would read names such as 007 and true as other types.
        ("name", format!("\"{}\"", machine.name)),
        ("listen-client-urls", url("https", local, CLIENT_PORT)),
        ("advertise-client-urls", url("https", address, CLIENT_PORT)),
        ("listen-peer-urls", url("https", local, PEER_PORT)),
        (PEER_URL, url("https", address, PEER_PORT)),
        ("listen-metrics-urls", url("http", local, METRICS_PORT)),
    ]
}

/// Returns the configuration of one of the first members.
pub(super) fn config(machine: &Machine, peers: &Peers, token: &str) -> String {
    let mut settings = own_settings(machine);
    settings.extend([
        initial_cluster(peers),
        ("initial-cluster-token", token.to_owned()),
    ]);
    with_settings(include_str!("quorate.yaml"), &settings)
}

/// Returns the configuration of a member that joins later. Its other settings are those of `model`.
pub(super) fn joining(model: &str, machine: &Machine) -> Result<String> {
    let mut settings = own_settings(machine);
    settings.push(("initial-cluster-state", "existing".to_owned()));
    checked(model, &settings)
}

pub(super) fn is_replica(config: &str) -> bool {
    let all: serde_yaml::Value = serde_yaml::from_str(config).unwrap_or_default();
    all.get("replica").and_then(serde_yaml::Value::as_bool) == Some(true)
}

/// Turns a configuration into that of a replica. Without a quota of its own, it follows that of the voters.
pub(super) fn as_replica(config: &str) -> Result<String> {
    let is_kept = |line: &&str| {
        !["replica:", "quota-backend-bytes:", QUOTA_COMMENT]
            .iter()
            .any(|key| line.starts_with(key))
    };
    let mut changed = String::from_iter(config.lines().filter(is_kept).map(|line| format!("{line}\n")));
    changed += "replica: true\n";
    if !is_replica(&changed) {
        return Err(Failure::error(format!(
            "cannot add `replica: true`: each member's {CONFIG} must have its settings on separate lines"
        )));
    }
    Ok(changed)
}

pub(super) fn with_peers(config: &str, peers: &Peers) -> Result<String> {
    checked(config, &[initial_cluster(peers)])
}

/// Makes both ports use the setup's revocation list, which version 0.5 did not have. The error ends a sentence about the file.
pub(super) fn with_revocations(config: &str) -> Result<String, String> {
    let mut changed = config.to_owned();
    for section in ["client-transport-security", "peer-transport-security"] {
        let list = |config: &str| {
            let all: serde_yaml::Value = serde_yaml::from_str(config).ok()?;
            Some(all.get(section)?.get("crl-file")?.as_str()?.to_owned())
        };
        match list(&changed) {
            Some(path) if Path::new(&path).ends_with(LIST) => continue,
            Some(path) => {
                return Err(format!(
                    "has a crl-file of your own, {path:?}. To switch to the setup's list and keep your entries, copy yours \
                     to {RECORDS}/own.crl in the setup, and remove the setting here and on the machine"
                ));
            }
            None => {}
        }
        let setting = format!("crl-file: /etc/quorate/{LIST}");
        let mut lines = Vec::from_iter(changed.lines().map(str::to_owned));
        if let Some(header) = lines.iter().position(|line| line.starts_with(section)) {
            let is_key = |line: &&String| !line.trim().is_empty() && !line.trim().starts_with('#');
            let first = lines[header + 1..]
                .iter()
                .find(is_key)
                .cloned()
                .unwrap_or_default();
            let indent = &first[..first.len() - first.trim_start().len()];
            lines.insert(header + 1, format!("{indent}{setting}"));
        }
        changed = lines.join("\n") + "\n";
        if list(&changed).is_none() {
            return Err(format!("needs `{setting}` under {section}; add it by hand"));
        }
    }
    Ok(changed)
}

/// Returns whether a member is configured to join an existing cluster.
pub(super) fn joins(config: &str) -> bool {
    setting(config, "initial-cluster-state").is_ok_and(|state| state.as_deref() == Some("existing"))
}

/// Returns the value of a setting at the top level.
pub(super) fn setting(config: &str, key: &str) -> Result<Option<String>, String> {
    let all: serde_yaml::Mapping = serde_yaml::from_str(config).map_err(|error| error.to_string())?;
    Ok(all
        .get(key)
        .and_then(serde_yaml::Value::as_str)
        .map(str::to_owned))
}

/// Like [`with_settings`], for a file that the operator may have given another layout.
fn checked(config: &str, settings: &[(&str, String)]) -> Result<String> {
    let changed = with_settings(config, settings);
    for (key, value) in settings {
        let found = setting(&changed, key).ok().flatten();
        // Members need no metrics port.
        let is_left_out = *key == "listen-metrics-urls" && setting(config, key) == Ok(None);
        if !is_left_out && found.as_deref() != Some(value.trim_matches('"')) {
            return Err(Failure::error(format!(
                "cannot update {key}: each member's {CONFIG} must have this setting on a single line"
            )));
        }
    }
    Ok(changed)
}

fn with_settings(config: &str, settings: &[(&str, String)]) -> String {
    let line = |line: &str| {
        let key = line.split_once(':').map(|(key, _)| key.trim_end());
        match settings.iter().find(|(name, _)| Some(*name) == key) {
            Some((key, value)) => format!("{key}: {value}\n"),
            None => format!("{line}\n"),
        }
    };
    config.lines().map(line).collect()
}

/// Returns a client's environment. It finds its folder, so that it also works on the application's machine.
pub(super) fn environment(name: &str, folder: &Path, endpoints: &str) -> String {
    let folder = quote(&folder.to_string_lossy());
    let text = format!(
        r#"# Makes quoratectl and etcdctl connect as {name}. Load it into your shell with: . ./{ENVIRONMENT}
export ETCDCTL_ENDPOINTS=
quorate_folder=$(cd -- "$(dirname -- "${{BASH_SOURCE:-$0}}")" >/dev/null && pwd)
[ -f "$quorate_folder/{name}.key" ] || quorate_folder={folder}
export ETCDCTL_CACERT="$quorate_folder/ca.pem"
export ETCDCTL_CERT="$quorate_folder/{name}.pem"
export ETCDCTL_KEY="$quorate_folder/{name}.key"
unset quorate_folder
"#
    );
    with_endpoints(&text, endpoints)
}

pub(super) fn with_endpoints(environment: &str, endpoints: &str) -> String {
    const EXPORT: &str = "export ETCDCTL_ENDPOINTS=";
    let line = |line: &str| {
        if line.starts_with(EXPORT) {
            return format!("{EXPORT}{}\n", quote(endpoints));
        }
        format!("{line}\n")
    };
    environment.lines().map(line).collect()
}
