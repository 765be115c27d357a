//! Keys that differ between two revisions.

use super::history::ChangeForm;
use crate::cursor::{self, Cursor};
use crate::error::{QueryError, Result};
use crate::execution::budget::{Held, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::{Reader, at_once};
use crate::execution::source::VersionVisitor;
use crate::ranges;
use bytes::Bytes;
use model::pb::quorate::console::v1::{Change, DiffRequest, DiffResponse};
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{Kv, View};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Changes of any keys that are read to find the changed ones, and the memory for these keys. If there are more, all keys
/// are compared.
const CHANGES_MAX: usize = 50_000;
const CHANGED_BYTES_MAX: usize = 8 << 20;
/// Memory for a changed key besides its bytes: in a set, and then in a list.
const CHANGED_KEY_BYTES: usize = 128;
/// Keys that are compared for one response.
const PAGE_KEYS: usize = 2000;

/// A comparison of two revisions.
pub struct Diff {
    /// Older or newer revision, to which `prev_kv` belongs.
    pub(crate) from: i64,
    /// Revision to which `kv` belongs.
    pub(crate) to: i64,
    /// Form of the differences.
    pub(crate) form: ChangeForm,
    /// All keys that changed between the revisions, once determined. `None` if there are too many.
    changed: Option<Option<Vec<Bytes>>>,
}

/// Result of a part of a comparison.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct DiffSlice {
    /// Differences in order of keys.
    pub changes: Vec<Change>,
    /// First key that has not been compared; `None` at the end.
    pub next: Option<Bytes>,
}

/// Keys that may differ, and the first key after them.
type Candidates = (Vec<Bytes>, Option<Bytes>);

impl Query<DiffResponse> {
    /// Prepares a comparison.
    pub fn diff(request: DiffRequest, host: Box<dyn Host>) -> Result<Self> {
        if request.from_revision <= 0 {
            return Err(QueryError::Invalid("from_revision is missing".into()));
        }
        let cursor = Cursor::decode(&request.cursor)?;
        let (to, mut start) = cursor.map_or((request.to_revision, Bytes::new()), |at| {
            (at.revision, at.position)
        });
        let form = ChangeForm::requested(request.keys_only, request.decode, &*host);
        let range = ranges::with_prefix(&request.prefix);
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let mut diff = Diff::new(reader.resolve(request.from_revision)?, reader.resolve(to)?, form);
            let mut remaining = limit(request.limit, 100, 10_000);
            loop {
                let page = diff
                    .page(reader, &ranges::rest(&run.range, &start), remaining)
                    .await?;
                remaining -= page.changes.len();
                let has_results = !page.changes.is_empty();
                let response = DiffResponse {
                    header: run.header(diff.to),
                    changes: page.changes,
                    cursor: cursor::encode(diff.to, page.next.clone()),
                    restricted: run.is_restricted(),
                };
                match page.next.filter(|_| remaining > 0) {
                    Some(next) => start = next,
                    None => return Ok(response),
                }
                run.send(response, has_results).await;
            }
        }))
    }
}

impl Diff {
    /// Prepares a comparison.
    pub fn new(from: i64, to: i64, form: ChangeForm) -> Diff {
        Diff {
            from,
            to,
            form,
            changed: None,
        }
    }

    /// Compares the next keys of sorted ranges, from `start` on. Returns at most `changes_max` differences.
    pub fn slice(
        &mut self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        changes_max: usize,
    ) -> mvcc::Result<DiffSlice> {
        at_once(self.page(
            &Reader::of_view(view, keys),
            &KeyRange::From(start.clone()),
            changes_max,
        ))
    }

    async fn page(&mut self, reader: &Reader<'_>, range: &KeyRange, changes_max: usize) -> Result<DiffSlice> {
        let budget = &reader.budget;
        if self.changed.is_none() {
            self.changed = Some(self.changed_keys(reader, range).await?);
        }
        // Only now, because a compaction can have cut the history that was just read.
        reader.resolve(self.from)?;
        reader.resolve(self.to)?;
        let mut held = budget.hold(0)?;
        let (candidates, next) = self.candidates(reader, range, &mut held).await?;
        let mut changes = Vec::new();
        for key in candidates {
            if changes.len() >= changes_max || budget.is_full() {
                let next = Some(key);
                return Ok(DiffSlice { changes, next });
            }
            let mut held = budget.hold(0)?;
            let before = reader.version(&key, self.from, &mut held).await?;
            let after = reader.version(&key, self.to, &mut held).await?;
            let contents = |kv: &Kv| (kv.value.clone(), kv.lease);
            // A permission that ends between the two reads must not look like a deletion.
            if before.as_ref().map(contents) == after.as_ref().map(contents) || !reader.may_read(&key) {
                continue;
            }
            let (kind, after) = match after {
                Some(after) => (EventKind::Put, after),
                None => (
                    EventKind::Delete,
                    Kv::decode(model::encode_key_value(&key, 0, 0, 0, &[], 0))?,
                ),
            };
            changes.push(self.form.change(budget, kind, after, before).await?);
        }
        Ok(DiffSlice { changes, next })
    }

