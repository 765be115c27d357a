//! Collects the entries of a file, and rejects a file that is incomplete or invalid.

use crate::doubts::{Doubts, Prevents};
use crate::download::Outline;
use crate::options::{Nesting, Options};
use crate::syntax::{END, KEYS, PREFIX};
use crate::{joints, yaml};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use document::yaml::{Event, Source};
use document::{Concern, Format, Leaf, Path, Sink, State};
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

/// The flags with which Consul marks locks and semaphores.
const CONSUL_LOCKS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

/// Names and prefixes from this size on get further checks, because a small file can repeat them very often.
const LONG_BYTES: usize = 1 << 10;

/// The keys of a valid file.
pub struct Contents {
    /// All keys begin with it.
    pub prefix: Bytes,
    notes: Vec<String>,
    pub(crate) doubts: Doubts,
    /// Whether some lines suggest a slip or another format.
    pub(crate) has_strange_lines: bool,
    pub(crate) has_json_comments: bool,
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

    /// Returns what the user should know about the way in which the file was read, with the warnings first.
    pub fn notes(&self) -> Vec<String> {
        self.doubts.warnings().chain(self.notes.iter().cloned()).collect()
    }

    /// Fails if the file is too doubtful for an import that deletes keys. `kept` counts its keys that already exist.
    pub fn check_deletions(&self, deleted: usize, kept: usize) -> std::result::Result<(), String> {
        self.doubts.check_deletions(deleted, kept)
    }

    pub(crate) fn has_same_keys(&self, other: &Contents) -> Result<bool> {
        let mut others = other.keys();
        for kv in self.keys() {
            if others.next().transpose()?.map(|kv| kv.encoded) != Some(kv?.encoded) {
                return Ok(false);
            }
        }
        Ok(others.next().is_none())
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
        let (mut first, mut last, mut repeated, mut slip) = (None, (Bytes::new(), 0), None, None);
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
            if checks_joints && slip.is_none() {
                slip = joints::slip(&self.prefix, &kv.key);
            }
            first.get_or_insert_with(|| key.clone());
            last = (key, line);
        }
        self.notes.extend(repeated);
        if let Some(slip) = slip {
            self.doubts.add(Prevents::AnyDeletion, slip);
        }
        self.span = first.map(|first| KeyRange::Interval(first, [&last.0[..], &[0]].concat().into()));
        Ok(self)
    }
}

/// Receives the parts of a file in any order. Only its end shows which kind of file it is.
pub(super) struct Builder<'a> {
    pub(super) options: &'a Options,
    pub(super) state: State,
    /// Entries at the top level, and the first of their names.
    plain: Sorter,
    first_name: Option<Vec<u8>>,
    pub(super) outline: Outline,
    pub(super) has_json_comments: bool,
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

impl Sink for Builder<'_> {
    fn state(&mut self) -> &mut State {
        &mut self.state
    }

    fn leaf(&mut self, path: &Path, value: &[u8], leaf: Leaf) -> Result<()> {
        let name = path.name();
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
        self.outline.add(name, value, leaf);
        self.add_plain(name, value, 0)
    }

    fn intercept(&mut self, name: &[u8], value: Event, next: &mut Source<'_>) -> Result<Option<Event>> {
        yaml::field(name, value, next, self)
    }
}

