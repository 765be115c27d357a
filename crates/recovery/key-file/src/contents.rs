//! Collects the entries of a file, and rejects a file that is incomplete or ambiguous.

use crate::format::Format;
use crate::options::{Nesting, Options};
use crate::syntax::{END, KEYS, PREFIX};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use model::KeyRange;
use restore_prefix::{Kv, Sorted, Sorter, new_kv, quote};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher;
use std::io::{Error, Result};

/// The list in a response: the output of `get -w json`, or an export of the console.
pub(super) const KVS: &str = "kvs";
pub(super) const NOT_CONSUL: &str = "a list is not a set of keys, unless it comes from 'consul kv export' and has \
    \"key\", \"flags\" and \"value\". To store it in one key, add --as-key NAME";
/// The other fields of a response. In a plain file, they are ordinary names.
const RESPONSE_FIELDS: [&str; 3] = ["header", "count", "more"];

/// The names in the error responses of HTTP APIs, which a failed download leaves in a file.
const ERROR_FIELDS: [&str; 6] = [
    "error",
    "errors",
    "message",
    "code",
    "status",
    "documentation_url",
];
/// The flags with which Consul marks locks and semaphores.
const CONSUL_LOCKS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

/// Names and prefixes from this size on get further checks, because a small file can repeat them very often.
const LONG_BYTES: usize = 1 << 10;

/// The keys of a valid file.
pub struct Contents {
    /// All keys begin with it.
    pub prefix: Bytes,
    /// What the user should know about the way in which the file was read.
    pub notes: Vec<String>,
    /// The range from the first to the last key; `None` without keys.
    span: Option<KeyRange>,
    /// The create revision of each is its line.
    names: Sorted,
    has_whole_keys: bool,
}

impl Contents {
    /// Returns the keys in order.
    pub fn keys(&self) -> impl Iterator<Item = Result<Kv>> {
        self.names
            .latest()
            .map(|kv| kv.map(|kv| new_kv(&self.key(&kv), &kv.value, kv.lease)))
    }

    /// Returns the keys that an import has to compare.
    pub fn range(&self, prune: bool) -> KeyRange {
        self.span
            .clone()
            .filter(|_| !prune)
            .unwrap_or_else(|| KeyRange::prefix(self.prefix.clone()))
    }

    /// Returns whether there are names, and all begin with the prefix.
    fn repeats_prefix(&self) -> Result<bool> {
        let mut names = self.names.iter().peekable();
        let applies = names.peek().is_some() && !self.prefix.is_empty();
        Ok(applies
            && names
                .find(|kv| !kv.as_ref().is_ok_and(|kv| kv.key.starts_with(&self.prefix)))
                .transpose()?
                .is_none())
    }

    fn key(&self, kv: &Kv) -> Bytes {
        let prefix: &[u8] = if self.has_whole_keys { &[] } else { &self.prefix };
        [prefix, &kv.key].concat().into()
    }

    /// Checks the keys, and finds their span.
    fn check(mut self, may_repeat: bool, checks_joints: bool) -> Result<Contents> {
        let (mut first, mut last, mut repeated) = (None, (Bytes::new(), 0), None);
        for kv in self.names.iter() {
            let kv = kv?;
            let (key, line) = (self.key(&kv), kv.create);
            if key.is_empty() {
                return Err(Error::other(format!(
                    "line {line}: a name is empty, and there is no --prefix"
                )));
            }
            if key == last.0 {
                let twice = format!("{} occurs twice, on lines {} and {line}", quote(&key), last.1);
                if !may_repeat {
                    return Err(Error::other(format!("the key {twice}")));
                }
                repeated.get_or_insert(format!(
                    "The key {twice}. The last value of a repeated key counts."
                ));
            }
            if !key.starts_with(&self.prefix) {
                return Err(Error::other(format!(
                    "the key {} is outside --prefix",
                    quote(&key)
                )));
            }
            if checks_joints {
                check_joint(&self.prefix, &kv.key)?;
            }
            first.get_or_insert_with(|| key.clone());
            last = (key, line);
        }
        self.notes.extend(repeated);
        self.span = first.map(|first| KeyRange::Interval(first, [&last.0[..], &[0]].concat().into()));
        Ok(self)
    }
}

fn ends_in_word(prefix: &[u8]) -> bool {
    prefix
        .last()
        .is_some_and(|byte| !byte.is_ascii_punctuation() && !byte.is_ascii_control())
}

/// Refuses a prefix that runs into a name, or that doubles its slash.
fn check_joint(prefix: &[u8], name: &[u8]) -> Result<()> {
    let meant = match (prefix, name) {
        ([rest @ .., b'/'], _)
            if name.starts_with(b"/") || (rest.ends_with(b"/") && !rest.ends_with(b":/")) =>
        {
            rest.to_vec()
        }
        (_, [first, ..]) if ends_in_word(prefix) && ends_in_word(&[*first]) => [prefix, b"/"].concat(),
        _ => return Ok(()),
    };
    Err(Error::other(format!(
        "the prefix {} would create keys such as {}. You probably mean {}. If not, add --exact-prefix",
        quote(prefix),
        quote(&[prefix, name].concat()),
        quote(&meant)
    )))
}