    /// Returns the keys that changed between the revisions, and perhaps some more; `None` if there are too many.
    async fn changed_keys(&self, reader: &Reader<'_>, range: &KeyRange) -> Result<Option<Vec<Bytes>>> {
        let after = |revision: i64| Revision(revision.saturating_add(1));
        let (first, main) = (after(self.from.min(self.to)), after(self.from.max(self.to)));
        let mut next = (first < main).then_some(RevisionKey { main, sub: 0 });
        let (mut keys, mut held, mut rows) = (BTreeSet::new(), reader.budget.hold(0)?, 0);
        while let Some(before) = next {
            let mut add = |key: &[u8]| {
                if held.bytes() <= CHANGED_BYTES_MAX && !keys.contains(key) {
                    held.grow(CHANGED_KEY_BYTES + key.len())?;
                    keys.insert(Bytes::copy_from_slice(key));
                }
                Ok(())
            };
            let read = reader.history_keys(range, (first, before), &mut add).await?;
            (rows, next) = (rows + read.0, read.1);
            if rows > CHANGES_MAX || held.bytes() > CHANGED_BYTES_MAX {
                return Ok(None);
            }
        }
        held.keep_to_end();
        Ok(Some(keys.into_iter().collect()))
    }

    async fn candidates(
        &self,
        reader: &Reader<'_>,
        range: &KeyRange,
        held: &mut Held<'_>,
    ) -> Result<Candidates> {
        held.grow(2 * PAGE_KEYS * size_of::<Bytes>())?;
        if let Some(Some(changed)) = &self.changed {
            let begin = changed.partition_point(|key| key < range.start());
            let end = changed.len().min(begin + PAGE_KEYS);
            return Ok((changed[begin..end].to_vec(), changed.get(end).cloned()));
        }
        let (before, next_before) = versions(reader, range, self.from, held).await?;
        let (after, next_after) = versions(reader, range, self.to, held).await?;
        let next = match (next_before, next_after) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        let mut differing = merge(before, after);
        if let Some(next) = &next {
            differing.retain(|key| key < next);
        }
        Ok((differing, next))
    }
}

/// Keys with the revisions of their latest puts.
type Versions = Vec<(Bytes, i64)>;

/// Returns the first versions at a revision, and the key after them.
async fn versions(
    reader: &Reader<'_>,
    range: &KeyRange,
    revision: i64,
    held: &mut Held<'_>,
) -> Result<(Versions, Option<Bytes>)> {
    let (mut found, mut bytes, bytes_max) = (Versions::new(), 0, reader.page_bytes());
    let copy: &mut VersionVisitor<'_> = &mut |version| {
        if found.len() == PAGE_KEYS || bytes >= bytes_max {
            return Ok(version.stop());
        }
        bytes += version.key().len();
        found.push((version.copy_key(held)?, version.modified()?));
        Ok(ControlFlow::Continue(()))
    };
    let next = reader.visit(range, revision, false, copy).await?;
    Ok((found, next))
}

/// Returns the keys that are in one list only, or have different revisions.
fn merge(before: Versions, after: Versions) -> Vec<Bytes> {
    let (mut before, mut after) = (before.into_iter().peekable(), after.into_iter().peekable());
    let mut differing = Vec::new();
    loop {
        let order = match (before.peek(), after.peek()) {
            (Some(a), Some(b)) => a.0.cmp(&b.0),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return differing,
        };
        match order {
            Ordering::Less => differing.extend(before.next().map(|(key, _)| key)),
            Ordering::Greater => differing.extend(after.next().map(|(key, _)| key)),
            Ordering::Equal => {
                let (old, new) = (before.next(), after.next());
                differing.extend(old.filter(|old| Some(old) != new.as_ref()).map(|(key, _)| key));
            }
        }
    }
}
