//! Tests that config/node.yaml is complete and correct, and that every setting in it takes effect.

use crate::config::Config;
use crate::flag::{self, FLAGS, Flag, Kind, Support};
use crate::sections::audit_settings::default_rules;
use crate::sections::limit_settings::ListedClients;
use crate::settings::Settings;
use crate::value;
use serde_yaml::{Mapping, Value};
use std::path::PathBuf;

fn config_dir() -> PathBuf {
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../config").into()
}

/// Flags that a configuration file can set, and that do something.
fn settable() -> impl Iterator<Item = &'static Flag> {
    FLAGS
        .iter()
        .filter(|flag| flag.support == Support::Full && !flag.key.is_empty())
}

#[test]
fn every_file_in_config_loads() {
    let entries = std::fs::read_dir(config_dir()).unwrap();
    let files: Vec<PathBuf> = entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "yaml"))
        .collect();
    for file in &files {
        let settings = Settings::from_yaml(&std::fs::read_to_string(file).unwrap());
        let config = settings.and_then(|settings| Config::from_settings(&settings));
        let config = config.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        assert_eq!(config.warnings, Vec::<String>::new(), "{}", file.display());
    }
    assert!(files.len() >= 4);
}

#[test]
fn the_reference_has_every_setting_with_its_default() {
    let text = std::fs::read_to_string(config_dir().join("node.yaml")).unwrap();
    for (name, value) in Settings::from_yaml(&text).unwrap().iter() {
        let default = flag::find(name).unwrap().default;
        let same = value == default || value::duration(value) == value::duration(default);
        assert!(
            same || name == "data-dir",
            "{name}: {value} in node.yaml, {default} by default"
        );
    }
    let settings = Settings::from_yaml(&text).unwrap();
    assert_eq!(settings.audit_rules, Some(default_rules()));
    assert_eq!(settings.listed_clients, ListedClients::default());
    let document: Value = serde_yaml::from_str(&text).unwrap();
    for flag in settable() {
        let value = flag
            .key
            .split('.')
            .try_fold(&document, |value, level| value.get(level));
        assert!(value.is_some(), "node.yaml does not have {}", flag.key);
    }
}

/// A key that is accepted without effect is worse than an unknown one: with `discovery` ignored, each machine started a
/// cluster of its own.
#[test]
fn every_setting_in_a_file_changes_the_configuration() {
    for flag in settable() {
        let (value, needed) = example(flag);
        let without = configuration(needed);
        let with = configuration(&[needed, &[(flag.name, &value)]].concat());
        assert_ne!(with, without, "{}: {value} has no effect", flag.key);
    }
}

/// Returns the configuration that results from a file with these flags.
fn configuration(flags: &[(&str, &str)]) -> String {
    let mut document = Mapping::new();
    for (name, value) in flags {
        let mut levels: Vec<&str> = flag::find(name).unwrap().key.split('.').collect();
        let last = levels.pop().unwrap();
        let mut group = &mut document;
        for level in levels {
            let inner = group.entry(level.into()).or_insert_with(|| Mapping::new().into());
            group = inner.as_mapping_mut().unwrap();
        }
        group.insert(last.into(), (*value).into());
    }
    let text = serde_yaml::to_string(&document).unwrap();
    let mut config = Config::from_settings(&Settings::from_yaml(&text).unwrap())
        .unwrap_or_else(|error| panic!("{flags:?}: {error}"));
    config.warnings.clear();
    format!("{config:?}")
}

/// Returns a non-default value, and the other settings that it requires.
fn example(flag: &Flag) -> (String, &'static [(&'static str, &'static str)]) {
    let registry: &[_] = &[("discovery-token", "t"), ("discovery-endpoints", "http://a:1")];
    let (value, needed): (&str, &[_]) = match flag.name {
        "listen-client-urls" => ("http://127.0.0.1:7", &[("advertise-client-urls", "http://a:1")]),
        "initial-cluster" => ("default=http://a:7", &[]),
        "election-timeout" => ("7000", &[]),
        // Its default depends on the machine, and can be 7.
        "max-password-checks" => ("77", &[]),
        "compact-hash-check-time" => ("", &[("feature-gates", "CompactHashCheck=true")]),
        "unsafe-allow" => ("keep-revision", &[]),
        "discovery-srv-name" => ("x", &[("discovery-srv", "example.com")]),
        "discovery-user" => ("a:b", registry),
        "discovery-password" => (
            "x",
            &[
                ("discovery-token", "t"),
                ("discovery-endpoints", "http://a:1"),
                ("discovery-user", "a:b"),
            ],
        ),
        "discovery-cert" | "discovery-key" => (
            "x",
            &[
                ("discovery-token", "t"),
                ("discovery-endpoints", "http://a:1"),
                ("discovery-cert", "c"),
                ("discovery-key", "k"),
            ],
        ),
        "discovery-endpoints" => ("http://a:7", registry),
        name if name.starts_with("distributed-tracing-") => ("7", &[("enable-distributed-tracing", "true")]),
        "cert-file" | "key-file" => ("x", &[("cert-file", "c"), ("key-file", "k")]),
        "client-cert-file" | "client-key-file" => {
            ("x", &[("client-cert-file", "c"), ("client-key-file", "k")])
        }
        "peer-cert-file" | "peer-key-file" => ("x", &[("peer-cert-file", "c"), ("peer-key-file", "k")]),
        "peer-client-cert-file" | "peer-client-key-file" => (
            "x",
            &[("peer-client-cert-file", "c"), ("peer-client-key-file", "k")],
        ),
        "tls-min-version" => ("TLS1.3", &[]),
        "tls-max-version" => ("TLS1.2", &[]),
        "cipher-suites" => ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", &[]),
        "auto-compaction-retention" => ("7", &[]),
        "auto-compaction-mode" => ("revision", &[("auto-compaction-retention", "7")]),
        "replace-after" => ("", &[("target-voters", "3")]),
        "leader-loss-timeout" => ("7s", &[]),
        "unsafe-unused-member-id" => ("7f", &[]),
        "log-outputs" => ("stdout", &[]),
        "enable-log-rotation" => ("true", &[("log-outputs", "file")]),
        "log-rotation-config-json" => (
            r#"{"maxsize": 7}"#,
            &[("log-outputs", "file"), ("enable-log-rotation", "true")],
        ),
        "feature-gates" => ("CompactHashCheck=true", &[]),
        "quota-prefixes" | "quota-users" => ("x=7", &[]),
        name if name.starts_with("backup-") => ("", &[("backup-destination", "/backup")]),
        name if name.ends_with("-urls") => ("http://127.0.0.1:7", &[]),
        "discovery" | "discovery-srv" => ("x", &[]),
        name if name.starts_with("discovery-") => ("", registry),
        _ => ("", &[]),
    };
    let value = match flag.kind {
        _ if !value.is_empty() => value.to_owned(),
        Kind::Bool => (flag.default == "false").to_string(),
        Kind::Duration => "77m".to_owned(),
        Kind::Unsigned | Kind::Signed => "7".to_owned(),
        Kind::Word(words) => words[usize::from(words[0] == flag.default)].to_owned(),
        Kind::Text | Kind::List => "x".to_owned(),
    };
    (value, needed)
}
