//! Configuration files: YAML or JSON whose keys are the flags' names, some of them in groups.

use crate::flag::{self, FLAGS, Flag, IGNORED_KEYS, Kind};
use crate::settings::{Settings, SettingsError};
use crate::{suggest, value};
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// Reads a file's text.
pub fn parse(text: &str) -> Result<Settings, SettingsError> {
    // Parses twice, to distinguish syntax errors from invalid settings.
    serde_yaml::from_str::<serde_yaml::Value>(text)
        .map_err(|error| SettingsError(format!("not valid YAML: {error}")))?;
    let mut settings = Settings::default();
    let group = Group {
        path: String::new(),
        settings: &mut settings,
    };
    match group.deserialize(serde_yaml::Deserializer::from_str(text)) {
        Ok(()) => Ok(settings),
        Err(error) => Err(SettingsError(with_line(&error))),
    }
}

/// Moves the line number to the front, where it is expected.
fn with_line(error: &serde_yaml::Error) -> String {
    let text = error.to_string();
    let Some(place) = error.location() else {
        return text;
    };
    let end = format!(" at line {} column {}", place.line(), place.column());
    format!(
        "line {}: {}",
        place.line(),
        text.strip_suffix(&end).unwrap_or(&text)
    )
}

/// A mapping: the file itself, or a group in it.
struct Group<'a> {
    /// Keys that lead to it, separated by dots.
    path: String,
    settings: &'a mut Settings,
}

impl<'de> DeserializeSeed<'de> for Group<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Group<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a mapping of keys to values")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key_seed(KeyIn(&self.path))? {
            match key {
                Key::Group(path) => map.next_value_seed(Group {
                    path,
                    settings: self.settings,
                })?,
                Key::Flag(flag) => {
                    let text = map.next_value_seed(ValueOf(flag))?;
                    if !text.is_empty() {
                        self.settings.insert(flag, text);
                    }
                }
                Key::Structured(key) => {
                    let clients = &mut self.settings.listed_clients;
                    match key {
                        StructuredKey::AuditRules => self.settings.audit_rules = map.next_value()?,
                        StructuredKey::Users => clients.users = or_empty(&mut map)?,
                        StructuredKey::Certificates => clients.certificates = or_empty(&mut map)?,
                        StructuredKey::Addresses => clients.addresses = or_empty(&mut map)?,
                    }
                }
                Key::Ignored(key) => {
                    map.next_value::<IgnoredAny>()?;
                    self.settings.ignored.push(format!("key {key:?}"));
                }
            }
        }
        Ok(())
    }
}

enum Key {
    Group(String),
    Flag(&'static Flag),
    Structured(StructuredKey),
    Ignored(String),
}

/// A key whose value is not a plain one. No flag can set it.
#[derive(Clone, Copy)]
enum StructuredKey {
    AuditRules,
    Users,
    Certificates,
    Addresses,
}

const STRUCTURED_KEYS: &[(&str, StructuredKey)] = &[
    ("audit.rules", StructuredKey::AuditRules),
    ("limits.users", StructuredKey::Users),
    ("limits.certificates", StructuredKey::Certificates),
    ("limits.addresses", StructuredKey::Addresses),
];

/// Reads a map. No value means an empty one.
fn or_empty<'de, A: MapAccess<'de>, T: Deserialize<'de> + Default>(map: &mut A) -> Result<T, A::Error> {
    Ok(map.next_value::<Option<T>>()?.unwrap_or_default())
}

/// Reads a key of the group with this path.
struct KeyIn<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for KeyIn<'_> {
    type Value = Key;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Key, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for KeyIn<'_> {
    type Value = Key;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<Key, E> {
        let path = match self.0 {
            "" => key.to_owned(),
            group => format!("{group}.{key}"),
        };
        if let Some(flag) = flag::find_key(&path) {
            return Ok(Key::Flag(flag));
        }
        if let Some((_, key)) = STRUCTURED_KEYS.iter().find(|(key, _)| *key == path) {
            return Ok(Key::Structured(*key));
        }
        if IGNORED_KEYS.contains(&path.as_str()) {
            return Ok(Key::Ignored(path));
        }
        let inside = format!("{path}.");
        if FLAGS.iter().any(|flag| flag.key.starts_with(&inside)) {
            return Ok(Key::Group(path));
        }
        let hint = near(self.0, &path).map(|near| format!("; did you mean {near:?}?"));
        Err(E::custom(format!(
            "unknown key {key:?}{}",
            hint.unwrap_or_default()
        )))
    }
}

