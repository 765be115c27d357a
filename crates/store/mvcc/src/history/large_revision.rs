//! Reads the events of a revision that is too large to hold in memory.

use super::events::{self, ChangesLimit};
use super::key_span::KeySpan;
use crate::format::kv::Fields;
use crate::format::{LogRow, PreviousVersion, log_revision};
use crate::read::version::read_from_log;
use crate::{Result, RevisionChanges, Store, View, Writer};
use bytes::Bytes;
use model::{EventKind, KeyRange, Rejection, Revision, RevisionKey};
use parking_lot::Mutex;
use prost::encoding::encoded_len_varint;
use std::collections::HashMap;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::{ColumnFamily, Cursor};

/// Changes in one part. A watcher reads only the parts that can have its keys.
const PART_CHANGES: i64 = if cfg!(debug_assertions) { 3 } else { 512 };

/// Result of [`Store::history`].
#[doc(hidden)]
pub enum History {
    /// Whole revisions.
    Changes(Vec<Arc<RevisionChanges>>),
    /// The first revision is large.
    Large(LargeRevision),
}

impl Store {
    /// Like [`View::changes`], but within [`Store::limit_revision_bytes`].
    #[doc(hidden)]
    pub fn history(&self, view: &Arc<View>, from: Revision, limit: ChangesLimit) -> Result<History> {
        let bytes_max = self.shared.revision_bytes_max.load(Ordering::Relaxed);
        Ok(match events::changes(view, from, limit, bytes_max)? {
            (changes, Some(large)) if changes.is_empty() => {
                History::Large(LargeRevision::new(self.clone(), view.clone(), large, None))
            }
            (changes, _) => History::Changes(changes),
        })
    }
}

impl Writer {
    /// Returns the last revision whose changes a commit has left out. Call right after the commit.
    #[doc(hidden)]
    pub fn take_large_revision(&mut self) -> Option<LargeRevision> {
        let (revision, span) = self.large.take()?;
        let store = Store {
            shared: self.shared.clone(),
        };
        Some(LargeRevision::new(store, self.view(), revision, Some(span)))
    }
}

/// A revision whose events stay in the store. It holds a view at first, so a compaction does not take them away.
#[doc(hidden)]
pub struct LargeRevision {
    store: Store,
    revision: Revision,
    /// Whether it is the compacted revision, which has no previous versions.
    is_oldest: bool,
    /// `None` if unknown.
    span: Option<KeySpan>,
    view: Mutex<Option<Arc<View>>>,
    /// Built by the first reader.
    parts: Mutex<Option<Arc<Parts>>>,
}

#[derive(Default)]
struct Parts {
    spans: Vec<KeySpan>,
    /// Only then can a key have several changes.
    has_puts: bool,
    /// In the compacted revision, the position of the last delete of each key that the same revision had put.
    last_deletes: HashMap<Vec<u8>, i64>,
}

/// An event of a [`LargeRevision`]. Its previous version is read only to encode it.
#[doc(hidden)]
pub struct StoredEvent<'a> {
    view: &'a View,
    record: LogRow<'a>,
    previous: Option<PreviousVersion>,
}

impl StoredEvent<'_> {
    /// Returns whether it is a put or a delete.
    pub fn kind(&self) -> EventKind {
        self.record.row.kind
    }

    /// Returns its position in the revision.
    pub fn sub(&self) -> i64 {
        self.record.row.sub
    }

    /// Returns the length of [`StoredEvent::encode`].
    pub fn encoded_len(&self) -> usize {
        let field =
            |previous: PreviousVersion| 1 + encoded_len_varint(previous.kv_len) + previous.kv_len as usize;
        self.record.event.len() + self.previous.map_or(0, field)
    }

    /// Returns the encoded `mvccpb.Event`.
    pub fn encode(&self) -> Result<Bytes> {
        let previous = self
            .previous
            .map(|previous| read_from_log(&*self.view.snapshot, previous.at));
        Ok(model::encode_event(
            self.kind(),
            self.record.row.kv,
            &previous.transpose()?.unwrap_or_default(),
        ))
    }
}

