//! The record of which revisions belong to one bulk operation, such as an import. Any other revision is a change by itself.
//!
//! Each transaction with a [`ChangeTag`] leaves a row in the `meta` column family, in the batch of its keys. So every member
//! has the same rows, snapshots carry them, and a compaction removes them together with their revisions. They are no keys,
//! so no hash, watch or export has them.
//!
//! ```text
//! "changes/", revision (8)   -> first revision (8), length of the message (2), message, user
//! "changes-known"            -> the revision after which no row is missing (8), the store's revision (8)
//! "changes/", first (8), "+" -> the last revision that names this first one (8), where a search for the others ends
//! ```
//!
//! etcd and version 0.6 apply tagged transactions without writing rows, and a restore drops the rows. Neither keeps the
//! second number of `changes-known` up to date. That is how a member finds out that it must not vouch for the changes so far.
//!
//! A tag is only a claim. Revisions belong together if they name the same first revision and have its user.

use crate::Error;
use bytes::Bytes;
use model::pb::quorate::attribution::v1::{ChangedRange, DescribeChangeResponse};
use model::{ChangeTag, KeyRange, Revision};
use mvcc::{Read, View};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Bound;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

const PREFIX: &[u8] = b"changes/";
const KNOWN: &[u8] = b"changes-known";

support::seeded_bugs::declare! {
    /// Bugs that the model of undo in the module `import::prefix` must find.
    pub enum ChangeBug {
        /// Another user's revision can join a change.
        AnyUserJoins,
        /// All later tagged revisions of the user join a change.
        AnyOperationJoins,
        /// Revisions that an earlier version has applied count as recorded.
        GapUnnoticed,
        /// A compaction removes the rows of later revisions too.
        CompactionRemovesAll,
        /// A compaction removes no rows.
        CompactionRemovesNothing,
        /// Keys that the caller may not read go unmentioned.
        HiddenKeysIgnored,
    }
}

/// Writes the rows.
pub(crate) struct Recorder {
    known_after: i64,
    /// The revision of the last batch.
    revision: i64,
    /// The newest revision with a row, or 0.
    newest: i64,
}

impl Recorder {
    pub(crate) fn load(view: &View) -> Result<Recorder, Error> {
        let rows = view.snapshot();
        let (start, end) = (row_key(0), row_key(i64::MAX));
        let bounds = (Bound::Included(&start[..]), Bound::Included(&end[..]));
        let mut cursor = rows.scan(ColumnFamily::Meta, bounds)?;
        Ok(Recorder {
            known_after: known_after(view)?,
            revision: view.revision().0,
            newest: cursor.prev()?.map_or(0, |(key, _)| revision_of(key)),
        })
    }

    /// Records the revision of a tagged transaction.
    pub(crate) fn record(&mut self, batch: &mut Batch, revision: Revision, tag: ChangeTag<'_>, user: &str) {
        let (first, message) = match (2..revision.0).contains(&tag.first) {
            true => (tag.first, ""),
            false => (revision.0, tag.message),
        };
        let length = (message.len() as u16).to_be_bytes();
        let row = [
            &first.to_be_bytes()[..],
            &length,
            message.as_bytes(),
            user.as_bytes(),
        ];
        batch.put(ColumnFamily::Meta, row_key(revision.0), row.concat());
        if first != revision.0 {
            batch.put(
                ColumnFamily::Meta,
                last_key(first),
                revision.0.to_be_bytes().to_vec(),
            );
        }
        self.newest = revision.0;
    }

    /// Removes the rows of the revisions that can no longer be undone.
    #[seeded_bug(ChangeBug::CompactionRemovesAll, compacted.0 + 1 => i64::MAX)]
    #[seeded_bug(ChangeBug::CompactionRemovesNothing, return)]
    pub(crate) fn compact(&mut self, batch: &mut Batch, compacted: Revision) {
        if self.newest > 0 {
            batch.delete_range(ColumnFamily::Meta, row_key(0), row_key(compacted.0 + 1));
        }
        if self.newest <= compacted.0 {
            self.newest = 0;
        }
    }

    /// Ends a batch.
    pub(crate) fn store(&mut self, batch: &mut Batch, revision: Revision) {
        if std::mem::replace(&mut self.revision, revision.0) != revision.0 {
            let row = [self.known_after, revision.0].map(i64::to_be_bytes);
            batch.put(
                ColumnFamily::Meta,
                KNOWN,
                Bytes::copy_from_slice(row.as_flattened()),
            );
        }
    }
}

/// Returns the revision after which no row is missing.
#[seeded_bug(ChangeBug::GapUnnoticed, *last == revision.to_be_bytes() => true)]
fn known_after(view: &View) -> storage::Result<i64> {
    let revision = view.revision().0;
    let row = view
        .snapshot()
        .get(ColumnFamily::Meta, KNOWN)?
        .unwrap_or_default();
    Ok(match row.as_chunks::<8>().0 {
        [after, last] if *last == revision.to_be_bytes() => i64::from_be_bytes(*after),
        _ => revision,
    })
}

fn row_key(revision: i64) -> Vec<u8> {
    [PREFIX, &revision.to_be_bytes()].concat()
}

