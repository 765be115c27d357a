//! Data that queries read: the store of a member, or another server with etcd's API.

use super::budget::Held;
use crate::error::Result;
use bytes::Bytes;
use model::{EventKind, KeyRange, LeaseId, Revision, RevisionKey};
use mvcc::{FoundVersion, Kv, Read, View};
use std::borrow::Borrow;
use std::cell::RefCell;
use std::ops::ControlFlow;

/// Bytes that a query reads from the store at a time. A single value can be larger.
pub(crate) const READ_BYTES: usize = 256 << 10;
/// Changes that one read of the store's history visits. The store reads their values, even those of other keys.
const HISTORY_ROWS: usize = 64;

/// Receives versions. Breaks with the result of `Version::stop`.
pub type VersionVisitor<'a> = dyn FnMut(Version<'_>) -> Result<ControlFlow<Bytes>> + Send + 'a;
/// Receives a change: its position, its type, and the encoded versions after and before it.
pub type ChangeVisitor<'a> = dyn FnMut(RevisionKey, EventKind, Bytes, Bytes) -> Result<()> + 'a;

/// Keys with their history. Each call does a bounded amount of work, and can block. Revision 0 is the latest.
pub trait Source: Send + Sync {
    /// Returns the latest revision. Fails if `revision` cannot be read.
    fn latest(&self, revision: i64) -> Result<i64>;

    /// Returns the oldest revision that can be read, as far as it is known; 0 if nothing was compacted.
    fn oldest(&self) -> i64;

    /// Returns the number of keys in a range.
    fn count_keys(&self, range: &KeyRange) -> Result<i64>;

    /// Visits the first keys of a range, in order. Returns where the rest begins; `None` at the end.
    fn versions(
        &self,
        range: &KeyRange,
        revision: i64,
        with_values: bool,
        visit: &mut VersionVisitor<'_>,
    ) -> Result<Option<Bytes>>;

    /// Visits the first changes that `read` selects, newest first. Returns `before` for the rest; `None` at the end.
    fn history(&self, read: &HistoryRead<'_>, visit: &mut ChangeVisitor<'_>) -> Result<Option<RevisionKey>>;

    /// Like [`history`](Self::history), with only the keys. Can also visit keys that `read` does not select.
    fn history_keys(
        &self,
        read: &HistoryRead<'_>,
        visit: &mut dyn FnMut(&[u8]) -> Result<()>,
    ) -> Result<Option<RevisionKey>> {
        self.history(read, &mut |_, _, kv, _| visit(&Kv::decode(kv)?.key))
    }

    /// Like [`history_keys`](Self::history_keys), with the key and size of each replaced version and each tombstone.
    fn old_versions(
        &self,
        read: &HistoryRead<'_>,
        visit: &mut dyn FnMut(&[u8], usize) -> Result<()>,
    ) -> Result<Option<RevisionKey>> {
        self.history(read, &mut |_, kind, kv, prev_kv| {
            let kv = Kv::decode(kv)?;
            if !prev_kv.is_empty() {
                visit(&kv.key, prev_kv.len())?;
            }
            if kind == EventKind::Delete {
                visit(&kv.key, kv.encoded.len())?;
            }
            Ok(())
        })
    }

    /// Returns at most `max` keys that split a range into parts of similar size; none if that is unknown.
    fn splits(&self, _range: &KeyRange, _max: usize) -> Vec<Bytes> {
        Vec::new()
    }

    /// Returns how many bytes a query should take from one call of [`versions`](Self::versions).
    fn page_bytes(&self) -> usize {
        READ_BYTES
    }
}

/// Leases, among whose keys are those of locks.
pub trait Leases: Send + Sync {
    /// Returns all leases. Calls `reserve` with their number first.
    fn list(&self, reserve: &mut dyn FnMut(usize) -> Result<()>) -> Result<Vec<LeaseId>>;

    /// Visits the keys of each lease, until `visit` returns `false` for that lease.
    fn keys(&self, leases: &[LeaseId], visit: &mut dyn FnMut(LeaseId, &[u8]) -> bool) -> Result<()>;
}

/// Selection of changes.
pub struct HistoryRead<'a> {
    /// The history of a single key ends with the version that the compacted revision can still see.
    pub range: &'a KeyRange,
    /// The parts of the range that the caller may read.
    pub readable: &'a [KeyRange],
    /// Only changes before this position.
    pub before: RevisionKey,
    /// Older changes are not needed.
    pub min_revision: Revision,
    /// Whether the values are needed.
    pub with_values: bool,
}

/// A version of a key whose value has not been copied yet.
pub struct Version<'a>(Form<'a>);

enum Form<'a> {
    Stored(FoundVersion<'a>),
    Received(Kv),
}

