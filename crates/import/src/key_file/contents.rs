//! Collects the entries of a file, and rejects a file that is incomplete or invalid.

use crate::key_file::joints::Slip;
use crate::key_file::options::{Nesting, Options};
use crate::key_file::syntax::{END, KEYS, PREFIX};
use crate::key_file::{joints, yaml};
use crate::prefix::{Kv, Sorted, Sorter, new_kv, quote};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use document::yaml::{Event, Source};
use document::{Concern, Format, Leaf, Path, Sink, State};
use model::KeyRange;
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher;
use std::io::{Error, Result};

/// The list in a response: the output of `get -w json`, or an export of the console.
pub(super) const KVS: &str = "kvs";
/// The other fields of a response. In a plain file, they are ordinary names.
const RESPONSE_FIELDS: [&str; 4] = ["header", "count", "more", CONSOLE_PREFIX];
/// The prefix of a console's export, in base64.
const CONSOLE_PREFIX: &str = "exported_prefix";

/// Names and prefixes from this size on get further checks, because a small file can repeat them very often.
const LONG_BYTES: usize = 1 << 10;

/// The keys of a valid file.
pub struct Contents {
    /// All keys begin with it.
    pub prefix: Bytes,
    /// What the user should know about the way in which the file was read.
    pub notes: Vec<String>,
    /// Why the keys may not be all that belong under the prefix.
    pub(crate) objection: Option<String>,
    /// The prefix that an export records.
    pub(crate) exported_prefix: Option<Bytes>,
    /// The range from the first to the last key; `None` without keys.
    span: Option<KeyRange>,
    /// The create revision of each is its line, or the position of its file in `files`.
    names: Sorted,
    /// The names of the files, if they were merged.
    pub(crate) files: Vec<String>,
    has_whole_keys: bool,
}

impl Contents {
    /// Returns the keys in order.
    pub fn keys(&self) -> impl Iterator<Item = Result<Kv>> {
        self.names
            .latest()
            .map(|kv| kv.map(|kv| new_kv(&self.key(&kv), &kv.value, kv.lease)))
    }

    /// Returns the keys of merged files in order. The create revision of each is the position of its file.
    pub(crate) fn merged_keys(&self) -> impl Iterator<Item = Result<Kv>> {
        self.names.iter()
    }

    /// `ends` has the first and the last key.
    pub(crate) fn of_whole_keys(
        prefix: Bytes,
        keys: Sorted,
        files: Vec<String>,
        ends: Option<(Bytes, Bytes)>,
        notes: Vec<String>,
        objection: Option<String>,
    ) -> Contents {
        Contents {
            prefix,
            notes,
            objection,
            exported_prefix: None,
            span: ends.map(|(first, last)| span(first, &last)),
            names: keys,
            files,
            has_whole_keys: true,
        }
    }

    /// Warns that the keys may not be those under the prefix, and keeps a prune from deleting any.
    fn object(&mut self, text: String) {
        self.notes.push(format!("Warning: {text}."));
        self.objection.get_or_insert(text);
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
                    "the key {} is outside --prefix. The file has whole keys, so use a prefix that contains them all, or none",
                    quote(&key)
                )));
            }
            if checks_joints && !matches!(slip, Some(Slip::MissingSlash(_))) {
                slip = joints::slip(&self.prefix, &kv.key).or(slip);
            }
            first.get_or_insert_with(|| key.clone());
            last = (key, line);
        }
        self.notes.extend(repeated);
        match slip {
            Some(Slip::MissingSlash(text)) => return Err(Error::other(text)),
            Some(Slip::DoubleSlash(text)) => self.object(text),
            None => {}
        }
        self.span = first.map(|first| span(first, &last.0));
        Ok(self)
    }
}

pub(crate) fn span(first: Bytes, last: &[u8]) -> KeyRange {
    KeyRange::Interval(first, [last, &[0]].concat().into())
}

/// Receives the parts of a file in any order. Only its end shows which kind of file it is.
pub(super) struct Builder<'a> {
    pub(super) options: &'a Options,
    pub(super) state: State,
    /// Entries at the top level, and the first of their names.
    plain: Sorter,
    first_name: Option<Vec<u8>>,
    /// Whether one of them has a name that no response has.
    has_settings: bool,
    /// Entries of an export or a response.
    listed: Sorter,
    listed_count: u64,
    /// The hashes of its long names.
    long_names: HashSet<u64>,
    pub(super) has_values: bool,
    pub(super) is_consul: bool,
    fields: BTreeMap<&'static str, Vec<u8>>,
    notes: Vec<String>,
    bytes: u64,
    progress: &'a mut dyn FnMut(),
}

