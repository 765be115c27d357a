//! Configuration files: YAML or JSON whose keys are the flags' names, some of them in groups.
//!
//! etcd converts the YAML to JSON, and reads that with Go's `encoding/json`. So the case of a key does not matter, null
//! leaves the default, and a number may be written as a fraction.

#[cfg(test)]
mod tests;
mod unknown;
mod yaml;

use crate::flag::{self, FLAGS, Flag, Kind, obsolete};
use crate::settings::{Settings, SettingsError};
use crate::value;
use storage_engines::Engines;
use yaml::{Entry, Node};

pub(crate) use yaml::decode;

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

/// Further keys, and the flags that they set. The names of Go's fields are the only way to give etcd a CRL in a file.
const ALIASES: &[(&str, &str)] = &[
    ("clienttlsinfo.crlfile", "client-crl-file"),
    (
        "experimental-snapshot-catch-up-entries",
        "snapshot-catchup-entries",
    ),
    ("peertlsinfo.crlfile", "peer-crl-file"),
];

/// Reads a file's text.
pub(crate) fn parse(text: &str, engines: Engines) -> Result<Settings, SettingsError> {
    let text = text.trim_start_matches('\u{feff}');
    match (read(text, engines), document::find_slip(text)) {
        (Err(SettingsError(error)), Some(slip)) => Err(SettingsError(format!("{error}; {slip}"))),
        // etcd starts with such a file, and an unknown key that would do harm is an error already.
        (Ok(mut settings), Some(slip)) => {
            settings.warnings.push(slip.to_string());
            Ok(settings)
        }
        (result, None) => result,
    }
}

fn read(text: &str, engines: Engines) -> Result<Settings, SettingsError> {
    let mut documents = yaml::documents(text).into_iter();
    let first = documents.next().unwrap_or(Ok(Node::Null));
    let first = first.map_err(|error| SettingsError(format!("not valid YAML: {error}")))?;
    let mut reader = Reader::default();
    reader.settings.engines = engines;
    match &first {
        Node::Null => {}
        Node::Map(entries) => reader.read_group("", entries).map_err(SettingsError)?,
        _ => {
            let error = "expected a mapping, with lines such as `name: m1`".to_owned();
            return Err(SettingsError(error));
        }
    }
    let Reader {
        mut settings,
        mut unknown,
    } = reader;
    unknown.sort_by_key(|(_, entry)| entry.line);
    for (group, entry) in unknown {
        if let Some(message) = unknown::describe(&group, entry) {
            unknown::record(&group, entry, &message, &mut settings).map_err(SettingsError)?;
            settings.warnings.push(format!("{message} (it is ignored)"));
        }
    }
    for document in documents.filter(|document| *document != Ok(Node::Null)) {
        let message = "only the first YAML document counts, and the text after `---` is ignored";
        if let Ok(Node::Map(entries)) = &document {
            for entry in entries {
                let message = entry.message(format!("{message}, but it has the key {:?}", entry.key));
                unknown::record("", entry, &message, &mut settings).map_err(SettingsError)?;
            }
        }
        settings.warnings.push(message.to_owned());
    }
    settings.allow_default_advertise_url();
    Ok(settings)
}

#[derive(Default)]
struct Reader<'a> {
    settings: Settings,
    /// With the paths of their groups.
    unknown: Vec<(String, &'a Entry)>,
}

impl<'a> Reader<'a> {
    fn read_group(&mut self, group: &str, entries: &'a [Entry]) -> Result<(), String> {
        // Of two spellings of one key, etcd takes the later one in the order of bytes. A current name overrides an old one.
        let mut entries: Vec<&Entry> = entries.iter().collect();
        entries.sort_by_key(|entry| (!entry.key.starts_with("experimental-"), &entry.key));
        for entry in entries {
            let path = join(group, &entry.key.to_lowercase());
            let invalid = |reason: String| entry.message(format!("{path}: {reason}"));
            let mut is_repeated = !entry.replaced.is_empty();
            for value in &entry.replaced {
                let values = unknown::replaced_values(&path, value, entry);
                self.settings.ignored_values.extend(values);
            }
            if let Some(flag) = flag_of(&path) {
                is_repeated |= self.settings.is_set(flag.name);
                self.read_flag(flag, &entry.value).map_err(invalid)?;
            } else if let Some((_, key)) = STRUCTURED_KEYS.iter().find(|(key, _)| *key == path) {
                self.read_structured(*key, &entry.value).map_err(invalid)?;
            } else if let Some(named) = obsolete::describe_key(&path) {
                let values = unknown::obsolete_value(&path, entry, &named);
                self.settings.ignored_values.extend(values);
                self.settings.ignored.push(named);
            } else if is_group(&path) {
                match &entry.value {
                    Node::Null => {}
                    Node::Map(entries) => self.read_group(&path, entries)?,
                    _ => return Err(invalid("expected a mapping of keys to values".into())),
                }
            } else {
                self.unknown.push((group.to_owned(), entry));
            }
            if is_repeated {
                let warning = format!("{path} is given twice; only this value counts");
                self.settings.warnings.push(entry.message(warning));
            }
        }
        Ok(())
    }

