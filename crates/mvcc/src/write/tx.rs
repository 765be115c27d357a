//! Execution of one request.

use crate::change::earlier_prev_kv;
use crate::format::kv::Fields;
use crate::format::{EncodedChange, PreviousVersion, ReplacedRow, Row};
use crate::history::key_span::KeySpan;
use crate::read::reader::Reader;
use crate::read::version::{Arena, Order};
use crate::{Error, KeyChange, Kv, Read, ReadMemory, Result, RevisionChanges, View, Writer};
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{EventKind, KeyRange, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use storage::Batch;

/// Larger previous versions are shared with watchers instead of copied.
const COPIED_BYTES_MAX: usize = 1 << 10;
/// A delete reads at most this many keys at a time, and about this many bytes.
const SCANNED_KEYS_MAX: usize = if cfg!(debug_assertions) { 7 } else { 1024 };
const SCANNED_BYTES_MAX: usize = 1 << 20;

/// A request that is being executed. All its changes get one revision, the current one plus 1. Reads see its own
/// changes. There is no rollback, so validate before writing. Dropping it ends the request as [`Tx::finish`] does.
pub struct Tx<'a> {
    writer: &'a mut Writer,
    /// Committed state that the writer's uncommitted changes build on.
    base: Arc<View>,
    /// Revision of the changes.
    revision: Revision,
    /// Number of changes.
    count: i64,
    changes: Changes,
    /// The part of [`Writer::unwritten_bytes`] that belongs to earlier requests.
    earlier_bytes: usize,
}

/// What watchers learn about the changes.
enum Changes {
    Kept(Vec<KeyChange>),
    /// They are too large, so watchers read them from the history.
    Spilled(KeySpan),
}

/// State of a key in `current` before a change.
enum PreviousState {
    Nothing,
    /// The tombstone of the deletion at this revision.
    Tombstone(RevisionKey),
    Version(Version),
}

struct Version {
    /// May lack its value, if nobody needs that.
    kv: Kv,
    full_len: u64,
    at: RevisionKey,
}