fn last_key(first: i64) -> Vec<u8> {
    [&row_key(first)[..], b"+"].concat()
}

fn revision_of(row_key: &[u8]) -> i64 {
    row_key.last_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes))
}

/// The bulk operation that made a revision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// Its first revision.
    pub first: i64,
    /// Empty if authentication was disabled.
    pub user: String,
    /// Empty if it has none, or if its first revision is compacted.
    pub message: String,
}

impl Operation {
    /// Returns the operation of a revision, if it has one.
    pub fn of(view: &View, revision: i64) -> mvcc::Result<Option<Operation>> {
        let rows = view.snapshot().as_ref();
        let Some(own) = Operation::load(rows, revision)? else {
            return Ok(None);
        };
        Ok(Some(match Operation::load(rows, own.first)? {
            Some(head) if own.continues(&head) => head,
            None if own.first <= known_after(view)?.max(view.compacted().0) => own,
            // The claim is false, so the revision stands alone.
            _ => Operation {
                first: revision,
                ..own
            },
        }))
    }

    #[seeded_bug(ChangeBug::AnyUserJoins, self.user == head.user => true)]
    #[seeded_bug(ChangeBug::AnyOperationJoins, self.first == head.first => true)]
    fn continues(&self, head: &Operation) -> bool {
        self.first == head.first && self.user == head.user
    }

    fn load(rows: &dyn Snapshot, revision: i64) -> mvcc::Result<Option<Operation>> {
        let row = rows.get(ColumnFamily::Meta, &row_key(revision))?;
        row.map(|row| Operation::decode(&row)).transpose()
    }

    fn decode(row: &[u8]) -> mvcc::Result<Operation> {
        let decode = || {
            let (first, rest) = row.split_first_chunk()?;
            let (length, rest) = rest.split_first_chunk()?;
            let (message, user) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
            Some(Operation {
                first: i64::from_be_bytes(*first),
                user: String::from_utf8_lossy(user).into_owned(),
                message: String::from_utf8_lossy(message).into_owned(),
            })
        };
        decode().ok_or_else(|| mvcc::Error::Corrupt("the row of a change is truncated".into()))
    }

    /// Returns its revisions that are not compacted, in order.
    fn revisions(&self, view: &View) -> mvcc::Result<Vec<i64>> {
        let last = match view.snapshot().get(ColumnFamily::Meta, &last_key(self.first))? {
            _ if self.first <= view.compacted().0 => i64::MAX,
            Some(row) => revision_of(&row),
            None => self.first,
        };
        let (start, end) = (row_key(self.first.max(view.compacted().0 + 1)), row_key(last));
        let bounds = (Bound::Included(&start[..]), Bound::Included(&end[..]));
        let mut cursor = view.snapshot().scan(ColumnFamily::Meta, bounds)?;
        let mut revisions = Vec::new();
        while let Some((key, row)) = cursor.next()? {
            if key.len() == start.len() && Operation::decode(row)?.continues(self) {
                revisions.push(revision_of(key));
            }
        }
        Ok(revisions)
    }
}

/// Describes the change that contains `revision`, for a caller who may read the sorted and disjoint ranges `readable`. The
/// response has no header. Rejects a revision that is compacted or in the future.
#[seeded_bug(ChangeBug::HiddenKeysIgnored, is_restricted.set(true) => ())]
pub fn describe(view: &View, revision: i64, readable: &[KeyRange]) -> mvcc::Result<DescribeChangeResponse> {
    view.check_revision(revision.max(1))?;
    view.check_revision(revision.max(2) - 1)?;
    let operation = Operation::of(view, revision)?;
    let first = operation.as_ref().map_or(revision, |operation| operation.first);
    let mut revisions = match &operation {
        Some(operation) => operation.revisions(view)?,
        None => Vec::new(),
    };
    if !revisions.contains(&revision) {
        revisions = vec![revision];
    }
    let (used, is_restricted) = (RefCell::new(BTreeSet::new()), Cell::new(false));
    let note = |key: &[u8]| {
        let position = readable.partition_point(|range| range.start()[..] <= *key);
        match position.checked_sub(1).filter(|at| readable[*at].contains(key)) {
            Some(at) => _ = used.borrow_mut().insert(at),
            None => is_restricted.set(true),
        }
        false
    };
    if readable == [KeyRange::all()] {
        used.borrow_mut().insert(0);
    } else {
        for revision in revisions.iter().filter(|revision| **revision > 1) {
            view.changed_keys(Revision(revision - 1), Revision(*revision), usize::MAX, &note)?;
        }
    }
    let used = used.into_inner();
    if used.is_empty() {
        return Ok(DescribeChangeResponse {
            restricted: true,
            ..Default::default()
        });
    }
    let range = |at: usize| ChangedRange {
        key: readable[at].start().clone(),
        range_end: readable[at].range_end(),
    };
    Ok(DescribeChangeResponse {
        header: None,
        revisions,
        first_revision: first,
        complete: first > known_after(view)?,
        message: operation.map(|operation| operation.message).unwrap_or_default(),
        ranges: used.into_iter().map(range).collect(),
        restricted: is_restricted.get(),
    })
}
