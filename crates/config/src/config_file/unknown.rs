//! Keys that set nothing. etcd ignores them. Here they cause a warning, and the modules `protection` and `ignored` judge
//! their values. Only a security setting whose meaning nobody can guess is an error at once.

use super::yaml::{Entry, Node};
use super::{STRUCTURED_KEYS, join, text_of};
use crate::cli::suggest;
use crate::flag::{self, FLAGS, obsolete};
use crate::ignored::spelling::{resembled, words};
use crate::ignored::{Ignored, Source};
use crate::settings::Settings;

const PEER_GROUP: &str = "peer-transport-security";

/// Starts of the keys and groups that protect a member or its data.
const SECURITY_KEYS: &[&str] = &[
    "audit",
    "auth-token",
    "backup.encryption-key-file",
    "bcrypt-cost",
    "cipher-suites",
    "client-transport-security",
    "cors",
    "discovery-config.client.auth",
    "discovery-config.client.secure",
    "host-whitelist",
    "max-password-checks",
    "password-cache-size",
    "peer-transport-security",
    "tls-",
];

/// Words that mark a key as a security setting, however far it is from every known one.
const SECURITY_WORDS: &[&str] = &[
    "audit",
    "auth",
    "authentication",
    "ca",
    "cacert",
    "cert",
    "certificate",
    "certs",
    "cipher",
    "ciphers",
    "cors",
    "crl",
    "encryption",
    "jwt",
    "security",
    "ssl",
    "tls",
    "whitelist",
];

/// Names an unknown entry of a group, and the key that was probably meant. `None` for a template.
pub(crate) fn describe(group: &str, entry: &Entry) -> Option<String> {
    let meant = meant(group, &entry.key);
    if entry.is_template && meant.is_none() && group.is_empty() {
        return None;
    }
    let hint = match (meant, flag::find(&entry.key)) {
        (_, Some(flag)) if flag.key.is_empty() => format!("; --{} works only as a flag", flag.name),
        (Some(key), _) => hint(group, key),
        (None, _) => {
            let near = suggest::closest(&join(group, &entry.key), keys());
            near.map(|key| hint(group, key)).unwrap_or_default()
        }
    };
    let place = if group.is_empty() { "" } else { ": " };
    Some(entry.message(format!("{group}{place}unknown key {:?}{hint}", entry.key)))
}

/// Adds the values under an unknown entry to the ignored ones. `message` describes the entry.
pub(crate) fn record(
    group: &str,
    entry: &Entry,
    message: &str,
    settings: &mut Settings,
) -> Result<(), String> {
    let mut values = ignored_values(group, entry);
    let Some(security) = security_values(group, entry) else {
        return Err(format!(
            "{message} (it looks like a security setting, and the member would run without it; correct or remove it)"
        ));
    };
    for (flag, value) in security {
        if values.iter().all(|known| known.flag != Some(flag)) {
            values.push(Ignored {
                flag: Some(flag),
                value,
                source: Source::Unknown(message.to_owned()),
            });
        }
    }
    settings.ignored_values.extend(values);
    Ok(())
}

/// Returns the value of an obsolete key whose successor is a security setting. `named` describes the key.
pub(crate) fn obsolete_value(path: &str, entry: &Entry, named: &str) -> Option<Ignored> {
    let flag = flag::find_key(obsolete::successor(path).filter(|key| is_security_key(key))?)?;
    Some(Ignored {
        flag: Some(flag.name),
        value: text_of(flag, &entry.value).ok()?,
        source: Source::Unknown(entry.message(format!("{named} is obsolete"))),
    })
}

/// Returns the values under an unknown entry of a group. `group` can be unknown too.
fn ignored_values(group: &str, entry: &Entry) -> Vec<Ignored> {
    let path = join(group, &entry.key);
    if let Node::Map(entries) = &entry.value {
        let inner = entries.iter().filter(|_| !entry.is_template);
        return inner.flat_map(|entry| ignored_values(&path, entry)).collect();
    }
    let [whole, leaf] = [&path, &entry.key].map(|name| Vec::from_iter(words(name)));
    // Other programs have keys such as `labels.name`.
    let is_vague = leaf.len() == 1 && !group.is_empty() && !super::is_group(group);
    let near = resembled(&whole).or_else(|| resembled(&leaf).filter(|_| !is_vague));
    // A single word such as `cluster` or `wal` can mean anything, unless its value is a path.
    let unshortened = match &entry.value {
        _ if whole.len() > 1 => Some(format!("initial-{path}")),
        Node::Scalar { text, .. } if text.contains('/') => Some(format!("{path}-dir")),
        _ => None,
    };
    let near = near.or_else(|| resembled(&Vec::from_iter(words(&unshortened?))));
    let is_about_backup = path == "destination" || whole.iter().any(|word| word.starts_with("backup"));
    let about_backup =
        flag::find("backup-destination").filter(|_| is_about_backup && !is_false(&entry.value));
    let flag = near.or(about_backup);
    // An unknown key matters if its value is a data directory.
    let Some(meant) = flag
        .or_else(|| flag::find("data-dir"))
        .filter(|meant| !meant.key.is_empty())
    else {
        return Vec::new();
    };
    let value = text_of(meant, &entry.value).unwrap_or_default();
    if value.is_empty() {
        return Vec::new();
    }
    let message = if super::flag_of(&path).is_some() {
        format!("{path:?} is not in the first YAML document")
    } else {
        format!("unknown key {path:?}; did you mean {:?}?", meant.key)
    };
    vec![Ignored {
        flag: flag.map(|flag| flag.name),
        value,
        source: Source::Unknown(entry.message(message)),
    }]
}

