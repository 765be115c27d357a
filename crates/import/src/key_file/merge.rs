//! Makes one set of keys of several files.

use crate::key_file::ImportBug;
use crate::key_file::contents::Contents;
use crate::key_file::options::Options;
use crate::key_file::read::Empty;
use crate::prefix::{Kv, Sorter, quote};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::io::{Error, Result};
use support::seeded_bugs::seeded_bug;

/// Collects the keys of several files, none of which has to stay open.
pub struct Merger {
    /// The create revision of each is its position in `names`.
    keys: Sorter,
    names: Vec<String>,
    /// `--prefix`.
    prefix: Option<Bytes>,
    prefixes: BTreeSet<Bytes>,
    /// The prefixes of the exports that `--prefix` moves.
    moved: BTreeSet<Bytes>,
    notes: Vec<String>,
    objection: Option<String>,
}

impl Merger {
    pub fn new(options: &Options) -> Merger {
        Merger {
            keys: Sorter::with_files(options.temp_files.clone()),
            names: Vec::new(),
            prefix: options.prefix.clone().map(Bytes::from),
            prefixes: BTreeSet::new(),
            moved: BTreeSet::new(),
            notes: Vec::new(),
            objection: None,
        }
    }

    /// Takes the result of reading a file. An empty one adds no keys, but may be what a failed command has left, so it
    /// keeps a prune from deleting any.
    #[seeded_bug(ImportBug::PrunesForEmptyFile, self.objection.get_or_insert(..) => ())]
    pub fn add(&mut self, name: &str, contents: Result<Contents>) -> Result<()> {
        let contents = match contents {
            Err(error) if error.get_ref().is_some_and(|cause| cause.is::<Empty>()) => {
                self.notes.push(format!("{name}: {error}."));
                self.objection
                    .get_or_insert(format!("{name}: {error}. Fill it, or remove it"));
                return Ok(());
            }
            contents => contents.map_err(|error| Error::other(format!("{name}: {error}")))?,
        };
        let position = self.names.len() as i64;
        for kv in contents.keys() {
            let kv = kv?;
            let encoded = model::encode_key_value(&kv.key, position, 0, 1, &kv.value, kv.lease);
            self.keys.push(Kv::decode(encoded).map_err(Error::other)?)?;
        }
        let named = |text: String| format!("{name}: {text}");
        self.notes.extend(contents.notes.into_iter().map(named));
        self.objection = self.objection.take().or(contents.objection.map(named));
        self.moved.extend(
            contents
                .exported_prefix
                .filter(|exported| *exported != contents.prefix),
        );
        self.prefixes.insert(contents.prefix);
        self.names.push(name.to_owned());
        Ok(())
    }

    /// Fails if two files define the same key, even with the same value.
    #[seeded_bug(ImportBug::LastFileWins, last.key == kv.key => false)]
    #[seeded_bug(ImportBug::PrunesBetweenExports, self.prefixes.len() > 1 => false)]
    pub fn finish(self) -> Result<Contents> {
        if self.names.is_empty() {
            return Err(Error::other("all files are empty, or have only comments"));
        }
        if let [one, other, ..] = Vec::from_iter(&self.moved)[..] {
            return Err(Error::other(format!(
                "--prefix would mix the exports of {} and {}. Import them one at a time, or leave out --prefix",
                quote(one),
                quote(other)
            )));
        }
        let keys = self.keys.finish()?;
        let mut ends: Option<(Bytes, Kv)> = None;
        for kv in keys.iter() {
            let kv = kv?;
            if let Some((_, last)) = &ends
                && last.key == kv.key
            {
                let [one, other] = [last, &kv].map(|kv| &self.names[kv.create as usize]);
                return Err(Error::other(format!(
                    "the key {} is in both {one} and {other}. Remove it from one of them",
                    quote(&kv.key)
                )));
            }
            ends = Some((ends.map_or_else(|| kv.key.clone(), |(first, _)| first), kv));
        }
        let mut objection = self.objection;
        let prefix = self
            .prefix
            .clone()
            .unwrap_or_else(|| common_folder(&self.prefixes));
        if self.prefix.is_none() && self.prefixes.len() > 1 {
            objection.get_or_insert_with(|| {
                "the files have different prefixes. Name the one to prune with --prefix, or import them one at a time"
                    .to_owned()
            });
        }
        let ends = ends.map(|(first, last)| (first, last.key));
        Ok(Contents::of_whole_keys(
            prefix, keys, self.names, ends, self.notes, objection,
        ))
    }
}

/// Returns the only prefix, or else the longest folder that contains all of them.
fn common_folder(prefixes: &BTreeSet<Bytes>) -> Bytes {
    let mut folder = prefixes.first().cloned().unwrap_or_default();
    while !prefixes.iter().all(|prefix| prefix.starts_with(&folder)) {
        let slash = folder[..folder.len() - 1].iter().rposition(|byte| *byte == b'/');
        folder.truncate(slash.map_or(0, |at| at + 1));
    }
    folder
}
