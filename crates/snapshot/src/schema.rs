//! Converts our rows to etcd's buckets.

use crate::pages::{FileLayout, PageWriter};
use crate::tree::BTreeWriter;
use crate::{Error, Result};
use bytes::Bytes;
use model::{EventKind, LogIndex, Revision, RevisionKey, Term};
use mvcc::{Read, View};
use prost::Message;
use state_machine::Alarms;
use state_machine::membership::rows::Kind;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Bound;
use storage::{ColumnFamily, Cursor, Snapshot};

/// Contents of a backup.
pub struct Source<'a> {
    /// Keys with their history, and all other rows of the store as of the same moment.
    pub view: &'a View,
    /// Index and term of the last raft log entry that the view includes.
    pub applied: (LogIndex, Term),
    /// Raft's configuration at that entry, as an encoded `raftpb.ConfState`; empty if there is none yet.
    pub configuration: &'a [u8],
    /// Storage version such as `3.7.0`; empty if undecided.
    pub version: &'a str,
}

/// Computes the layout of a backup. Reads everything and writes nothing. The same source always has the same layout.
pub fn compute_layout(source: &Source<'_>) -> Result<FileLayout> {
    fill(
        source,
        PageWriter::begin(io::sink(), FileLayout::default())?,
        None,
    )
}

/// Writes a backup of the length that [`compute_layout`] returns, a multiple of 4096. Does not append the hash that
/// etcd's tools expect, and does not sync to disk.
///
/// Fails with [`Error::Corrupt`], at the end, if `layout` is not that of the source.
pub fn write(source: &Source<'_>, layout: FileLayout, out: &mut impl Write) -> Result<()> {
    let found = fill(source, PageWriter::begin(out, layout)?, None)?;
    if found != layout {
        return Err(Error::Corrupt(format!(
            "the two passes over the store gave {} and {} bytes",
            layout.bytes(),
            found.bytes()
        )));
    }
    Ok(())
}

/// Like [`write()`]. Calls `progress` with the bytes written and the total.
pub fn write_with_progress(
    source: &Source<'_>,
    layout: FileLayout,
    out: &mut impl Write,
    progress: &dyn Fn(u64, u64),
) -> Result<()> {
    let progress = &|done| progress(done, layout.bytes());
    write(
        source,
        layout,
        &mut Counted {
            out,
            done: 0,
            progress,
        },
    )
}

struct Counted<'a> {
    out: &'a mut dyn Write,
    done: u64,
    progress: &'a dyn Fn(u64),
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = self.out.write(bytes)?;
        self.done += len as u64;
        (self.progress)(self.done);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Passes puts with their encoded `KeyValue` to a callback, in the order of their revisions, and the same ones each time.
pub type Versions<'a> = &'a dyn Fn(&mut dyn FnMut(RevisionKey, &[u8]) -> io::Result<()>) -> io::Result<()>;

/// Like [`write()`], with `versions` instead of the keys of the source. For test data that no store has to hold.
pub fn write_with_versions(source: &Source<'_>, versions: Versions<'_>, out: &mut impl Write) -> Result<()> {
    let layout = fill(
        source,
        PageWriter::begin(io::sink(), FileLayout::default())?,
        Some(versions),
    )?;
    fill(source, PageWriter::begin(out, layout)?, Some(versions)).map(drop)
}

/// Writes everything after the meta pages.
fn fill<W: Write>(
    source: &Source<'_>,
    pages: PageWriter<W>,
    versions: Option<Versions<'_>>,
) -> Result<FileLayout> {
    let mut file = BboltWriter {
        pages,
        rows: &**source.view.snapshot(),
    };
    // In the order of their names, as the root page requires.
    let buckets = [
        ("alarm", file.alarms()?),
        ("auth", file.auth()?),
        (
            "authRoles",
            file.copy_with_prefix(ColumnFamily::Auth, state_machine::auth::rows::ROLE)?,
        ),
        (
            "authUsers",
            file.copy_with_prefix(ColumnFamily::Auth, state_machine::auth::rows::USER)?,
        ),
        ("cluster", file.cluster()?),
        ("key", file.keys(source.view, versions)?),
        ("lease", file.copy_with_prefix(ColumnFamily::Lease, b"")?),
        ("members", file.members(Kind::Member)?),
        ("members_removed", file.members(Kind::Removed)?),
        ("meta", file.meta(source)?),
    ];
    let mut root = BTreeWriter::new();
    for (name, page) in buckets {
        root.put_bucket(&mut file.pages, name.as_bytes(), page)?;
    }
    let root = root.finish(&mut file.pages)?;
    Ok(file.pages.finish(root)?)
}

