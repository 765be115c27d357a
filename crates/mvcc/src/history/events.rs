//! Reads events back from the log. Keys come first, and previous versions are read only on request.

use crate::format::kv::Fields;
use crate::format::{LogRow, PreviousVersion, log_revision};
use crate::read::version::read_from_log;
use crate::{KeyChange, Result, RevisionChanges, View};
use bytes::Bytes;
use model::{EventKind, Rejection, Revision, RevisionKey};
use prost::encoding::encoded_len_varint;
use std::collections::HashMap;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::{Arc, OnceLock};
use storage::{ColumnFamily, Cursor};

/// Limits of one read of the history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChangesLimit {
    /// Maximum number of revisions.
    pub revisions: usize,
    /// Reading stops after the revision that reaches this many bytes.
    pub bytes: usize,
}

/// Reads events from views that have the same compacted revision.
#[derive(Default)]
pub struct EventReader {
    /// Read when the first event of that revision is wanted.
    compacted: OnceLock<CompactedRevision>,
}

/// What it takes to recognize the last change of each key in the compacted revision.
#[derive(Default)]
struct CompactedRevision {
    /// Only then can a key have several changes.
    has_puts: bool,
    /// The position of the last delete of each key that the same revision had put.
    last_deletes: HashMap<Vec<u8>, i64>,
}

/// A row of the log.
pub struct StoredEvent<'a> {
    /// Its revision, and its position in that.
    pub at: RevisionKey,
    /// The changed key.
    pub key: &'a [u8],
    record: LogRow<'a>,
    view: &'a View,
    reader: &'a EventReader,
}

/// Is called with each event until it breaks.
pub(super) type Visitor<'a> = dyn FnMut(&StoredEvent<'_>) -> Result<ControlFlow<()>> + 'a;

impl EventReader {
    /// Passes the events at `positions` to `visit`, in order. Check [`StoredEvent::is_superseded`] before sending one.
    pub fn visit(&self, view: &View, positions: Range<RevisionKey>, visit: &mut Visitor<'_>) -> Result<()> {
        if positions.start.main < view.compacted {
            return Err(Rejection::Compacted.into());
        }
        let mut rows = scan(view, positions)?;
        while let Some((row_key, row)) = rows.next()? {
            let at = log_revision(row_key)?;
            if view.gaps.ends_at(at.main) {
                continue;
            }
            let record = LogRow::parse(row)?;
            let event = StoredEvent {
                at,
                key: Fields::parse_key(record.row.kv)?,
                record,
                view,
                reader: self,
            };
            if visit(&event)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn compacted(&self, view: &View) -> Result<&CompactedRevision> {
        if let Some(known) = self.compacted.get() {
            return Ok(known);
        }
        let [start, end] = [0, i64::MAX].map(|sub| RevisionKey {
            main: view.compacted,
            sub,
        });
        let (mut found, mut rows) = (CompactedRevision::default(), scan(view, start..end)?);
        while let Some((_, row)) = rows.next()? {
            let LogRow { replaced, row, .. } = LogRow::parse(row)?;
            found.has_puts |= row.is_live();
            if !row.is_live() && replaced.is_some_and(|replaced| replaced.at.main == view.compacted) {
                found
                    .last_deletes
                    .insert(Fields::parse(row.kv)?.key.to_vec(), row.sub);
            }
        }
        Ok(self.compacted.get_or_init(|| found))
    }
}

fn scan(view: &View, positions: Range<RevisionKey>) -> Result<Box<dyn Cursor + '_>> {
    let (start, end) = (positions.start.encode(), positions.end.encode());
    Ok(view.snapshot.scan(
        ColumnFamily::Log,
        (Bound::Included(&start), Bound::Excluded(&end)),
    )?)
}

impl StoredEvent<'_> {
    /// Returns whether it is a put or a delete.
    pub fn kind(&self) -> EventKind {
        self.record.row.kind
    }

