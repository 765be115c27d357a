//! An index of the history in memory, for reads at old revisions.
//!
//! It has the link of each change to the version that it replaced, so that following a chain reads no log record. All of
//! this is in `log` too, so whatever is missing here costs only time. The writer adds its changes. Those from before the
//! store was opened are loaded when a client first reads at such a revision.
//!
//! Reading a key that has changed since the requested revision takes one lookup in `log`, or up to nine if its links aren't
//! in memory. Old versions themselves aren't cached, because that could double a member's memory use.

mod load;

use crate::MvccBug;
use crate::counts::copies::{CountHistory, CountsAt};
use crate::counts::index::KeyCountIndex;
use crate::format::PreviousVersion;
use model::{Revision, RevisionKey};
use parking_lot::RwLock;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use support::seeded_bugs::seeded_bug;

/// Links from which the next revision begins a new block. Memory is freed in whole blocks.
const BLOCK_LINKS: usize = 4096;
/// The index takes at most the memory of the row cache, divided by this.
const ROW_CACHE_DIVISOR: usize = 8;

/// Shared by all views of one backend. The links of a revision never change, so old views can use it too.
pub(crate) struct HistoryIndex {
    state: RwLock<State>,
    /// The oldest revision at which a client has read.
    wanted: AtomicI64,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    /// Oldest first.
    blocks: VecDeque<Block>,
    bytes: usize,
    /// The count index before the changes of the first block. `None` if earlier changes will not be loaded.
    origin: Option<(Revision, KeyCountIndex)>,
    /// Copies of the count index from before the store was opened.
    counts: CountHistory,
}

/// The changes of consecutive revisions.
struct Block {
    first: Revision,
    /// For each revision, the position of its first link.
    starts: Vec<u32>,
    links: Vec<Link>,
}

/// The version that a change replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Link {
    /// Revisions between both.
    distance: u32,
    sub: u16,
    /// Length of its KeyValue, or less if that does not fit.
    kv_len: u16,
}

impl Link {
    /// The change replaced no live version.
    const NONE: Link = Link {
        distance: 0,
        sub: u16::MAX,
        kv_len: 0,
    };
    /// The position does not fit.
    const UNKNOWN: Link = Link {
        distance: 1,
        ..Link::NONE
    };

    pub(crate) fn new(at: RevisionKey, replaced: Option<PreviousVersion>) -> Link {
        let Some(replaced) = replaced else {
            return Link::NONE;
        };
        let distance = u32::try_from(at.main.0.wrapping_sub(replaced.at.main.0));
        match (distance, u16::try_from(replaced.at.sub)) {
            (Ok(distance), Ok(sub)) if sub != Link::NONE.sub && replaced.at < at => Link {
                distance,
                sub,
                kv_len: u16::try_from(replaced.kv_len).unwrap_or(u16::MAX),
            },
            _ => Link::UNKNOWN,
        }
    }
}

impl HistoryIndex {
    /// Returns an empty index for a store that is at `revision`, with these counts.
    pub(crate) fn new(revision: Revision, counts: &KeyCountIndex, row_cache_bytes: usize) -> HistoryIndex {
        HistoryIndex {
            state: RwLock::new(State {
                origin: Some((revision, counts.clone())),
                ..State::default()
            }),
            wanted: AtomicI64::new(revision.0),
            bytes_max: row_cache_bytes / ROW_CACHE_DIVISOR,
        }
    }

    /// Returns the version that the change at `at` replaced, with a length of at most 65,535. `None` if that is unknown.
    #[seeded_bug(MvccBug::LinkLosesSub, link.sub.into() => 0)]
    pub(crate) fn replaced_by(&self, at: RevisionKey) -> Option<Option<PreviousVersion>> {
        let state = self.state.read();
        let after = state.blocks.partition_point(|block| block.first <= at.main);
        match state.blocks[after.checked_sub(1)?].link(at)? {
            Link::UNKNOWN => None,
            Link::NONE => Some(None),
            link => Some(Some(PreviousVersion {
                at: RevisionKey {
                    main: Revision(at.main.0 - i64::from(link.distance)),
                    sub: link.sub.into(),
                },
                kv_len: link.kv_len.into(),
            })),
        }
    }

    /// Returns the oldest loaded copy of the count index at or after `revision`.
    pub(crate) fn counts_at_or_after(&self, revision: Revision) -> Option<CountsAt> {
        self.state.read().counts.at_or_after(revision).cloned()
    }

    /// Notes that a client reads at `revision`.
    pub(crate) fn want(&self, revision: Revision) {
        // Most reads only load, so that the cores share the cache line.
        if revision.0 < self.wanted.load(Relaxed) {
            self.wanted.fetch_min(revision.0, Relaxed);
        }
    }