/// Receives the parts of a file in any order. Only its end shows which kind of file it is.
pub(super) struct Builder<'a> {
    pub(super) options: &'a Options,
    /// The line of the current entry, or of an error.
    pub(super) line: u64,
    /// The number of documents in the file.
    pub(super) documents: u32,
    /// Entries at the top level, and the first few of their names.
    plain: Sorter,
    first_names: Vec<Vec<u8>>,
    /// Entries of an export or a response.
    listed: Sorter,
    listed_count: u64,
    /// The hashes of its long names.
    long_names: HashSet<u64>,
    has_values: bool,
    is_consul: bool,
    fields: BTreeMap<&'static str, Vec<u8>>,
    notes: Vec<String>,
    bytes: u64,
    progress: &'a mut dyn FnMut(),
}

impl<'a> Builder<'a> {
    pub(super) fn new(options: &'a Options, progress: &'a mut dyn FnMut()) -> Self {
        Builder {
            options,
            line: 1,
            documents: 1,
            plain: Sorter::with_files(options.temp_files.clone()),
            first_names: Vec::new(),
            listed: Sorter::with_files(options.temp_files.clone()),
            listed_count: 0,
            long_names: HashSet::new(),
            has_values: false,
            is_consul: false,
            fields: BTreeMap::new(),
            notes: Vec::new(),
            bytes: 0,
            progress,
        }
    }

    pub(super) fn note(&mut self, note: &str) {
        if !self.notes.iter().any(|known| known == note) {
            self.notes.push(note.to_owned());
        }
    }

    fn entry(&mut self, name: &[u8], value: &[u8], lease: i64) -> Result<Kv> {
        /// The memory that a key takes besides its bytes.
        const OVERHEAD: usize = 64;
        self.options.check_value(value.len())?;
        self.bytes += (name.len() + value.len() + OVERHEAD) as u64;
        self.options.check_total(self.bytes)?;
        (self.progress)();
        Kv::decode(model::encode_key_value(
            name,
            self.line as i64,
            0,
            1,
            value,
            lease,
        ))
        .map_err(Error::other)
    }

    /// Records a field of an export or a response. Lists have an empty value.
    pub(super) fn field(&mut self, name: &'static str, value: &[u8]) -> Result<()> {
        match self.fields.insert(name, value.to_vec()) {
            Some(_) => Err(Error::other(format!("\"{name}\" occurs twice"))),
            None => Ok(()),
        }
    }

    /// Adds any other entry.
    pub(super) fn plain(&mut self, name: &[u8], value: &[u8]) -> Result<()> {
        // Those of a response are short, and are parsed as a whole.
        if let Some(field) = RESPONSE_FIELDS
            .into_iter()
            .find(|field| field.as_bytes() == name && value.len() < 1024)
        {
            self.fields.insert(field, value.to_vec());
        }
        if self.options.nesting == Nesting::Flatten && matches!(value, b"null" | b"~") {
            self.note(
                "The values null and ~ are stored as that text. To leave a setting out, remove its line.",
            );
        }
        self.leased(name, value, 0)
    }

    fn leased(&mut self, name: &[u8], value: &[u8], lease: i64) -> Result<()> {
        if self.first_names.len() <= ERROR_FIELDS.len() {
            self.first_names.push(name.to_vec());
        }
        let entry = self.entry(name, value, lease)?;
        self.plain.push(entry)
    }

    /// Adds an entry of a list.
    pub(super) fn listed(&mut self, name: &[u8], value: &[u8], lease: i64) -> Result<()> {
        self.listed_count += 1;
        // Without waiting for the sort, which would hold all copies of an alias in memory.
        if name.len() > LONG_BYTES && !self.long_names.insert(self.long_names.hasher().hash_one(name)) {
            return Err(Error::other(format!("the key {} occurs twice", quote(name))));
        }
        let entry = self.entry(name, value, lease)?;
        self.listed.push(entry)
    }