impl<'a> Builder<'a> {
    pub(super) fn new(options: &'a Options, progress: &'a mut dyn FnMut()) -> Self {
        Builder {
            options,
            state: State::new(options.for_readers()),
            plain: Sorter::with_files(options.temp_files.clone()),
            first_name: None,
            outline: Outline::default(),
            has_json_comments: false,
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
        self.state.options.check_value(value.len())?;
        self.bytes += (name.len() + value.len() + OVERHEAD) as u64;
        self.state.options.check_total(self.bytes)?;
        (self.progress)();
        Kv::decode(model::encode_key_value(
            name,
            self.state.line as i64,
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

    /// Adds an entry that belongs to no list.
    pub(super) fn add_plain(&mut self, name: &[u8], value: &[u8], lease: i64) -> Result<()> {
        self.first_name.get_or_insert_with(|| name.to_vec());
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
        self.add_plain(key.as_bytes(), &value, is_lock.into())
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
        if let Some(wanted) = options.document.filter(|wanted| *wanted > self.state.documents) {
            return Err(Error::other(format!(
                "there is no --document {wanted}: the file has {}",
                self.state.documents
            )));
        }
        let is_export = [PREFIX, KEYS, END]
            .iter()
            .any(|name| self.fields.contains_key(name));
        // The tools leave out an empty list.
        let is_response = self.fields.contains_key(KVS)
            || (!self.json("header")["revision"].is_null() && self.outline.has_only(&RESPONSE_FIELDS));
        let mut doubts = self.doubts_of_reader(format);
        if is_export {
            self.check_export(format)?;
        } else if is_response {
            self.check_response(&mut doubts)?;
        } else {
            if format.has_assignments() {
                self.require_keys()?;
            }
            self.outline.check(format, options.format.is_some(), &mut doubts);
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
            self.state
                .options
                .check_total(self.listed_count.saturating_mul(prefix.len() as u64))?;
        }
        let keeps_joints =
            is_response || recorded.is_some_and(|recorded| joints::end_alike(recorded, &prefix));
        let mut contents = Contents {
            prefix: prefix.into(),
            notes: self.notes,
            doubts,
            has_strange_lines: self
                .state
                .warnings
                .iter()
                .any(|warning| warning.concern != Concern::Value),
            has_json_comments: self.has_json_comments,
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
                let text = format!(
                    "all names already begin with {}, so the keys have it twice. Leave out the prefix, or add --exact-prefix",
                    quote(&contents.prefix)
                );
                contents.doubts.add(Prevents::AnyDeletion, text);
            }
        }
        let keeps_joints = keeps_joints || contents.has_whole_keys;
        // Java and the shell take the last value.
        contents.check(
            matches!(format, Format::Properties | Format::Env),
            !keeps_joints && !options.exact_prefix,
        )
    }

    fn doubts_of_reader(&self, format: Format) -> Doubts {
        let mut doubts = Doubts::default();
        for warning in &self.state.warnings {
            match (warning.concern, self.options.format) {
                (Concern::Format, Some(_)) => {}
                (Concern::Format, None) => {
                    let text = format!("{warning}. If it isn't, add --format {}", format.flag());
                    doubts.add(Prevents::AnyDeletion, text);
                }
                (Concern::Entries, None) => doubts.add(Prevents::AnyDeletion, warning.to_string()),
                // A truncated line looks the same, and standard input always has a named format.
                (Concern::Entries, Some(Format::Env)) => {
                    doubts.add(Prevents::AnyDeletion, warning.to_string())
                }
                (Concern::Entries | Concern::Value, _) => doubts.add(Prevents::Nothing, warning.to_string()),
            }
        }
        doubts
    }

    pub(super) fn require_keys(&self) -> Result<()> {
        match self.first_name.is_none() {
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
        match self.first_name.as_deref().or(list) {
            Some(name) => Err(Error::other(format!("{} is outside \"{KEYS}\"", quote(name)))),
            None => Ok(()),
        }
    }

    fn check_response(&self, doubts: &mut Doubts) -> Result<()> {
        if !self.fields.contains_key(KVS) {
            return Err(Error::other(format!("the list \"{KVS}\" is missing")));
        }
        if self.json("more") == true
            || self
                .json("count")
                .as_u64()
                .is_some_and(|count| count > self.listed_count)
        {
            doubts.add(Prevents::AnyDeletion,
                "the file has only some of the keys, as after 'get --limit'. If you want no others, remove its \
                 fields \"count\" and \"more\"",
            );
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