    fn read_flag(&mut self, flag: &'static Flag, node: &Node) -> Result<(), String> {
        match node {
            Node::Null => return Ok(()),
            // etcd checks this value only on the command line.
            _ if flag.name == "v2-deprecation" => {
                self.settings.insert(flag, flag.default.to_owned());
                return Ok(());
            }
            Node::List(items) => {
                let items = items.iter().map(|item| text_of(flag, item));
                self.settings
                    .lists
                    .insert(flag.name, items.collect::<Result<_, _>>()?);
            }
            _ => {}
        }
        let text = text_of(flag, node)?;
        let notice = notice(flag, node, &text);
        self.settings
            .notices
            .extend(notice.map(|notice| format!("{}: {notice}", flag.key)));
        // The IDs of a new cluster depend on its token, and must be those that etcd derives.
        if text.is_empty() && flag.name != "initial-cluster-token" {
            return Ok(());
        }
        if let Node::Scalar { is_quoted: false, .. } = node
            && let Some(number) = yaml::typed_text(&text).filter(|number| *number != text)
        {
            self.settings.as_numbers.insert(flag.name, number);
        }
        let result = self.settings.set(flag, &text);
        result.map_err(|reason| format!("invalid value {text:?}: {reason}"))
    }

    fn read_structured(&mut self, key: StructuredKey, node: &Node) -> Result<(), String> {
        let clients = &mut self.settings.listed_clients;
        match key {
            StructuredKey::AuditRules => self.settings.audit_rules = yaml::deserialize(node)?,
            StructuredKey::Users => clients.users = yaml::deserialize(node)?,
            StructuredKey::Certificates => clients.certificates = yaml::deserialize(node)?,
            StructuredKey::Addresses => clients.addresses = yaml::deserialize(node)?,
        }
        Ok(())
    }
}

/// Explains a value whose meaning may come as a surprise.
fn notice(flag: &Flag, node: &Node, text: &str) -> Option<&'static str> {
    match (flag.name, node) {
        ("auth-token", _) if text.is_empty() => {
            Some("the value is empty; using simple, although etcd would issue no tokens")
        }
        ("initial-cluster-token", _) if text.is_empty() => {
            Some("the value is empty; as in etcd, a new cluster gets other IDs than with the default")
        }
        ("client-cert-allowed-cn" | "peer-cert-allowed-cn", Node::List(items))
            if text.matches(',').count() >= items.len().max(1) =>
        {
            Some("an item has a comma; as in etcd, it is one name")
        }
        _ => None,
    }
}

fn join(group: &str, key: &str) -> String {
    match group {
        "" => key.to_owned(),
        group => format!("{group}.{key}"),
    }
}

fn flag_of(path: &str) -> Option<&'static Flag> {
    match ALIASES.iter().find(|(key, _)| *key == path) {
        Some((_, name)) => flag::find(name),
        None => flag::find_key(path),
    }
}

fn is_group(path: &str) -> bool {
    let inside = format!("{path}.");
    let mut keys = (FLAGS.iter().map(|flag| flag.key)).chain(ALIASES.iter().map(|(key, _)| *key));
    keys.any(|key| key.starts_with(&inside))
}

/// Returns a value as it is written on the command line. Empty for null.
fn text_of(flag: &Flag, node: &Node) -> Result<String, String> {
    let (text, is_quoted) = match node {
        Node::Null => return Ok(String::new()),
        Node::Scalar { text, is_quoted } => (text, *is_quoted),
        Node::List(items) => {
            let parts = items.iter().map(|item| text_of(flag, item));
            return Ok(parts.collect::<Result<Vec<_>, _>>()?.join(","));
        }
        Node::Map(_) => return Err("expected a plain value or a list of them".into()),
    };
    let converted = match flag.kind {
        Kind::Bool => boolean(text).map(|value| value.to_string()),
        Kind::Unsigned | Kind::Signed if value::integer(text, false).is_none() => {
            whole_fraction(text).map(|number| number.to_string())
        }
        // etcd's files give durations as nanoseconds.
        Kind::Duration if !is_quoted => value::integer(text, true)
            .or_else(|| whole_fraction(text))
            .map(|number| format!("{number}ns")),
        _ => None,
    };
    Ok(converted.unwrap_or_else(|| text.clone()))
}

/// Parses a boolean of YAML 1.1 or of a flag.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match &*text.to_ascii_lowercase() {
        "y" | "yes" | "on" => Some(true),
        "n" | "no" | "off" => Some(false),
        text => value::boolean(text),
    }
}

/// Parses a whole number that is written like `8e9` or `100.0`.
fn whole_fraction(text: &str) -> Option<i128> {
    let number: f64 = text.replace('_', "").parse().ok()?;
    // As in etcd, the shortest decimal form counts, not the exact binary value.
    number.to_string().parse().ok()
}