/// Returns the settings in an earlier `value` at `path`, which the entry `by` replaces because it has the same key.
pub(crate) fn replaced_values(path: &str, value: &Node, by: &Entry) -> Vec<Ignored> {
    if let Node::Map(entries) = value {
        let inner = |entry: &Entry| replaced_values(&join(path, &entry.key), &entry.value, by);
        return entries.iter().flat_map(inner).collect();
    }
    let ignored = super::flag_of(path).and_then(|flag| {
        let message = format!(
            "{:?} is given twice, so the earlier {path:?} has no effect",
            by.key
        );
        Some(Ignored {
            flag: Some(flag.name),
            value: text_of(flag, value).ok().filter(|text| !text.is_empty())?,
            source: Source::Repeated(by.message(message)),
        })
    });
    Vec::from_iter(ignored)
}

fn hint(group: &str, key: &str) -> String {
    match key.strip_prefix(group).and_then(|rest| rest.strip_prefix('.')) {
        Some(inside) => format!("; did you mean {inside:?}?"),
        None if group.is_empty() || key.contains('.') => format!("; did you mean {key:?}?"),
        None => format!("; did you mean {key:?}, without indentation?"),
    }
}

/// Returns the security flags that an unknown entry was meant to set, with their values. `None` if it has a security
/// setting that resembles no flag.
fn security_values(group: &str, entry: &Entry) -> Option<Vec<(&'static str, String)>> {
    // Go's name for the group, which can only set the CRL.
    let group = if group == "peertlsinfo" { PEER_GROUP } else { group };
    // In its group, a flag's name is often written without `client-` or `peer-`.
    let as_flag = || {
        flag::find(&format!(
            "{}-{}",
            group.strip_suffix("-transport-security")?,
            entry.key
        ))
    };
    let meant = meant(group, &entry.key).or_else(|| as_flag().map(|flag| flag.key));
    let is_security = match meant {
        Some(key) => is_security_key(key),
        None => {
            let has_word = |name| words(name).any(|word| SECURITY_WORDS.contains(&&*word));
            is_security_key(group) || has_word(group) || has_word(&entry.key)
        }
    };
    match (&entry.value, meant.and_then(flag::find_key)) {
        (Node::Map(entries), _) => {
            let inner = match meant {
                Some(key) => key,
                None if is_security
                    && (group == PEER_GROUP || words(&entry.key).any(|word| word == "peer")) =>
                {
                    PEER_GROUP
                }
                // An unknown group with the word `tls` makes its unknown keys security settings.
                None if is_security => "security",
                None => "",
            };
            let values = entries.iter().map(|entry| security_values(inner, entry));
            Some(values.collect::<Option<Vec<_>>>()?.concat())
        }
        (value, _) if !is_security || is_empty(value) => Some(Vec::new()),
        (value, Some(flag)) => Some(vec![(flag.name, text_of(flag, value).ok()?)]),
        (value, None) if is_false(value) => Some(Vec::new()),
        // No switch among the TLS settings can ask for more than certificates.
        (Node::Scalar { text, .. }, None) if super::boolean(text).is_some() => {
            let flag = flag::find_key(&join(group, "client-cert-auth"))?;
            Some(vec![(flag.name, text.clone())])
        }
        (_, None) => None,
    }
}

fn is_security_key(key: &str) -> bool {
    SECURITY_KEYS.iter().any(|start| key.starts_with(start))
}

fn is_empty(value: &Node) -> bool {
    match value {
        Node::Null => true,
        Node::Scalar { text, .. } => text.is_empty(),
        Node::List(items) => items.is_empty(),
        Node::Map(entries) => entries.is_empty(),
    }
}

fn is_false(value: &Node) -> bool {
    matches!(value, Node::Scalar { text, .. } if super::boolean(text) == Some(false))
}

/// Returns all keys and groups.
fn keys() -> impl Iterator<Item = &'static str> {
    let keys = FLAGS.iter().map(|flag| flag.key).filter(|key| !key.is_empty());
    keys.chain(STRUCTURED_KEYS.iter().map(|(key, _)| *key))
        .flat_map(|key| key.match_indices('.').map(|(end, _)| &key[..end]).chain([key]))
}

/// Returns the key or group that is almost certainly meant: one with other separators, a typo, or another place.
fn meant(group: &str, given: &str) -> Option<&'static str> {
    let given = letters(given);
    let given = given.strip_prefix("etcd").unwrap_or(&given);
    let typos_max = (given.len() / 4).min(2);
    let leaves = keys().map(|key| (key.rsplit('.').next().unwrap_or(key), key));
    let names = FLAGS.iter().map(|flag| (flag.name, flag.key));
    let whole = keys().map(|key| (key, key));
    let candidates = leaves.chain(names).chain(whole).filter_map(|(spelling, key)| {
        let typos = strsim::damerau_levenshtein(given, &letters(spelling));
        let is_elsewhere = key.rsplit_once('.').map_or("", |(parent, _)| parent) != group;
        // Short words such as `key` and `users` say little outside their group.
        let is_vague = is_elsewhere && spelling != key && !spelling.contains(['-', '.']);
        (typos <= typos_max && !is_vague && !key.is_empty()).then_some(((typos, is_elsewhere), key))
    });
    candidates.min_by_key(|(rank, _)| *rank).map(|(_, key)| key)
}

/// Returns the letters and digits in lower case.
fn letters(key: &str) -> String {
    words(key).collect()
}
