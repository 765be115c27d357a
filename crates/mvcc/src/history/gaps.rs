//! The revisions that recoveries have skipped. A lost history may have used them, so they count as compacted, while the
//! history before them stays readable.
//!
//! The row `mvcc/gaps` has, for each gap, its first revision, the revision after it, and the first revision from which no
//! watch continues, 8 bytes each.
//!
//! etcd's format has no place for that row, and derives the revision from the newest version. So the revision after a gap
//! puts and deletes a [`marker`] key. Every program copies and hashes those two versions like any others, an import finds
//! the gap by them, and reads of the history leave them out. etcd and 0.6 show them to a watch that includes that revision.

use crate::{Error, HistoryGapBug, Result};
use model::Revision;
use std::sync::Arc;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

const GAPS_KEY: &[u8] = b"mvcc/gaps";

/// Returns the key that exists only within the revision after a gap.
pub(crate) fn marker(end: Revision) -> Vec<u8> {
    format!("\0quorate/raised/{}", end.0).into_bytes()
}

/// How the history before a recovery relates to the one that clients have seen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Past {
    /// Up to this revision, it is the beginning of that history, so a watcher that has seen no more can continue.
    SharedUntil(Revision),
    /// It may come from another cluster, as a snapshot can. Every watcher must reload.
    Unknown,
}

#[derive(Clone, Copy)]
struct Gap {
    first: Revision,
    /// The revision at which the store has continued.
    end: Revision,
    first_unwatchable: Revision,
}

/// The gaps of a store, oldest first. Most stores have none, and then pay nothing for a copy.
#[derive(Clone, Default)]
pub(crate) struct Gaps(Option<Arc<[Gap]>>);

impl Gaps {
    pub(crate) const NONE: &Gaps = &Gaps(None);

    pub(crate) fn load(rows: &dyn Snapshot) -> Result<Gaps> {
        let Some(row) = rows.get(ColumnFamily::Meta, GAPS_KEY)? else {
            return Ok(Gaps::default());
        };
        if row.len() % 24 != 0 {
            return Err(Error::Corrupt("the row of gaps has the wrong length".into()));
        }
        let gaps = row.as_chunks::<8>().0.as_chunks::<3>().0.iter().map(|numbers| {
            let [first, end, first_unwatchable] = numbers.map(|it| Revision(i64::from_be_bytes(it)));
            Gap {
                first,
                end,
                first_unwatchable,
            }
        });
        Ok(Gaps(Some(gaps.collect())))
    }

    pub(crate) fn save(&self, batch: &mut Batch) {
        let numbers = self
            .iter()
            .flat_map(|gap| [gap.first, gap.end, gap.first_unwatchable]);
        let row: Vec<u8> = numbers.flat_map(|revision| revision.0.to_be_bytes()).collect();
        batch.put(ColumnFamily::Meta, GAPS_KEY, row);
    }

    /// Returns these gaps and the one between `last` and `end`, without those that end before `compacted`.
    #[seeded_bug(HistoryGapBug::ForeignHistoryWatched, Revision::EMPTY_STORE => last.next())]
    #[seeded_bug(HistoryGapBug::UnconfirmedWritesTrusted, last.min(shared.next()) => last)]
    pub(crate) fn with(&self, (last, end): (Revision, Revision), past: Past, compacted: Revision) -> Gaps {
        let new = Gap {
            first: last.next(),
            end,
            first_unwatchable: match past {
                Past::SharedUntil(shared) => last.min(shared.next()).next(),
                Past::Unknown => Revision::EMPTY_STORE,
            },
        };
        let kept = self.iter().filter(|gap| gap.end >= compacted);
        Gaps(Some(kept.chain([new]).collect()))
    }

    /// Returns whether a revision was skipped.
    #[seeded_bug(HistoryGapBug::SkippedRevisionRead, return false)]
    pub(crate) fn contains(&self, revision: Revision) -> bool {
        self.iter().any(|gap| (gap.first..gap.end).contains(&revision))
    }

    /// Returns whether a revision has only the [`marker`].
    #[seeded_bug(HistoryGapBug::MarkerWatched, return false)]
    pub(crate) fn ends_at(&self, revision: Revision) -> bool {
        self.iter().any(|gap| gap.end == revision)
    }

    /// Returns the revision after the last gap that keeps a watch from starting at `start`.
    #[seeded_bug(HistoryGapBug::SkippedRevisionWatched, return None)]
    pub(crate) fn blocking_watch(&self, start: Revision) -> Option<Revision> {
        let blocking = self
            .iter()
            .filter(|gap| (gap.first_unwatchable..gap.end).contains(&start));
        blocking.map(|gap| gap.end).max()
    }

    fn iter(&self) -> impl Iterator<Item = Gap> {
        self.0.as_deref().unwrap_or_default().iter().copied()
    }
}