/// Writer of a backup. Each method writes a bucket and returns its root page.
struct BboltWriter<'a, W: Write> {
    pages: PageWriter<W>,
    rows: &'a dyn Snapshot,
}

impl<W: Write> BboltWriter<'_, W> {
    /// Writes every version, with its revision as the key.
    fn keys(&mut self, view: &View, versions: Option<Versions<'_>>) -> Result<u64> {
        let mut tree = BTreeWriter::new();
        if let Some(versions) = versions {
            versions(&mut |at, kv| {
                let key = &mut [0; 18];
                tree.put(&mut self.pages, bucket_key(key, at, EventKind::Put), kv)
                    .map_err(io::Error::other)
            })?;
            return tree.finish(&mut self.pages);
        }
        let mut newest = view.compacted().max(Revision::EMPTY_STORE);
        view.export(|at, kind, kv| {
            newest = newest.max(at.main);
            tree.put(&mut self.pages, bucket_key(&mut [0; 18], at, kind), kv)
        })?;
        if newest < view.revision() {
            // etcd derives its revision from its newest row. A deletion without a key changes nothing but that.
            let at = RevisionKey {
                main: view.revision(),
                sub: 0,
            };
            let key = &mut [0; 18];
            tree.put(&mut self.pages, bucket_key(key, at, EventKind::Delete), b"")?;
        }
        tree.finish(&mut self.pages)
    }

    /// Copies the rows of a column family whose keys have `prefix`, and removes it.
    fn copy_with_prefix(&mut self, family: ColumnFamily, prefix: &[u8]) -> Result<u64> {
        let mut tree = BTreeWriter::new();
        let mut cursor = scan_prefix(self.rows, family, prefix)?;
        while let Some((key, value)) = cursor.next()? {
            tree.put(&mut self.pages, &key[prefix.len()..], value)?;
        }
        tree.finish(&mut self.pages)
    }

    fn auth(&mut self) -> Result<u64> {
        let mut rows = Rows::default();
        rows.add(
            "authEnabled",
            self.rows
                .get(ColumnFamily::Auth, state_machine::auth::rows::ENABLED)?,
        );
        // etcd stores the first revision when it creates a database.
        let revision = self
            .rows
            .get(ColumnFamily::Auth, state_machine::auth::rows::REVISION)?;
        rows.add(
            "authRevision",
            Some(revision.unwrap_or_else(|| Bytes::copy_from_slice(&1u64.to_be_bytes()))),
        );
        self.write_sorted(rows)
    }

    fn cluster(&mut self) -> Result<u64> {
        let mut rows = Rows::default();
        rows.add(
            "clusterVersion",
            self.rows
                .get(ColumnFamily::Meta, state_machine::membership::rows::VERSION)?,
        );
        rows.add(
            "downgrade",
            self.rows
                .get(ColumnFamily::Meta, state_machine::membership::rows::DOWNGRADE)?,
        );
        self.write_sorted(rows)
    }

    /// Writes members, or ids of removed members.
    fn members(&mut self, kind: Kind) -> Result<u64> {
        let mut rows = Rows::default();
        let mut cursor = scan_prefix(self.rows, ColumnFamily::Members, kind.prefix())?;
        while let Some((key, value)) = cursor.next()? {
            let id = kind
                .decode_key(key)
                .ok_or_else(|| corrupt(ColumnFamily::Members, key))?;
            let value = if kind == Kind::Removed { b"removed" } else { value };
            rows.add(format!("{:x}", id.0), Some(value));
        }
        drop(cursor);
        self.write_sorted(rows)
    }

    /// Writes alarms, which are keys without values.
    fn alarms(&mut self) -> Result<u64> {
        let mut rows = Rows::default();
        let mut cursor = scan_prefix(self.rows, ColumnFamily::Meta, Alarms::PREFIX)?;
        while let Some((key, _)) = cursor.next()? {
            let alarm = Alarms::decode_row(key).ok_or_else(|| corrupt(ColumnFamily::Meta, key))?;
            rows.add(alarm.encode_to_vec(), Some([]));
        }
        drop(cursor);
        self.write_sorted(rows)
    }

    fn meta(&mut self, source: &Source<'_>) -> Result<u64> {
        let mut rows = Rows::default();
        // Unknown numbers are omitted instead of being stored as zero.
        let number = |number: u64| (number > 0).then(|| number.to_be_bytes());
        rows.add("consistent_index", number(source.applied.0.0));
        rows.add("term", number(source.applied.1.0));
        let compaction = |main: Revision| {
            let at = RevisionKey { main, sub: 0 };
            (main.0 > 0).then(|| bucket_key(&mut [0; 18], at, EventKind::Put).to_vec())
        };
        rows.add("scheduledCompactRev", compaction(source.view.compacted()));
        rows.add(
            "finishedCompactRev",
            compaction(source.view.finished_compact_revision()?),
        );
        rows.add("confState", conf_state(source.configuration)?);
        let version = source.version.as_bytes();
        rows.add("storageVersion", (!version.is_empty()).then_some(version));
        self.write_sorted(rows)
    }

    fn write_sorted(&mut self, rows: Rows) -> Result<u64> {
        let mut tree = BTreeWriter::new();
        for (key, value) in rows.0 {
            tree.put(&mut self.pages, &key, &value)?;
        }
        tree.finish(&mut self.pages)
    }
}