impl Sink for Builder<'_> {
    fn state(&mut self) -> &mut State {
        &mut self.state
    }

    fn leaf(&mut self, path: &Path, value: &[u8], _: Leaf) -> Result<()> {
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
        self.has_settings |= !RESPONSE_FIELDS.iter().any(|field| field.as_bytes() == name);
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
            has_settings: false,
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

    /// Makes a console's export one with a prefix and names, if `--prefix` is somewhere else. Its keys are whole, so a
    /// prefix that contains them only says what to prune.
    fn detach_console_prefix(&mut self) -> Result<()> {
        let exported = self
            .fields
            .get(CONSOLE_PREFIX)
            .filter(|_| self.fields.contains_key(KVS));
        let exported = exported.and_then(|text| BASE64_STANDARD.decode(text).ok());
        let Some((named, exported)) = self.options.prefix.as_ref().zip(exported) else {
            return Ok(());
        };
        if exported.starts_with(named) || named.starts_with(&exported) || self.is_partial() {
            return Ok(());
        }
        self.check_response()?;
        let names = Sorter::with_files(self.options.temp_files.clone());
        let whole = std::mem::replace(&mut self.listed, names).finish()?;
        for kv in whole.iter() {
            let kv = kv?;
            let name = kv.key.strip_prefix(&exported[..]).ok_or_else(|| {
                Error::other(format!(
                    "the key {} is outside \"{CONSOLE_PREFIX}\"",
                    quote(&kv.key)
                ))
            })?;
            let encoded = model::encode_key_value(name, kv.create, 0, 1, &kv.value, kv.lease);
            self.listed.push(Kv::decode(encoded).map_err(Error::other)?)?;
        }
        self.first_name = None;
        self.fields = BTreeMap::from([(PREFIX, exported), (KEYS, Vec::new())]);
        Ok(())
    }

    pub(super) fn finish(mut self, format: Format) -> Result<Contents> {
        self.detach_console_prefix()?;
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
            || (!self.json("header")["revision"].is_null() && !self.has_settings);
        let mut notes = self.warnings()?;
        if is_export {
            self.check_export(format)?;
        } else if is_response {
            self.check_response()?;
        } else if format.has_assignments() {
            self.require_keys()?;
        }
        let is_partial = is_response && self.is_partial();
        let recorded = self.fields.get(PREFIX);
        let prefix = self.prefix(&mut notes);
        notes.extend(self.notes);
        if is_export && prefix.len() > LONG_BYTES {
            self.state
                .options
                .check_total(self.listed_count.saturating_mul(prefix.len() as u64))?;
        }
        let keeps_joints =
            is_response || recorded.is_some_and(|recorded| joints::end_alike(recorded, &prefix));
        let mut contents = Contents {
            prefix: prefix.into(),
            notes,
            objection: None,
            exported_prefix: recorded.cloned().map(Bytes::from),
            span: None,
            names: if is_export || is_response {
                self.listed
            } else {
                self.plain
            }
            .finish()?,
            files: Vec::new(),
            has_whole_keys: is_response,
        };
        if is_partial {
            contents.object(
                "the file has only some of the keys, as after 'get --limit'. If you want no others, remove its fields \
                 \"count\" and \"more\""
                    .to_owned(),
            );
        }
        if !is_export && !is_response && !options.exact_prefix && contents.repeats_prefix()? {
            contents.has_whole_keys = self.is_consul;
            // A single folder, such as shop/, can well be the root of a document too.
            if !self.is_consul && contents.prefix.split(|byte| *byte == b'/').count() > 2 {
                let text = format!(
                    "all names already begin with {}, so the keys have it twice. Leave out the prefix, or add --exact-prefix",
                    quote(&contents.prefix)
                );
                contents.object(text);
            }
        }
        let keeps_joints = keeps_joints || contents.has_whole_keys;
        // Java and the shell take the last value.
        contents.check(
            matches!(format, Format::Properties | Format::Env),
            !keeps_joints && !options.exact_prefix,
        )
    }

    /// Returns the reader's warnings, or fails if a line is ambiguous.
    fn warnings(&self) -> Result<Vec<String>> {
        let warnings = self.state.warnings.iter();
        match warnings
            .clone()
            .find(|warning| warning.concern == Concern::Ambiguity)
        {
            Some(ambiguity) => Err(Error::other(ambiguity.to_string())),
            None => Ok(warnings.map(|warning| format!("Warning: {warning}.")).collect()),
        }
    }

    /// Returns the prefix of the keys, and says what becomes of an export's own.
    fn prefix(&self, notes: &mut Vec<String>) -> Vec<u8> {
        let options = self.options;
        let (named, exported) = match (&options.prefix, self.fields.get(PREFIX)) {
            (Some(named), Some(exported)) if named != exported => (named, exported),
            (named, exported) => return named.as_ref().or(exported).cloned().unwrap_or_default(),
        };
        let [from, to] = [exported, named].map(|prefix| quote(prefix));
        if options.keeps_nested_exports && !options.exact_prefix && exported.starts_with(named) {
            notes.push(format!(
                "This export of {from} is under the prefix, so its keys stay there. To copy them to {to}, add --exact-prefix."
            ));
            return exported.clone();
        }
        notes.push(format!("This export of {from} is copied to {to}."));
        named.clone()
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

    /// Returns whether a response has only some of the keys of its range.
    fn is_partial(&self) -> bool {
        let count = self.json("count").as_u64();
        self.json("more") == true || count.is_some_and(|count| count > self.listed_count)
    }

    fn check_response(&self) -> Result<()> {
        if !self.fields.contains_key(KVS) {
            return Err(Error::other(format!("the list \"{KVS}\" is missing")));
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
