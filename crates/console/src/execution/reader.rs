//! The only way of a query to its data. Each read keeps to the caller's permissions, is charged for what it copies, and
//! first waits for the next slice if the time is over.

use super::budget::{Budget, CHECK_STEPS, Held, complete};
use super::source::{HistoryRead, READ_BYTES, Source, VersionVisitor};
use crate::error::{QueryError, Result};
use crate::ranges;
use bytes::Bytes;
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{Kv, View};
use parking_lot::Mutex;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Work for visiting a key, besides its bytes.
const KEY_STEPS: usize = 256;

/// Data of one slice.
pub(crate) struct Access<'a> {
    pub(crate) source: Arc<dyn Source + 'a>,
    /// Sorted ranges that the caller may read.
    pub(crate) keys: Vec<KeyRange>,
}

/// Reads for one query.
pub(crate) struct Reader<'a> {
    pub(crate) budget: Budget,
    /// `None` between slices, because a view keeps compaction from freeing space.
    access: Mutex<Option<Arc<Access<'a>>>>,
}

/// A change in the history.
pub(crate) struct ReadChange {
    pub(crate) at: RevisionKey,
    pub(crate) kind: EventKind,
    pub(crate) kv: Kv,
    pub(crate) prev_kv: Option<Kv>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(budget: Budget) -> Reader<'a> {
        Reader {
            budget,
            access: Mutex::default(),
        }
    }

    /// Returns a reader without limits. [`at_once`] runs its reads.
    pub(crate) fn of_view(view: &'a View, keys: &[KeyRange]) -> Reader<'a> {
        let reader = Reader::new(Budget::unlimited());
        reader.set_access(Some(Access {
            source: Arc::new(view),
            keys: keys.to_vec(),
        }));
        reader
    }

    pub(crate) fn set_access(&self, access: Option<Access<'a>>) {
        *self.access.lock() = access.map(Arc::new);
    }

    fn access(&self) -> Arc<Access<'a>> {
        let access = self.access.lock().clone();
        access.expect("a query runs only within a slice")
    }

    /// Returns the parts of a range that the caller may read.
    pub(crate) fn readable(&self, range: &KeyRange) -> Vec<KeyRange> {
        ranges::intersect(&self.access().keys, range)
    }

    /// Returns whether the caller may read a key.
    pub(crate) fn may_read(&self, key: &[u8]) -> bool {
        self.access().keys.iter().any(|range| range.contains(key))
    }

    /// Returns whether the caller may read every key in a range.
    pub(crate) fn may_read_all(&self, keys: &KeyRange) -> bool {
        ranges::intersect(&self.access().keys, keys) == std::slice::from_ref(keys)
    }

    /// Returns the revision to read at: the latest for 0 or less. Fails if it cannot be read.
    pub(crate) fn resolve(&self, revision: i64) -> Result<i64> {
        let latest = self.access().source.latest(revision.max(0))?;
        Ok(if revision > 0 { revision } else { latest })
    }

    /// Returns the oldest revision that can be read; 0 if nothing was compacted.
    pub(crate) fn oldest(&self) -> i64 {
        self.access().source.oldest()
    }

    /// Returns how many bytes to take from one [`visit`](Self::visit).
    pub(crate) fn page_bytes(&self) -> usize {
        self.access().source.page_bytes()
    }

    /// Returns at most `max` keys that split a range into parts of similar size.
    pub(crate) fn splits(&self, range: &KeyRange, max: usize) -> Vec<Bytes> {
        self.access().source.splits(range, max)
    }

    /// Returns the number of keys in a range.
    pub(crate) async fn count(&self, range: &KeyRange) -> Result<i64> {
        let mut count = 0;
        for part in self.readable(range) {
            self.budget.pause(CHECK_STEPS).await;
            for part in self.readable(&part) {
                count += self.access().source.count_keys(&part)?;
            }
        }
        Ok(count)
    }

    /// Visits the first keys of a range, until the visitor breaks or the slice ends. Returns where the rest begins.
    pub(crate) async fn visit(
        &self,
        range: &KeyRange,
        revision: i64,
        with_values: bool,
        visit: &mut VersionVisitor<'_>,
    ) -> Result<Option<Bytes>> {
        self.budget.pause(CHECK_STEPS).await;
        let (access, budget) = (self.access(), &self.budget);
        // The store copies the bounds of a scan, and the visit copies the key at which it stops.
        let _bounds = budget.hold(4 * range.start().len())?;
        let mut is_first = true;
        let visit: &mut VersionVisitor<'_> = &mut |version| {
            let steps = if with_values {
                version.bytes()
            } else {
                version.key().len()
            };
            // The first key is always visited, so that each slice makes progress.
            match budget.spend(KEY_STEPS + steps) & !std::mem::take(&mut is_first) {
                true => Ok(version.stop()),
                false => visit(version),
            }
        };
        for part in ranges::intersect(&access.keys, range) {
            if let Some(next) = access.source.versions(&part, revision, with_values, visit)? {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Visits the latest keys of a range without their values, over many slices. Returns the key at which the visitor
    /// has stopped.
    pub(crate) async fn scan(
        &self,
        range: &KeyRange,
        visit: &mut VersionVisitor<'_>,
    ) -> Result<Option<Bytes>> {
        let mut rest = range.clone();
        loop {
            let mut has_stopped = false;
            let step: &mut VersionVisitor<'_> = &mut |version| {
                let flow = visit(version)?;
                has_stopped = flow.is_break();
                Ok(flow)
            };
            match self.visit(&rest, 0, false, step).await? {
                Some(next) if !has_stopped => rest = ranges::rest(range, &next),
                next => return Ok(next),
            }
        }
    }

    /// Returns a version of a key, which is charged to `held`.
    pub(crate) async fn version(
        &self,
        key: &Bytes,
        revision: i64,
        held: &mut Held<'_>,
    ) -> Result<Option<Kv>> {
        let mut found = None;
        let read: &mut VersionVisitor<'_> = &mut |version| {
            found = Some(version.read(held)?);
            Ok(ControlFlow::Continue(()))
        };
        self.visit(&KeyRange::Single(key.clone()), revision, true, read)
            .await?;
        Ok(found)
    }

    /// Returns some changes before `before`, newest first, and the position of the rest. They are charged to `held`.
    pub(crate) async fn history(
        &self,
        range: &KeyRange,
        (min_revision, before): (Revision, RevisionKey),
        with_values: bool,
        held: &mut Held<'_>,
    ) -> Result<(Vec<ReadChange>, Option<RevisionKey>)> {
        self.budget.pause(CHECK_STEPS).await;
        // The size of a change is known only after the read, which ends with the change that exceeds this size.
        let _reading = self.budget.hold(READ_BYTES)?;
        let read = HistoryRead {
            range,
            readable: &self.readable(range),
            before,
            min_revision,
            with_values,
        };
        let mut changes = Vec::new();
        let next = self
            .access()
            .source
            .history(&read, &mut |at, kind, kv, prev_kv| {
                held.grow(kv.len() + prev_kv.len() + 3 * size_of::<ReadChange>())?;
                let prev_kv = (!prev_kv.is_empty()).then(|| Kv::decode(prev_kv)).transpose()?;
                let kv = Kv::decode(kv)?;
                changes.push(ReadChange {
                    at,
                    kind,
                    kv,
                    prev_kv,
                });
                Ok(())
            })?;
        Ok((changes, next.filter(|next| next.main >= min_revision)))
    }

    /// Visits the keys and sizes of the versions that some changes before `before` have made obsolete. Returns the position
    /// of the rest.
    pub(crate) async fn old_versions(
        &self,
        range: &KeyRange,
        before: RevisionKey,
        visit: &mut (dyn FnMut(&[u8], usize) -> Result<()> + Send),
    ) -> Result<Option<RevisionKey>> {
        self.budget.pause(CHECK_STEPS).await;
        let readable = &self.readable(range);
        let read = HistoryRead {
            range,
            readable,
            before,
            min_revision: Revision(0),
            with_values: true,
        };
        self.access().source.old_versions(&read, &mut |key, bytes| {
            if readable.iter().any(|range| range.contains(key)) {
                visit(key, bytes)?;
            }
            Ok(())
        })
    }

    /// Visits the keys of some changes before `before`, and possibly older ones than `min_revision`. Returns the number of
    /// changes that were read, and the position of the rest.
    pub(crate) async fn history_keys(
        &self,
        range: &KeyRange,
        (min_revision, before): (Revision, RevisionKey),
        visit: &mut (dyn FnMut(&[u8]) -> Result<()> + Send),
    ) -> Result<(usize, Option<RevisionKey>)> {
        self.budget.pause(CHECK_STEPS).await;
        let readable = &self.readable(range);
        let read = HistoryRead {
            range,
            readable,
            before,
            min_revision,
            with_values: false,
        };
        let mut rows = 0;
        let next = self.access().source.history_keys(&read, &mut |key| {
            rows += 1;
            match readable.iter().any(|range| range.contains(key)) {
                true => visit(key),
                false => Ok(()),
            }
        })?;
        Ok((rows, next.filter(|next| next.main >= min_revision)))
    }
}

/// Runs the reads of a [`Reader::of_view`], which can fail only in the store.
pub(crate) fn at_once<T>(reads: impl Future<Output = Result<T>>) -> mvcc::Result<T> {
    complete(reads).map_err(|error| match error {
        QueryError::Store(error) => error,
        error => mvcc::Error::Corrupt(error.to_string()),
    })
}
