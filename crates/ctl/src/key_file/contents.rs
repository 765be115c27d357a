//! Collects the entries of a file, and rejects a file that is incomplete or ambiguous.

use super::syntax::{END, KEYS, PREFIX, Syntax};
use crate::go::quote;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use model::KeyRange;
use restore_prefix::{Kv, Sorted, Sorter, new_kv};
use serde_json::Value;
use std::collections::BTreeMap;
use std::env::temp_dir;
use std::io::{Error, Result};

/// The list in a response: the output of `get -w json`, or an export of the console.
pub(super) const KVS: &str = "kvs";
/// The other fields of a response. In a plain file, they are ordinary names.
const RESPONSE_FIELDS: [&str; 3] = ["header", "count", "more"];

/// The keys of a valid file.
pub(crate) struct Contents {
    /// All keys begin with it.
    pub prefix: Bytes,
    /// The range from the first to the last key; `None` without keys.
    pub span: Option<KeyRange>,
    names: Sorted,
    has_whole_keys: bool,
}

impl Contents {
    /// Returns the keys in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Result<Kv>> {
        let prefix: &[u8] = if self.has_whole_keys { &[] } else { &self.prefix };
        let whole = move |kv: Kv| new_kv(&[prefix, &kv.key].concat(), &kv.value, kv.lease);
        self.names.iter().map(move |kv| kv.map(whole))
    }

    /// Checks the keys, and returns their span.
    fn check(&self) -> Result<Option<KeyRange>> {
        let mut first = None;
        let mut last = Bytes::new();
        for kv in self.keys() {
            let key = kv?.key;
            if key.is_empty() {
                return Err(Error::other("a name is empty, and there is no --prefix"));
            }
            if key == last {
                return Err(Error::other(format!("the key {} occurs twice", quote(&key))));
            }
            if !key.starts_with(&self.prefix) {
                return Err(Error::other(format!(
                    "the key {} is outside --prefix",
                    quote(&key)
                )));
            }
            first.get_or_insert_with(|| key.clone());
            last = key;
        }
        Ok(first.map(|first| KeyRange::Interval(first, [&last[..], &[0]].concat().into())))
    }
}

/// Receives the parts of a file in any order. Only its end shows which kind of file it is.
pub(super) struct Builder<'a> {
    /// Entries at the top level, and the first of their names.
    plain: Sorter,
    first_name: Option<Vec<u8>>,
    /// Entries of an export or a response.
    listed: Sorter,
    listed_count: u64,
    has_values: bool,
    fields: BTreeMap<&'static str, Vec<u8>>,
    progress: &'a mut dyn FnMut(),
}

impl<'a> Builder<'a> {
    pub(super) fn new(progress: &'a mut dyn FnMut()) -> Self {
        Builder {
            plain: Sorter::new(&temp_dir()),
            first_name: None,
            listed: Sorter::new(&temp_dir()),
            listed_count: 0,
            has_values: false,
            fields: BTreeMap::new(),
            progress,
        }
    }

    /// Records a field of an export or a response. Lists have an empty value.
    pub(super) fn field(&mut self, name: &'static str, value: &[u8]) -> Result<()> {
        match self.fields.insert(name, value.to_vec()) {
            Some(_) => Err(Error::other(format!("\"{name}\" occurs twice"))),
            None => Ok(()),
        }
    }

    /// Adds any other entry at the top level.
    pub(super) fn plain(&mut self, name: &[u8], value: &[u8]) -> Result<()> {
        if let Some(field) = RESPONSE_FIELDS.into_iter().find(|field| field.as_bytes() == name) {
            self.field(field, value)?;
        }
        self.first_name.get_or_insert_with(|| name.to_vec());
        (self.progress)();
        self.plain.push(new_kv(name, value, 0))
    }

    /// Adds an entry of a list.
    pub(super) fn listed(&mut self, name: &[u8], value: &[u8], lease: i64) -> Result<()> {
        self.listed_count += 1;
        (self.progress)();
        self.listed.push(new_kv(name, value, lease))
    }