    /// Adds committed changes, in order. Then drops the oldest ones if they are compacted or do not fit.
    pub(crate) fn append(&self, changes: impl Iterator<Item = (RevisionKey, Link)>, compacted: Revision) {
        let state = &mut *self.state.write();
        for (at, link) in changes {
            state.bytes += push(&mut state.blocks, at, link);
        }
        while let Some(oldest) = state.blocks.front()
            && (state.bytes > self.bytes_max || oldest.last() <= compacted)
        {
            state.bytes -= oldest.bytes();
            state.blocks.pop_front();
            state.origin = None;
        }
        state.origin.take_if(|(revision, _)| *revision <= compacted);
        state.counts.compact(compacted);
    }
}

/// Adds a change after all others, and returns the memory for it. Skips it if one before it in its revision is missing.
fn push(blocks: &mut VecDeque<Block>, at: RevisionKey, link: Link) -> usize {
    match blocks.back_mut() {
        Some(block) if at.sub > 0 => {
            let is_next = block.last() == at.main && block.links_of(at.main).len() as i64 == at.sub;
            block.links.extend(is_next.then_some(link));
            usize::from(is_next) * size_of::<Link>()
        }
        None if at.sub > 0 => 0,
        Some(block) if block.last().next() == at.main && block.links.len() < BLOCK_LINKS => {
            block.starts.push(block.links.len() as u32);
            block.links.push(link);
            size_of::<u32>() + size_of::<Link>()
        }
        last => {
            if let Some(full) = last {
                full.starts.shrink_to_fit();
                full.links.shrink_to_fit();
            }
            let block = Block {
                first: at.main,
                starts: vec![0],
                links: vec![link],
            };
            let bytes = block.bytes();
            blocks.push_back(block);
            bytes
        }
    }
}

impl Block {
    fn last(&self) -> Revision {
        Revision(self.first.0 + (self.starts.len() as i64 - 1))
    }

    fn bytes(&self) -> usize {
        size_of::<Block>() + size_of_val(&self.starts[..]) + size_of_val(&self.links[..])
    }

    /// `revision` must not be before the first one.
    fn links_of(&self, revision: Revision) -> &[Link] {
        let start = |at: usize| self.starts.get(at).map_or(self.links.len(), |at| *at as usize);
        let at = (revision.0 - self.first.0) as usize;
        &self.links[start(at)..start(at + 1)]
    }

    fn link(&self, at: RevisionKey) -> Option<Link> {
        self.links_of(at.main).get(usize::try_from(at.sub).ok()?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use support::SplitMix64;

    /// Catches links that are filed under another change: across blocks, gaps, and positions that do not fit.
    #[test]
    fn links_are_right_or_unknown() {
        for (seed, row_cache_bytes) in [(1, usize::MAX), (2, 800_000)] {
            let random = &mut SplitMix64(seed);
            let mut main = 1 << 40;
            let index = HistoryIndex::new(Revision(main), &KeyCountIndex::default(), row_cache_bytes);
            let mut changes = BTreeMap::new();
            for _ in 0..10_000 {
                main += 1 + i64::from(random.one_in(5_000));
                for sub in 0..1 + random.below(4) as i64 {
                    let position = |main, sub| RevisionKey {
                        main: Revision(main),
                        sub,
                    };
                    let (distance, earlier_sub) = match random.below(50) {
                        0 => (1 << 32, 0),
                        1 => (1, 65_535),
                        _ => (1 + random.below(1 << 31) as i64, random.below(65_535) as i64),
                    };
                    let replaced = random.percent(80).then_some(PreviousVersion {
                        at: position(main - distance, earlier_sub),
                        kv_len: random.below(65_536),
                    });
                    let at = position(main, sub);
                    changes.insert(at, replaced);
                    if !random.one_in(2_000) {
                        index.append([(at, Link::new(at, replaced))].into_iter(), Revision(0));
                    }
                }
            }
            let mut known = 0;
            for (at, replaced) in &changes {
                known += usize::from(
                    index
                        .replaced_by(*at)
                        .inspect(|found| assert_eq!(found, replaced))
                        .is_some(),
                );
            }
            let share = known * 100 / changes.len();
            assert!(index.state.read().bytes <= row_cache_bytes / ROW_CACHE_DIVISOR);
            assert!(
                if seed == 1 {
                    share > 90
                } else {
                    (15..50).contains(&share)
                },
                "{share}"
            );
            index.append(std::iter::empty(), Revision(main));
            assert_eq!(index.state.read().bytes, 0);
        }
    }
}