impl Version<'_> {
    /// Decodes a `mvccpb.KeyValue`.
    pub fn decode(encoded: Bytes) -> Result<Version<'static>> {
        Ok(Version(Form::Received(Kv::decode(encoded)?)))
    }

    /// Returns the key.
    pub fn key(&self) -> &[u8] {
        match &self.0 {
            Form::Stored(version) => version.key(),
            Form::Received(kv) => &kv.key,
        }
    }

    /// Ends a visit before this version.
    pub(crate) fn stop(self) -> ControlFlow<Bytes> {
        ControlFlow::Break(Bytes::copy_from_slice(self.key()))
    }

    pub(crate) fn modified(&self) -> Result<i64> {
        Ok(match &self.0 {
            Form::Stored(version) => version.modified()?.0,
            Form::Received(kv) => kv.modified,
        })
    }

    pub(crate) fn created(&self) -> Result<i64> {
        Ok(match &self.0 {
            Form::Stored(version) => version.created()?.0,
            Form::Received(kv) => kv.create,
        })
    }

    pub(crate) fn lease(&self) -> Result<i64> {
        Ok(match &self.0 {
            Form::Stored(version) => version.lease()?,
            Form::Received(kv) => kv.lease,
        })
    }

    /// Returns the encoded size with the value.
    pub(crate) fn bytes(&self) -> usize {
        match &self.0 {
            Form::Stored(version) => version.bytes(),
            Form::Received(kv) => kv.encoded.len(),
        }
    }

    /// Charges the key, and copies it.
    pub(crate) fn copy_key(&self, held: &mut Held<'_>) -> Result<Bytes> {
        held.grow(self.key().len() + 4 * size_of::<Bytes>())?;
        Ok(Bytes::copy_from_slice(self.key()))
    }

    /// Charges the whole version, and reads it.
    pub(crate) fn read(self, held: &mut Held<'_>) -> Result<Kv> {
        held.grow(self.bytes() + 3 * size_of::<Kv>())?;
        Ok(match self.0 {
            Form::Stored(version) => Kv::decode(version.full()?.encoded())?,
            Form::Received(kv) => kv,
        })
    }
}

impl<V: Borrow<View> + Send + Sync> Source for V {
    fn latest(&self, revision: i64) -> Result<i64> {
        self.borrow().check_revision(revision)?;
        Ok(self.borrow().revision().0)
    }

    fn oldest(&self) -> i64 {
        self.borrow().compacted().0.max(0)
    }

    fn count_keys(&self, range: &KeyRange) -> Result<i64> {
        Ok(self.borrow().count(range, 0)? as i64)
    }

    fn versions(
        &self,
        range: &KeyRange,
        revision: i64,
        _: bool,
        visit: &mut VersionVisitor<'_>,
    ) -> Result<Option<Bytes>> {
        let mut end = Ok(None);
        self.borrow().visit(range, revision, &mut |version| {
            end = visit(Version(Form::Stored(version))).map(ControlFlow::break_value);
            Ok(match end {
                Ok(None) => ControlFlow::Continue(()),
                _ => ControlFlow::Break(()),
            })
        })?;
        end
    }

    fn history(&self, read: &HistoryRead<'_>, visit: &mut ChangeVisitor<'_>) -> Result<Option<RevisionKey>> {
        let view = self.borrow();
        let wanted = |key: &[u8]| read.readable.iter().any(|range| range.contains(key));
        let part = match read.range {
            KeyRange::Single(key) if !wanted(key) => return Ok(None),
            KeyRange::Single(key) => view.key_history(key, read.before, HISTORY_ROWS, READ_BYTES)?,
            _ => view.history_before(read.range, read.before, HISTORY_ROWS, READ_BYTES, &wanted)?,
        };
        for change in part.changes {
            let at = RevisionKey {
                main: Revision(Kv::decode(change.kv.clone())?.modified),
                sub: change.sub,
            };
            visit(at, change.kind, change.kv, change.prev_kv)?;
        }
        Ok(part.next)
    }

    fn history_keys(
        &self,
        read: &HistoryRead<'_>,
        visit: &mut dyn FnMut(&[u8]) -> Result<()>,
    ) -> Result<Option<RevisionKey>> {
        let state = RefCell::new((visit, Ok(())));
        // No change is wanted, so that no value is copied.
        let wanted = |key: &[u8]| {
            let (visit, result) = &mut *state.borrow_mut();
            if result.is_ok() {
                *result = visit(key);
            }
            false
        };
        let view = self.borrow();
        let part = view.history_before(read.range, read.before, HISTORY_ROWS, READ_BYTES, &wanted)?;
        state.into_inner().1.map(|()| part.next)
    }

    fn old_versions(
        &self,
        read: &HistoryRead<'_>,
        visit: &mut dyn FnMut(&[u8], usize) -> Result<()>,
    ) -> Result<Option<RevisionKey>> {
        let mut result = Ok(());
        let next =
            self.borrow()
                .old_versions_before(read.range, read.before, READ_BYTES, &mut |key, bytes| {
                    if result.is_ok() {
                        result = visit(key, bytes);
                    }
                })?;
        result.map(|()| next)
    }

    fn splits(&self, range: &KeyRange, max: usize) -> Vec<Bytes> {
        self.borrow().split_points(range, max)
    }
}