/// Returns the rows whose keys have `prefix`. Its last byte must be below 0xff.
fn scan_prefix<'a>(
    rows: &'a dyn Snapshot,
    family: ColumnFamily,
    prefix: &[u8],
) -> Result<Box<dyn Cursor + 'a>> {
    let mut end = prefix.to_vec();
    let end = match end.last_mut() {
        Some(last) => {
            *last += 1;
            Bound::Excluded(&end[..])
        }
        None => Bound::Unbounded,
    };
    Ok(rows.scan(family, (Bound::Included(prefix), end))?)
}

/// A few rows, to be sorted by key.
#[derive(Default)]
struct Rows(BTreeMap<Vec<u8>, Vec<u8>>);

impl Rows {
    /// Adds a row if it has a value.
    fn add(&mut self, key: impl Into<Vec<u8>>, value: Option<impl AsRef<[u8]>>) {
        if let Some(value) = value {
            self.0.insert(key.into(), value.as_ref().to_vec());
        }
    }
}

/// Returns the key of a version: main, `_`, sub, and for a deletion a `t`.
fn bucket_key(bytes: &mut [u8; 18], at: RevisionKey, kind: EventKind) -> &[u8] {
    bytes[..8].copy_from_slice(&at.main.0.to_be_bytes());
    bytes[8] = b'_';
    bytes[9..17].copy_from_slice(&at.sub.to_be_bytes());
    bytes[17] = b't';
    match kind {
        EventKind::Put => &bytes[..17],
        EventKind::Delete => bytes,
    }
}

/// Converts raft's configuration to etcd's JSON.
fn conf_state(encoded: &[u8]) -> Result<Option<Vec<u8>>> {
    if encoded.is_empty() {
        return Ok(None);
    }
    let invalid = |error: &dyn std::fmt::Display| Error::Corrupt(format!("raft's configuration: {error}"));
    let state = ConfState::decode(encoded).map_err(|error| invalid(&error))?;
    let json = serde_json::to_vec(&state).map_err(|error| invalid(&error))?;
    Ok(Some(json))
}

/// `raftpb.ConfState`.
#[derive(Clone, PartialEq, prost::Message, serde::Serialize, serde::Deserialize)]
pub(crate) struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    learners: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "3")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    voters_outgoing: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "4")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    learners_next: Vec<u64>,
    #[prost(bool, tag = "5")]
    #[serde(default)]
    auto_leave: bool,
}

fn corrupt(family: ColumnFamily, key: &[u8]) -> Error {
    Error::Corrupt(format!(
        "cannot decode row {} of {}",
        key.escape_ascii(),
        family.name()
    ))
}