    /// Adds an entry of a response.
    pub(super) fn key_value(&mut self, kv: &Value) -> Result<()> {
        let decode = |field: &str| {
            let decoded = kv[field]
                .as_str()
                .and_then(|text| BASE64_STANDARD.decode(text).ok());
            decoded.ok_or_else(|| Error::other(format!("an entry of \"{KVS}\" has no \"{field}\" in base64")))
        };
        let key = decode("key")?;
        // A word such as "test" is valid base64 too. Only the files of the tools have revisions.
        let is_text = std::str::from_utf8(&key).is_ok_and(|key| !key.contains(char::is_control));
        if !is_text && kv["mod_revision"].is_null() {
            return Err(Error::other(format!(
                "the key {} looks like plain text, and must be base64 (a binary key needs a \"mod_revision\")",
                kv["key"]
            )));
        }
        let has_value = !kv["value"].is_null();
        self.has_values |= has_value;
        let value = if has_value { decode("value")? } else { Vec::new() };
        // Only the presence of a lease matters. Tools such as jq round its ID.
        let has_lease = !kv["lease"].is_null() && kv["lease"] != 0 && kv["lease"] != "0";
        self.listed(&key, &value, has_lease.into())
    }

    pub(super) fn finish(self, syntax: Syntax, prefix: Option<&[u8]>) -> Result<Contents> {
        let is_export = [PREFIX, KEYS, END]
            .iter()
            .any(|name| self.fields.contains_key(name));
        let is_response = self.fields.contains_key(KVS) || !self.json("header")["revision"].is_null();
        if is_export {
            self.check_export(syntax)?;
        } else if is_response {
            self.check_response()?;
        }
        let prefix = prefix.or(self.fields.get(PREFIX).map(Vec::as_slice));
        let names = if is_export || is_response {
            self.listed
        } else {
            self.plain
        };
        let mut contents = Contents {
            prefix: Bytes::copy_from_slice(prefix.unwrap_or_default()),
            span: None,
            names: names.finish()?,
            has_whole_keys: is_response,
        };
        contents.span = contents.check()?;
        Ok(contents)
    }

    fn json(&self, field: &str) -> Value {
        let parsed = self
            .fields
            .get(field)
            .and_then(|text| serde_json::from_slice(text).ok());
        parsed.unwrap_or_default()
    }

    fn check_export(&self, syntax: Syntax) -> Result<()> {
        let has_end = self
            .fields
            .get(END)
            .is_some_and(|value| value.eq_ignore_ascii_case(b"true"));
        if syntax == Syntax::Yaml && !has_end {
            return Err(Error::other(format!(
                "the export is truncated: its last line, \"{END}: true\", is missing"
            )));
        }
        if let Some(name) = [PREFIX, KEYS]
            .into_iter()
            .find(|name| !self.fields.contains_key(name))
        {
            return Err(Error::other(format!(
                "the export is incomplete: \"{name}\" is missing"
            )));
        }
        let list = self.fields.contains_key(KVS).then_some(KVS.as_bytes());
        match self.first_name.as_deref().or(list) {
            Some(name) => Err(Error::other(format!("{} is outside \"{KEYS}\"", quote(name)))),
            None => Ok(()),
        }
    }

    fn check_response(&self) -> Result<()> {
        if !self.fields.contains_key(KVS) {
            return Err(Error::other(format!("the list \"{KVS}\" is missing")));
        }
        if self.json("more") == true
            || self
                .json("count")
                .as_u64()
                .is_some_and(|count| count > self.listed_count)
        {
            return Err(Error::other(
                "the file has only some of the keys, as after 'get --limit'. To import them anyway, remove its \
                 fields \"count\" and \"more\"",
            ));
        }
        // The tools leave out empty values, so only the whole file tells a missing value from an empty one.
        if self.listed_count > 0 && !self.has_values {
            return Err(Error::other(
                "no entry has a value, as after 'get --keys-only'. To empty all these keys, add \"value\": \"\" to \
                 an entry",
            ));
        }
        Ok(())
    }
}