/// Returns the most similar key, relative to the group if it belongs to the same one.
fn near(group: &str, path: &str) -> Option<&'static str> {
    let keys = FLAGS.iter().map(|flag| flag.key).filter(|key| !key.is_empty());
    let keys = keys.chain(STRUCTURED_KEYS.iter().map(|(key, _)| *key));
    // `cert-file`, which is a flag's name, is `client-transport-security.cert-file` in a file.
    let named = flag::find(path)
        .map(|flag| flag.key)
        .filter(|key| !key.is_empty());
    let key = named.or_else(|| suggest::closest(path, keys))?;
    let inside = key.strip_prefix(group).and_then(|rest| rest.strip_prefix('.'));
    Some(inside.unwrap_or(key))
}

/// Reads a value in the form of the command line, lists separated by commas. Empty for null.
struct ValueOf(&'static Flag);

impl<'de> DeserializeSeed<'de> for ValueOf {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl ValueOf {
    fn check<E: Error>(self, text: String) -> Result<String, E> {
        // An empty text stands for the default.
        if !text.is_empty()
            && let Err(reason) = value::check(self.0, &text)
        {
            return Err(E::custom(format!("invalid value {text:?}: {reason}")));
        }
        Ok(text)
    }

    fn number<E: Error>(self, number: impl fmt::Display) -> Result<String, E> {
        // etcd's files give durations as nanoseconds.
        let unit = if self.0.kind == Kind::Duration { "ns" } else { "" };
        self.check(format!("{number}{unit}"))
    }
}

impl<'de> Visitor<'de> for ValueOf {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a plain value or a list of them")
    }

    fn visit_unit<E>(self) -> Result<String, E> {
        Ok(String::new())
    }

    fn visit_none<E>(self) -> Result<String, E> {
        Ok(String::new())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<String, E> {
        self.check(value.to_string())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<String, E> {
        self.number(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<String, E> {
        self.number(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<String, E> {
        self.number(value)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<String, E> {
        self.check(value.to_owned())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<String, A::Error> {
        let mut parts = Vec::new();
        while let Some(part) = values.next_element_seed(ValueOf(self.0))? {
            parts.push(part);
        }
        Ok(parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_can_be_grouped_and_values_can_be_lists() {
        let yaml = "name: n\nlisten-client-urls: [http://a:1, http://b:2]\nstorage:\n  backend: memory\n\
                    heartbeat-interval: 50\nwarning-apply-duration: 5000000\nsocket-options: {reuse-port: true}\n";
        let settings = parse(yaml).unwrap();
        assert_eq!(settings.get("listen-client-urls"), "http://a:1,http://b:2");
        assert_eq!(settings.get("storage-backend"), "memory");
        assert_eq!(settings.get("warning-apply-duration"), "5000000ns");
        assert_eq!(settings.get("socket-reuse-port"), "true");
        assert_eq!(parse("").unwrap(), Settings::default());
        assert_eq!(parse("storage:\nname:\n").unwrap(), Settings::default());
    }

    #[test]
    fn obsolete_keys_of_etcds_sample_file_are_accepted() {
        let yaml = "discovery:\ndiscovery-fallback: 'proxy'\nproxy: 'off'\nproxy-read-timeout: 0\nname: n\n";
        let settings = parse(yaml).unwrap();
        assert_eq!(settings.get("name"), "n");
        assert_eq!(settings.get("discovery-fallback"), "exit", "a flag only");
        let ignored = ["discovery-fallback", "proxy", "proxy-read-timeout"];
        assert_eq!(settings.ignored, ignored.map(|key| format!("key {key:?}")));
    }

    #[test]
    fn errors_contain_the_line_and_the_most_similar_key() {
        let message = |yaml| parse(yaml).unwrap_err().0;
        assert_eq!(
            message("nmae: x"),
            r#"line 1: unknown key "nmae"; did you mean "name"?"#
        );
        assert_eq!(
            message("name: x\n\nstorage:\n  backed: x"),
            r#"line 4: storage: unknown key "backed"; did you mean "backend"?"#
        );
        assert_eq!(
            message("name: x\ncert-file: x"),
            r#"line 2: unknown key "cert-file"; did you mean "client-transport-security.cert-file"?"#
        );
        assert_eq!(
            message("name: x\nstorage: {backend: bdb}"),
            r#"line 2: storage.backend: invalid value "bdb": must be one of rocksdb, fjall, memory"#
        );
        assert_eq!(
            message("name: x\nmax-learners: many"),
            r#"line 2: max-learners: invalid value "many": must be a whole number"#
        );
        assert!(message("name: {a: b}").contains("expected a plain value"));
        assert!(message("- a").contains("expected a mapping"));
        assert!(message("name: x\na: [").contains("not valid YAML"));
        assert!(message("name: x\nname: y").contains("duplicate"));
    }
}