impl<'a> Tx<'a> {
    pub(crate) fn new(writer: &'a mut Writer, base: Arc<View>) -> Tx<'a> {
        let revision = writer.revision().next();
        Tx {
            earlier_bytes: writer.unwritten_bytes,
            writer,
            base,
            revision,
            count: 0,
            changes: Changes::Kept(Vec::new()),
        }
    }

    /// Sets `key`; `lease` is 0 for none. Returns the previous version.
    pub fn put(&mut self, key: Bytes, value: Bytes, lease: i64) -> Result<Option<Kv>> {
        let result = self.write_put(&key, &value, lease);
        self.fail_on_error(result)
    }

    /// Deletes every key in the range. Returns the previous versions in key order.
    pub fn delete_range(&mut self, range: &KeyRange) -> Result<Vec<Kv>> {
        let mut deleted = Vec::new();
        self.delete_each(range, true, &mut |kv, _| {
            deleted.push(kv);
            true
        })?;
        Ok(deleted)
    }

    /// Deletes every key in the range, and passes its previous version to `visit`, together with the open batch. The
    /// version is sure to have its value only if `wants_values`, and until `visit` returns false.
    #[doc(hidden)]
    pub fn delete_each(
        &mut self,
        range: &KeyRange,
        wants_values: bool,
        visit: &mut dyn FnMut(Kv, &mut Batch) -> bool,
    ) -> Result<()> {
        let result = self.write_deletes(range, wants_values, visit);
        self.fail_on_error(result)
    }

    /// Returns the same as [`Writer::batch`].
    #[doc(hidden)]
    pub fn batch(&mut self) -> &mut Batch {
        self.writer.batch()
    }

    /// Executes [`Read::range`] and charges the response to `memory` while it is collected.
    pub fn range_charged(
        &self,
        request: &RangeRequest,
        memory: Option<&dyn ReadMemory>,
    ) -> Result<RangeResponse> {
        let reader = Reader {
            memory,
            ..self.reader()
        };
        reader.range(request)
    }

    /// Returns whether the request has changed anything.
    pub fn changed(&self) -> bool {
        self.count > 0
    }

    /// Ends the request. Returns its revision, or the current one if it changed nothing.
    pub fn finish(self) -> Revision {
        self.revision()
    }

    fn write_put(&mut self, key: &[u8], value: &[u8], lease: i64) -> Result<Option<Kv>> {
        self.check_writable()?;
        let previous = self.previous(key, true)?;
        let (create, version) = match &previous {
            PreviousState::Version(previous) => (previous.kv.create, previous.kv.version + 1),
            PreviousState::Tombstone(_) | PreviousState::Nothing => (self.revision.0, 1),
        };
        let fields = Fields {
            key,
            create,
            modified: self.revision.0,
            version,
            value,
            lease,
        };
        self.write(EventKind::Put, &fields, &previous)?;
        Ok(previous.into_kv())
    }

    fn write_deletes(
        &mut self,
        range: &KeyRange,
        mut wants_values: bool,
        visit: &mut dyn FnMut(Kv, &mut Batch) -> bool,
    ) -> Result<()> {
        self.check_writable()?;
        let mut next = Some(range.start().clone());
        while let Some(from) = next.take() {
            let with_values = wants_values || matches!(self.changes, Changes::Kept(_));
            let live;
            (live, next) = match range {
                KeyRange::Single(key) => (vec![self.previous(key, with_values)?], None),
                _ if range.is_empty() => break,
                _ => self.next_versions(&from, range.bounds().1, with_values)?,
            };
            for previous in live {
                let PreviousState::Version(version) = &previous else {
                    continue;
                };
                let fields = Fields {
                    key: &version.kv.key,
                    modified: self.revision.0,
                    ..Fields::default()
                };
                self.write(EventKind::Delete, &fields, &previous)?;
                wants_values &= previous
                    .into_kv()
                    .is_some_and(|kv| visit(kv, self.writer.batch()));
            }
        }
        Ok(())
    }

    /// Returns the first live versions of a range, and the key at which it continues.
    fn next_versions(
        &self,
        from: &[u8],
        end: Bound<&[u8]>,
        with_values: bool,
    ) -> Result<(Vec<PreviousState>, Option<Bytes>)> {
        let (mut live, mut next, mut bytes) = (Vec::new(), None, 0);
        let (reader, mut arena) = (self.reader(), Arena::default());
        reader.visit(
            (Bound::Included(from), end),
            Order::Ascending,
            reader.revision,
            |key, found| {
                if live.len() == SCANNED_KEYS_MAX || bytes >= SCANNED_BYTES_MAX {
                    next = Some(Bytes::copy_from_slice(key));
                    return Ok(ControlFlow::Break(()));
                }
                let (sub, full_len) = (found.sub, found.full_len() as u64);
                let kv = match with_values {
                    true => found.into_bytes(&mut arena)?,
                    false => arena.copy(found.head()),
                };
                bytes += kv.len();
                live.push(PreviousState::version(kv, full_len, sub)?);
                Ok(ControlFlow::Continue(()))
            },
        )?;
        Ok((live, next))
    }

    fn previous(&self, key: &[u8], with_value: bool) -> Result<PreviousState> {
        let reader = self.reader();
        let Some(row) = reader.row(key)? else {
            return Ok(PreviousState::Nothing);
        };
        let parsed = Row::parse(&row)?;
        if parsed.is_live() {
            let kv = match with_value {
                true => reader.version(&row, &parsed)?,
                false => row.slice_ref(parsed.kv),
            };
            PreviousState::version(kv, parsed.kv_len(), parsed.sub)
        } else {
            parsed.at().map(PreviousState::Tombstone)
        }
    }

    fn write(&mut self, kind: EventKind, fields: &Fields<'_>, previous: &PreviousState) -> Result<()> {
        if self.writer.unwritten_bytes - self.earlier_bytes > self.writer.revision_bytes_max() {
            self.spill()?;
        }
        let at = RevisionKey {
            main: self.revision,
            sub: self.count,
        };
        let superseded = previous.superseded();
        let prev_kv = match (&self.changes, previous) {
            (Changes::Spilled(_), _) => Bytes::new(),
            _ if fields.is_creation(kind) => Bytes::new(),
            (Changes::Kept(changes), PreviousState::Version(previous))
                if previous.at.main == self.revision =>
            {
                earlier_prev_kv(changes, fields.key)
            }
            // Watchers keep it for a while. A cached row is cheaper to free at the commit, while the processor has it.
            (_, PreviousState::Version(previous)) if previous.kv.encoded.len() <= COPIED_BYTES_MAX => {
                self.writer.arena.copy(&previous.kv.encoded)
            }
            (_, PreviousState::Version(previous)) => previous.kv.encoded.clone(),
            (_, PreviousState::Tombstone(_) | PreviousState::Nothing) => Bytes::new(),
        };
        let encoded = EncodedChange::encode(kind, at, superseded, fields);
        let change = self.writer.add(kind, at, superseded, encoded, prev_kv)?;
        self.count += 1;
        match &mut self.changes {
            // Most requests change one key, and the watch hub keeps this list for a while. A push would allocate room
            // for four.
            Changes::Kept(changes) if changes.is_empty() => *changes = vec![change],
            Changes::Kept(changes) => changes.push(change),
            Changes::Spilled(span) => span.add(&change.key),
        }
        Ok(())
    }

    #[cold]
    fn spill(&mut self) -> Result<()> {
        if let Changes::Kept(changes) = &self.changes {
            let mut span = KeySpan::default();
            changes.iter().for_each(|change| span.add(&change.key));
            self.changes = Changes::Spilled(span);
        }
        self.earlier_bytes = 0;
        self.base = self.writer.spill()?;
        Ok(())
    }

    fn check_writable(&self) -> Result<()> {
        match self.writer.failed {
            true => Err(Error::Failed),
            false => Ok(()),
        }
    }

    /// Fails the writer after an error: an incomplete request must never be committed.
    fn fail_on_error<T>(&mut self, result: Result<T>) -> Result<T> {
        self.writer.failed |= result.is_err();
        result
    }

    fn reader(&self) -> Reader<'_> {
        self.writer.reader(&self.base, self.revision())
    }
}