    /// Adds an entry of `consul kv export`, or of Consul's HTTP API.
    pub(super) fn consul(&mut self, kv: &Value) -> Result<()> {
        let field = |names: [&str; 2]| names.into_iter().find_map(|name| kv.get(name));
        self.is_consul = true;
        // Without the flags, this could be any list, whose values are not base64.
        let (Some(Value::String(key)), Some(flags), Some(value)) = (
            field(["key", "Key"]),
            field(["flags", "Flags"]),
            field(["value", "Value"]),
        ) else {
            return Err(Error::other(NOT_CONSUL));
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
            self.note("Keys have no flags here, so those of Consul are left out.");
        }
        if key.ends_with('/') && value.is_empty() {
            self.note("Consul's folders are left out, because a prefix needs no key of its own.");
            return Ok(());
        }
        self.leased(key.as_bytes(), &value, is_lock.into())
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
                quote(kv["key"].as_str().unwrap_or_default().as_bytes())
            )));
        }
        let has_value = !kv["value"].is_null();
        self.has_values |= has_value;
        let value = if has_value { decode("value")? } else { Vec::new() };
        // Only the presence of a lease matters. Tools such as jq round its ID.
        let has_lease = !kv["lease"].is_null() && kv["lease"] != 0 && kv["lease"] != "0";
        self.listed(&key, &value, has_lease.into())
    }

    pub(super) fn finish(self, format: Format) -> Result<Contents> {
        let options = self.options;
        if let Some(wanted) = options.document.filter(|wanted| *wanted > self.documents) {
            return Err(Error::other(format!(
                "there is no --document {wanted}: the file has {}",
                self.documents
            )));
        }
        let is_export = [PREFIX, KEYS, END]
            .iter()
            .any(|name| self.fields.contains_key(name));
        let is_response = self.fields.contains_key(KVS)
            || ["revision", "cluster_id"]
                .into_iter()
                .any(|field| !self.json("header")[field].is_null());
        if is_export {
            self.check_export(format)?;
        } else if is_response {
            self.check_response()?;
        } else {
            self.check_plain(format)?;
        }
        let recorded = self.fields.get(PREFIX);
        let default = Some(&options.default_prefix).filter(|_| !is_response);
        let prefix = options
            .prefix
            .as_ref()
            .or(recorded)
            .or(default)
            .cloned()
            .unwrap_or_default();
        if is_export && prefix.len() > LONG_BYTES {
            options.check_total(self.listed_count.saturating_mul(prefix.len() as u64))?;
        }
        // An export whose new prefix ends like the old one keeps the joints that its keys had.
        let ending = |prefix: &[u8]| {
            (
                prefix.ends_with(b"/"),
                prefix.ends_with(b"//"),
                ends_in_word(prefix),
            )
        };
        let keeps_joints =
            is_response || recorded.is_some_and(|recorded| ending(recorded) == ending(&prefix));
        let mut contents = Contents {
            prefix: prefix.into(),
            notes: self.notes,
            span: None,
            names: if is_export || is_response {
                self.listed
            } else {
                self.plain
            }
            .finish()?,
            has_whole_keys: is_response,
        };
        if !is_export && !is_response && !options.exact_prefix && contents.repeats_prefix()? {
            contents.has_whole_keys = self.is_consul;
            // A single folder, such as shop/, can well be the root of a document too.
            if !self.is_consul && contents.prefix.split(|byte| *byte == b'/').count() > 2 {
                return Err(Error::other(format!(
                    "all names already begin with {}. Leave out the prefix, or add --exact-prefix to have it twice",
                    quote(&contents.prefix)
                )));
            }
        }
        let keeps_joints = keeps_joints || contents.has_whole_keys;
        // Java and the shell take the last value.
        contents.check(
            matches!(format, Format::Properties | Format::Env),
            !keeps_joints && !options.exact_prefix,
        )
    }

    /// Ends a file that is one value, whatever its name or contents.
    pub(super) fn finish_whole(mut self) -> Result<Contents> {
        self.fields.clear();
        self.finish(Format::Env)
    }

    fn check_plain(&self, format: Format) -> Result<()> {
        if !matches!(format, Format::Json | Format::Yaml) {
            self.require_keys()?;
        }
        let names: Vec<String> = self
            .first_names
            .iter()
            .map(|name| String::from_utf8_lossy(name).into_owned())
            .collect();
        let is_error = match &names[..] {
            _ if matches!(self.options.nesting, Nesting::AsKey(_)) => false,
            [name] => ["Error", "errors"].contains(&name.as_str()) || matches!(name.parse(), Ok(400..600)),
            _ => {
                let is_telling = |name: &String| name.starts_with("error") || name == "documentation_url";
                format == Format::Json
                    && names.iter().any(is_telling)
                    && names.iter().all(|name| ERROR_FIELDS.contains(&name.as_str()))
            }
        };
        match is_error && self.options.format.is_none() {
            true => Err(Error::other(
                "the file looks like an error message. If these are your keys, name its --format",
            )),
            false => Ok(()),
        }
    }

    pub(super) fn require_keys(&self) -> Result<()> {
        match self.first_names.is_empty() {
            true => Err(Error::other("the file has no keys")),
            false => Ok(()),
        }
    }

    fn json(&self, field: &str) -> Value {
        let parsed = self
            .fields
            .get(field)
            .and_then(|text| serde_json::from_slice(text).ok());
        parsed.unwrap_or_default()
    }

    fn check_export(&self, format: Format) -> Result<()> {
        let has_end = self
            .fields
            .get(END)
            .is_some_and(|value| value.eq_ignore_ascii_case(b"true"));
        if format == Format::Yaml && !has_end {
            return Err(Error::other(format!(
                "the export is truncated: its last line, \"{END}: true\", is missing. If it is complete, as after a \
                 conversion from JSON, add that line"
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
        match self.first_names.first().map(Vec::as_slice).or(list) {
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
