//! The entries of a JSON list of keys and values. Their other fields tell who wrote them, and so what is base64.

use crate::key_file::contents::{Builder, KVS};
use crate::prefix::quote;
use base64::prelude::{BASE64_STANDARD, Engine};
use document::json::Record;
use serde_json::Value;
use std::io::{Error, Result};

pub(crate) const NO_ENTRY: &str = "a list is a set of keys only if each entry has a \"key\" and a \"value\". To store it in \
    one key, add --as-key NAME";

/// Fields that etcd writes, but that are too common to prove that a list is etcd's.
const ETCD_FIELDS: [&str; 2] = ["version", "lease"];

/// The flags with which Consul marks locks and semaphores.
const CONSUL_LOCKS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// `jq .kvs`: keys and values are base64.
    Etcd,
    /// Values are base64.
    Consul,
    /// Apollo, or anyone else: both are text.
    Text,
}

/// A list at the top level of a file.
#[derive(Default)]
pub(crate) struct List {
    origin: Option<Origin>,
    /// Whether an entry has a field that etcd doesn't write.
    has_other_fields: bool,
    keys: Encodings,
    values: Encodings,
}

/// Notes whether some strings are all base64.
#[derive(Default)]
struct Encodings {
    has_base64: bool,
    has_other: bool,
}

impl Encodings {
    fn add(&mut self, text: &str) {
        // A word such as "test" is valid base64 too, but not of any text.
        match BASE64_STANDARD.decode(text) {
            Ok(bytes) if is_text(&bytes) => self.has_base64 |= !bytes.is_empty(),
            _ => self.has_other = true,
        }
    }

    fn are_base64(&self) -> bool {
        self.has_base64 && !self.has_other
    }
}

impl List {
    pub(crate) fn add(&mut self, record: &Record, builder: &mut Builder<'_>) -> Result<()> {
        let kv = &record.fields;
        let origin = if field(kv, ["flags", "Flags"]).is_some() {
            Origin::Consul
        } else if field(kv, ["mod_revision", "create_revision"]).is_some() {
            Origin::Etcd
        } else {
            Origin::Text
        };
        match self.origin.replace(origin) {
            None if origin == Origin::Etcd => builder.field(KVS, &[])?,
            Some(earlier) if earlier != origin => {
                return Err(Error::other(
                    "only some entries have \"flags\" or a revision, which say that a value is base64. Give all entries the \
                     same fields",
                ));
            }
            _ => {}
        }
        match origin {
            Origin::Etcd => {
                self.keys.add(kv["key"].as_str().unwrap_or_default());
                etcd(kv, builder)
            }
            Origin::Consul => consul(kv, builder),
            Origin::Text => self.text(record, builder),
        }
    }

    fn text(&mut self, record: &Record, builder: &mut Builder<'_>) -> Result<()> {
        let kv = &record.fields;
        let Some(Value::String(key)) = field(kv, ["key", "Key"]) else {
            return Err(Error::other(NO_ENTRY));
        };
        let value = match (&record.literal, field(kv, ["value", "Value"])) {
            (Some(text), _) | (None, Some(Value::String(text))) => text,
            // Apollo keeps comments and empty lines as entries without a key.
            _ if key.is_empty() => "",
            _ => return Err(Error::other(NO_ENTRY)),
        };
        if key.is_empty() && value.is_empty() {
            return Ok(());
        }
        let names = kv.as_object().into_iter().flat_map(|fields| fields.keys());
        self.has_other_fields |= names.filter(|name| !ETCD_FIELDS.contains(&name.as_str())).count() > 2;
        self.keys.add(key);
        self.values.add(value);
        builder.add_plain(key.as_bytes(), value.as_bytes(), 0)
    }

    /// Fails for a list without keys, and for one that may be etcd's or Consul's without the fields that say so.
    pub(crate) fn finish(self, builder: &Builder<'_>) -> Result<()> {
        let is_doubtful = match self.origin {
            // The revisions stay when jq decodes the list, and a word such as "test" can be decoded again.
            Some(Origin::Etcd) => !self.keys.has_base64,
            _ => !self.has_other_fields && (self.keys.are_base64() || self.values.are_base64()),
        };
        if is_doubtful {
            return Err(Error::other(
                "the entries could be text or base64. If keys and values are base64, write {\"kvs\": [...]} around the list. \
                 If only the values are, add \"flags\": 0 to each entry. If they are text, write {\"KEY\": \"VALUE\", ...}",
            ));
        }
        match self.origin {
            Some(Origin::Etcd) => Ok(()),
            _ => builder.require_keys(),
        }
    }
}

fn field<'a>(kv: &'a Value, names: [&str; 2]) -> Option<&'a Value> {
    names.into_iter().find_map(|name| kv.get(name))
}

fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes)
        .is_ok_and(|text| !text.contains(|c: char| c.is_control() && !c.is_ascii_whitespace()))
}

/// Adds an entry of `consul kv export`, or of Consul's HTTP API.
fn consul(kv: &Value, builder: &mut Builder<'_>) -> Result<()> {
    builder.is_consul = true;
    let (Some(Value::String(key)), Some(flags), Some(value)) = (
        field(kv, ["key", "Key"]),
        field(kv, ["flags", "Flags"]),
        field(kv, ["value", "Value"]),
    ) else {
        return Err(Error::other(NO_ENTRY));
    };
    let value = value
        .as_str()
        .or(value.is_null().then_some(""))
        .and_then(|text| BASE64_STANDARD.decode(text).ok());
    let value = value.ok_or_else(|| {
        Error::other(format!(
            "the value of {} is not base64, as Consul writes it",
            quote(key.as_bytes())
        ))
    })?;
    // Tools such as jq round large numbers.
    let is_lock = CONSUL_LOCKS
        .iter()
        .any(|lock| flags.as_f64() == Some(*lock as f64))
        || kv["Session"].as_str().is_some_and(|session| !session.is_empty());
    if !is_lock && *flags != 0 {
        builder.note("Keys have no flags here, so those of Consul are left out.");
    }
    if key.ends_with('/') && value.is_empty() {
        builder.note("Consul's folders are left out, because a prefix needs no key of its own.");
        return Ok(());
    }
    builder.add_plain(key.as_bytes(), &value, is_lock.into())
}

/// Adds an entry of a response.
pub(crate) fn etcd(kv: &Value, builder: &mut Builder<'_>) -> Result<()> {
    let decode = |field: &str| {
        let decoded = kv[field]
            .as_str()
            .and_then(|text| BASE64_STANDARD.decode(text).ok());
        decoded.ok_or_else(|| Error::other(format!("an entry of \"{KVS}\" has no \"{field}\" in base64")))
    };
    let key = decode("key")?;
    // A word such as "test" is valid base64 too. Only the files of the tools have revisions.
    if !is_text(&key) && kv["mod_revision"].is_null() {
        return Err(Error::other(format!(
            "the key {} looks like plain text, and must be base64 (a binary key needs a \"mod_revision\")",
            quote(kv["key"].as_str().unwrap_or_default().as_bytes())
        )));
    }
    let has_value = !kv["value"].is_null();
    builder.has_values |= has_value;
    let value = if has_value { decode("value")? } else { Vec::new() };
    // Only the presence of a lease matters. Tools such as jq round its ID.
    let has_lease = !kv["lease"].is_null() && kv["lease"] != 0 && kv["lease"] != "0";
    builder.listed(&key, &value, has_lease.into())
}