    /// Returns whether the compacted revision changed the key again. Such an event may or may not be removed yet.
    pub fn is_superseded(&self) -> Result<bool> {
        if self.at.main != self.view.compacted {
            return Ok(false);
        }
        let compacted = self.reader.compacted(self.view)?;
        if compacted.has_puts {
            let last = self
                .view
                .reader()
                .get_at(self.key, self.at.main)?
                .map(|version| version.sub);
            if last != self.record.row.is_live().then_some(self.at.sub) {
                return Ok(true);
            }
        }
        Ok(compacted
            .last_deletes
            .get(self.key)
            .is_some_and(|last| self.at.sub < *last))
    }

    /// Returns whether its previous version is compacted.
    pub fn has_lost_previous(&self) -> Result<bool> {
        Ok(self.at.main == self.view.compacted && !self.is_creation()?)
    }

    fn is_creation(&self) -> Result<bool> {
        Ok(Fields::parse(self.record.row.kv)?.is_creation(self.kind()))
    }

    /// Returns the length of [`StoredEvent::encode`], without reading the previous version.
    pub fn encoded_len(&self, with_previous: bool) -> Result<usize> {
        let field =
            |previous: PreviousVersion| 1 + encoded_len_varint(previous.kv_len) + previous.kv_len as usize;
        let previous = if with_previous { self.previous()? } else { None };
        Ok(self.record.event.len() + previous.map_or(0, field))
    }

    /// Returns the encoded `mvccpb.Event`.
    pub fn encode(&self, with_previous: bool) -> Result<Bytes> {
        let previous = if with_previous {
            self.read_previous()?
        } else {
            Bytes::new()
        };
        Ok(model::encode_event(self.kind(), self.record.row.kv, &previous))
    }

    fn read_previous(&self) -> Result<Bytes> {
        match self.previous()? {
            Some(previous) => read_from_log(&*self.view.snapshot, previous.at),
            None => Ok(Bytes::new()),
        }
    }

    /// Locates the version before this revision. As in etcd, earlier changes of the same transaction do not count.
    fn previous(&self) -> Result<Option<PreviousVersion>> {
        if self.at.main == self.view.compacted || self.is_creation()? {
            return Ok(None);
        }
        if self
            .record
            .replaced
            .is_none_or(|replaced| replaced.at.main != self.at.main)
        {
            return Ok(self.record.replaced);
        }
        let Some(version) = self
            .view
            .reader()
            .get_at(self.key, Revision(self.at.main.0 - 1))?
        else {
            return Ok(None);
        };
        let at = RevisionKey {
            main: Revision(Fields::parse(version.head())?.modified),
            sub: version.sub,
        };
        Ok(Some(PreviousVersion {
            at,
            kv_len: version.full_len() as u64,
        }))
    }

    fn to_change(&self) -> Result<KeyChange> {
        let event = Bytes::copy_from_slice(self.record.event);
        let kv = event.slice(event.len() - self.record.row.kv.len()..);
        Ok(KeyChange {
            key: kv.slice_ref(Fields::parse(&kv)?.key),
            kind: self.kind(),
            sub: self.at.sub,
            event,
            kv,
            prev_kv: self.read_previous()?,
        })
    }
}

pub(crate) fn changes(view: &View, from: Revision, limit: ChangesLimit) -> Result<Vec<Arc<RevisionChanges>>> {
    let (mut found, mut bytes) = (Vec::<RevisionChanges>::new(), 0);
    let [start, end] =
        [(from, 0), (Revision(i64::MAX), i64::MAX)].map(|(main, sub)| RevisionKey { main, sub });
    EventReader::default().visit(view, start..end, &mut |event| {
        if event.is_superseded()? {
            return Ok(ControlFlow::Continue(()));
        }
        let revision = event.at.main;
        if found.last().is_none_or(|last| last.revision != revision) {
            if !found.is_empty() && (found.len() >= limit.revisions || bytes >= limit.bytes) {
                return Ok(ControlFlow::Break(()));
            }
            found.push(RevisionChanges {
                revision,
                changes: Vec::new(),
            });
        }
        let (change, last) = (event.to_change()?, found.len() - 1);
        bytes += change.bytes();
        found[last].changes.push(change);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found.into_iter().map(Arc::new).collect())
}