impl LargeRevision {
    fn new(store: Store, view: Arc<View>, revision: Revision, span: Option<KeySpan>) -> LargeRevision {
        LargeRevision {
            store,
            revision,
            is_oldest: view.compacted >= revision,
            span,
            view: Mutex::new(Some(view)),
            parts: Mutex::default(),
        }
    }

    /// Returns its number.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns false if it certainly changes no key in the range. Does not read the store.
    pub fn may_change(&self, range: &KeyRange) -> bool {
        self.span.as_ref().is_none_or(|span| span.overlaps(range))
    }

    /// Drops the view, which keeps the store from freeing space. Reads then fail after a compaction of this revision.
    pub fn release_view(&self) {
        *self.view.lock() = None;
    }

    /// Passes the events for a range to `visit` until it breaks, from the position `from` on.
    pub fn visit(
        &self,
        range: &KeyRange,
        from: i64,
        with_previous: bool,
        visit: &mut dyn FnMut(StoredEvent<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let view = &*self.view.lock().clone().unwrap_or_else(|| self.store.view());
        if view.compacted > self.revision || view.compacted == self.revision && !self.is_oldest {
            return Err(Rejection::Compacted.into());
        }
        let (parts, reader) = (self.parts(view)?, view.reader());
        let spans = (0..).zip(&parts.spans).skip((from / PART_CHANGES) as usize);
        for (part, _) in spans.filter(|(_, span)| span.overlaps(range)) {
            let mut rows = self.scan(view, from.max(part * PART_CHANGES)..(part + 1) * PART_CHANGES)?;
            while let Some((_, row)) = rows.next()? {
                let record = LogRow::parse(row)?;
                let fields = Fields::parse(record.row.kv)?;
                let key = fields.key;
                if !range.contains(key) {
                    continue;
                }
                // Of a key's changes in the compacted revision, only the last is sure to remain.
                if self.is_oldest && parts.has_puts {
                    let last = reader.get_at(key, self.revision)?.map(|version| version.sub);
                    if last != record.row.is_live().then_some(record.row.sub) {
                        continue;
                    }
                }
                if parts
                    .last_deletes
                    .get(key)
                    .is_some_and(|last| record.row.sub < *last)
                {
                    continue;
                }
                let previous = match record.replaced.filter(|_| with_previous && !self.is_oldest) {
                    _ if fields.is_creation(record.row.kind) => None,
                    Some(replaced) if replaced.at.main == self.revision => self.version_before(view, key)?,
                    replaced => replaced,
                };
                if visit(StoredEvent {
                    view,
                    record,
                    previous,
                })?
                .is_break()
                {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// As in etcd, earlier changes of the same transaction do not count as previous versions.
    fn version_before(&self, view: &View, key: &[u8]) -> Result<Option<PreviousVersion>> {
        let Some(version) = view.reader().get_at(key, Revision(self.revision.0 - 1))? else {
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

    fn parts(&self, view: &View) -> Result<Arc<Parts>> {
        let mut known = self.parts.lock();
        if let Some(parts) = &*known {
            return Ok(parts.clone());
        }
        let (mut parts, mut rows) = (Parts::default(), self.scan(view, 0..i64::MAX)?);
        while let Some((row_key, row)) = rows.next()? {
            let part = (log_revision(row_key)?.sub / PART_CHANGES) as usize;
            let LogRow { replaced, row, .. } = LogRow::parse(row)?;
            let key = Fields::parse(row.kv)?.key;
            parts.spans.resize_with(part + 1, KeySpan::default);
            parts.spans[part].add(key);
            parts.has_puts |= row.is_live();
            let replaces_own_put = replaced.is_some_and(|replaced| replaced.at.main == self.revision);
            if self.is_oldest && replaces_own_put && !row.is_live() {
                parts.last_deletes.insert(key.to_vec(), row.sub);
            }
        }
        Ok(known.insert(Arc::new(parts)).clone())
    }

    fn scan<'a>(&self, view: &'a View, subs: Range<i64>) -> Result<Box<dyn Cursor + 'a>> {
        let [start, end] = [subs.start, subs.end].map(|sub| {
            RevisionKey {
                main: self.revision,
                sub,
            }
            .encode()
        });
        Ok(view.snapshot.scan(
            ColumnFamily::Log,
            (Bound::Included(&start), Bound::Excluded(&end)),
        )?)
    }
}
