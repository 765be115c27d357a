//! Execution of one request.

use crate::change::earlier_prev_kv;
use crate::format::kv::Fields;
use crate::format::{EncodedChange, PreviousVersion, ReplacedRow, Row};
use crate::read::reader::Reader;
use crate::read::version::{Arena, Order};
use crate::{Error, KeyChange, Kv, Read, ReadMemory, Result, RevisionChanges, View, Writer};
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{EventKind, KeyRange, Revision, RevisionKey};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Larger previous versions are shared with watchers instead of copied.
const COPIED_BYTES_MAX: usize = 1 << 10;

/// A request that is being executed. All its changes get one revision, the current one plus 1. Reads see its own
/// changes. There is no rollback, so validate before writing. Dropping it ends the request as [`Tx::finish`] does.
pub struct Tx<'a> {
    writer: &'a mut Writer,
    /// Committed state that the writer's uncommitted changes build on.
    base: Arc<View>,
    /// Revision of the changes.
    revision: Revision,
    changes: Vec<KeyChange>,
}

/// State of a key in `current` before a change.
enum PreviousState {
    Nothing,
    /// The tombstone of the deletion at this revision.
    Tombstone(RevisionKey),
    Version(Version),
}

struct Version {
    kv: Kv,
    at: RevisionKey,
}

impl<'a> Tx<'a> {
    pub(crate) fn new(writer: &'a mut Writer, base: Arc<View>) -> Tx<'a> {
        let revision = writer.revision().next();
        Tx {
            writer,
            base,
            revision,
            changes: Vec::new(),
        }
    }

    /// Sets `key`; `lease` is 0 for none. Returns the previous version.
    pub fn put(&mut self, key: Bytes, value: Bytes, lease: i64) -> Result<Option<Kv>> {
        let result = self.write_put(&key, &value, lease);
        self.fail_on_error(result)
    }

    /// Deletes every key in the range. Returns the previous versions in key order.
    pub fn delete_range(&mut self, range: &KeyRange) -> Result<Vec<Kv>> {
        let result = self.write_deletes(range);
        self.fail_on_error(result)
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
        !self.changes.is_empty()
    }

    /// Ends the request. Returns its revision, or the current one if it changed nothing.
    pub fn finish(self) -> Revision {
        self.revision()
    }

    fn write_put(&mut self, key: &[u8], value: &[u8], lease: i64) -> Result<Option<Kv>> {
        self.check_writable()?;
        let previous = self.previous(key)?;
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

    fn write_deletes(&mut self, range: &KeyRange) -> Result<Vec<Kv>> {
        self.check_writable()?;
        let mut live = Vec::new();
        if let KeyRange::Single(key) = range {
            live.push(self.previous(key)?);
        } else {
            let mut arena = Arena::default();
            let reader = self.reader();
            reader.visit(range.bounds(), Order::Ascending, reader.revision, |_, found| {
                let sub = found.sub;
                live.push(PreviousState::version(found.into_bytes(&mut arena)?, sub)?);
                Ok(ControlFlow::Continue(()))
            })?;
        }
        let mut deleted = Vec::with_capacity(live.len());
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
            deleted.extend(previous.into_kv());
        }
        Ok(deleted)
    }

    fn previous(&self, key: &[u8]) -> Result<PreviousState> {
        let reader = self.reader();
        let Some(row) = reader.row(key)? else {
            return Ok(PreviousState::Nothing);
        };
        let parsed = Row::parse(&row)?;
        if parsed.is_live() {
            PreviousState::version(reader.version(&row, &parsed)?, parsed.sub)
        } else {
            parsed.at().map(PreviousState::Tombstone)
        }
    }

    fn write(&mut self, kind: EventKind, fields: &Fields<'_>, previous: &PreviousState) -> Result<()> {
        let at = RevisionKey {
            main: self.revision,
            sub: self.changes.len() as i64,
        };
        let superseded = previous.superseded();
        let prev_kv = match previous {
            _ if fields.is_creation(kind) => Bytes::new(),
            _ if self.changed_before(fields.key) => earlier_prev_kv(&self.changes, fields.key),
            // Watchers keep it for a while. A cached row is cheaper to free at the commit, while the processor has it.
            PreviousState::Version(previous) if previous.kv.encoded.len() <= COPIED_BYTES_MAX => {
                self.writer.arena.copy(&previous.kv.encoded)
            }
            PreviousState::Version(previous) => previous.kv.encoded.clone(),
            PreviousState::Tombstone(_) | PreviousState::Nothing => Bytes::new(),
        };
        let encoded = EncodedChange::encode(kind, at, superseded, fields);
        let change = self.writer.add(kind, at, superseded, encoded, prev_kv)?;
        if self.changes.is_empty() {
            // Most requests change one key, and the watch hub keeps this list for a while. By default, the first push
            // would allocate room for four.
            self.changes.reserve_exact(1);
        }
        self.changes.push(change);
        Ok(())
    }

    /// Returns whether this request has already changed `key`.
    fn changed_before(&self, key: &[u8]) -> bool {
        if self.changes.is_empty() {
            return false;
        }
        let versions = self.writer.overlay.get(key);
        versions.is_some_and(|versions| versions.newest().at.main == self.revision)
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
            let (revision, changes) = (self.revision, std::mem::take(&mut self.changes));
            self.writer.meta.revision = revision;
            self.writer
                .changes
                .push(Arc::new(RevisionChanges { revision, changes }));
        }
    }
}

impl PreviousState {
    fn version(kv: Bytes, sub: i64) -> Result<PreviousState> {
        let kv = Kv::decode(kv)?;
        let at = RevisionKey {
            main: Revision(kv.modified),
            sub,
        };
        Ok(PreviousState::Version(Version { kv, at }))
    }

    fn superseded(&self) -> Option<ReplacedRow> {
        match self {
            PreviousState::Nothing => None,
            PreviousState::Tombstone(at) => Some(ReplacedRow::Tombstone(*at)),
            PreviousState::Version(version) => Some(ReplacedRow::Version(PreviousVersion {
                at: version.at,
                kv_len: version.kv.encoded.len() as u64,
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
