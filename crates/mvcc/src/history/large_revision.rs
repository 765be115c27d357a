//! A revision that is too large to hold in memory.

use super::events::{EventReader, Visitor};
use super::key_span::KeySpan;
use crate::{Result, Store, View, Writer};
use model::{KeyRange, Rejection, Revision, RevisionKey};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;

impl Writer {
    /// Returns the last revision whose changes a commit has left out. Call right after the commit.
    #[doc(hidden)]
    pub fn take_large_revision(&mut self) -> Option<LargeRevision> {
        let (revision, span) = self.large.take()?;
        let store = Store {
            shared: self.shared.clone(),
        };
        Some(LargeRevision {
            span: Some(span),
            ..LargeRevision::new(store, self.view(), revision)
        })
    }
}

/// A revision whose events stay in the store. It holds a view at first, so a compaction does not take them away.
pub struct LargeRevision {
    store: Store,
    revision: Revision,
    /// Whether it is the compacted revision, which has no previous versions.
    is_oldest: bool,
    /// `None` if unknown.
    span: Option<KeySpan>,
    view: Mutex<Option<Arc<View>>>,
    reader: EventReader,
}

impl LargeRevision {
    /// Refers to a revision of `view`.
    pub fn new(store: Store, view: Arc<View>, revision: Revision) -> LargeRevision {
        LargeRevision {
            store,
            revision,
            is_oldest: view.compacted >= revision,
            span: None,
            view: Mutex::new(Some(view)),
            reader: EventReader::default(),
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

    /// Returns the view that it holds, or the newest one after that has been released.
    pub fn view(&self) -> Arc<View> {
        self.view.lock().clone().unwrap_or_else(|| self.store.view())
    }

    /// Drops the view, which keeps the store from freeing space. Reads then fail after a compaction of this revision.
    pub fn release_view(&self) {
        *self.view.lock() = None;
    }

    /// Like [`EventReader::visit`], for positions within this revision.
    pub fn visit(&self, subs: Range<i64>, visit: &mut Visitor<'_>) -> Result<()> {
        let (view, main) = (self.view(), self.revision);
        if view.compacted == main && !self.is_oldest {
            return Err(Rejection::Compacted.into());
        }
        let [start, end] = [subs.start, subs.end].map(|sub| RevisionKey { main, sub });
        self.reader.visit(&view, start..end, visit)
    }
}