impl Drop for Tx<'_> {
    fn drop(&mut self) {
        if self.changed() {
            let revision = self.revision;
            self.writer.meta.revision = revision;
            match std::mem::replace(&mut self.changes, Changes::Kept(Vec::new())) {
                Changes::Kept(changes) => self
                    .writer
                    .changes
                    .push(Arc::new(RevisionChanges { revision, changes })),
                Changes::Spilled(span) => self.writer.large = Some((revision, span)),
            }
        }
    }
}

impl PreviousState {
    fn version(kv: Bytes, full_len: u64, sub: i64) -> Result<PreviousState> {
        let kv = Kv::decode(kv)?;
        let at = RevisionKey {
            main: Revision(kv.modified),
            sub,
        };
        Ok(PreviousState::Version(Version { kv, full_len, at }))
    }

    fn superseded(&self) -> Option<ReplacedRow> {
        match self {
            PreviousState::Nothing => None,
            PreviousState::Tombstone(at) => Some(ReplacedRow::Tombstone(*at)),
            PreviousState::Version(version) => Some(ReplacedRow::Version(PreviousVersion {
                at: version.at,
                kv_len: version.full_len,
            })),
        }
    }

    fn into_kv(self) -> Option<Kv> {
        match self {
            PreviousState::Version(version) => Some(version.kv),
            PreviousState::Tombstone(_) | PreviousState::Nothing => None,
        }
    }
}

impl Read for Tx<'_> {
    fn revision(&self) -> Revision {
        if self.changed() {
            self.revision
        } else {
            self.writer.revision()
        }
    }

    fn compacted(&self) -> Revision {
        self.writer.compacted()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Kv>> {
        self.reader().get(key)
    }

    fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.reader().range(request)
    }

    fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()> {
        self.reader().scan(range, visit)
    }

    fn count(&self, range: &KeyRange, revision: i64) -> Result<u64> {
        self.reader().count(range, revision)
    }
}
