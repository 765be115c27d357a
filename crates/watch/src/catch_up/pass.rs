//! One pass over the history.
//!
//! If its watchers need compacted revisions, it first asks the store which of them have missed a change. It then reads from
//! the oldest position on, and each watcher joins when its revision comes. At the end of the view, the pass follows the ring
//! while it returns its watchers, so that they are still up to date when they reach the hub's index.

use super::batch::{Batch, Event};
use super::{Exit, Member, Source};
use crate::hub::Shared;
use crate::state::WATCHERS_PER_STEP;
use crate::state::ring::RevisionEvents;
use crate::{Error, WatchBug};
use model::{Revision, RevisionKey};
use mvcc::{CompactedSearch, EventReader, LargeRevision, Read, View};
use std::cell::LazyCell;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Maximum number of keys that one step of a search reads. Steps begin small, so that short searches end first.
const KEYS_MAX: usize = 2048;
/// Reading a row takes about as long as reading this many bytes.
const ROW_BYTES: usize = 256;

pub(super) struct Pass {
    pub(super) source: Source,
    view: Arc<View>,
    search: Option<CompactedSearch>,
    /// Number of keys for its next step.
    keys: usize,
    reader: EventReader,
    batch: Batch,
    /// The row with which the next step continues the batch.
    paused_at: Option<RevisionKey>,
}

impl Pass {
    /// `members` are ordered by their next revision.
    pub(super) fn new(source: Source, view: Arc<View>, members: Vec<Member>) -> Pass {
        let watchers = members
            .iter()
            .map(|member| (member.watcher.range.clone(), member.next));
        Pass {
            source,
            search: (source == Source::Compacted).then(|| CompactedSearch::new(view.clone(), watchers)),
            view,
            keys: 2,
            reader: EventReader::default(),
            batch: Batch::new(members),
            paused_at: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batch.is_empty()
    }

    /// Makes a step, and adds the watchers that leave the pass to `leaving`. After an error, that is all of them.
    pub(super) fn step(&mut self, hub: &Shared, leaving: &mut Vec<(Member, Exit)>) -> Result<(), Error> {
        let result = match self.search.take() {
            Some(search) => self.search(hub, search),
            None => self.read(hub),
        };
        if result.is_err() {
            self.end(leaving);
        }
        leaving.append(&mut self.batch.leaving);
        result
    }

    /// Lets all watchers leave, with what they have received so far.
    pub(super) fn end(&mut self, leaving: &mut Vec<(Member, Exit)>) {
        self.batch.release(usize::MAX);
        leaving.append(&mut self.batch.leaving);
    }

    #[seeded_bug(WatchBug::LaterCompactionTrusted, compacted.next() => newest.next())]
    fn search(&mut self, hub: &Shared, mut search: CompactedSearch) -> Result<(), Error> {
        let step = search.step(self.keys);
        self.keys = (self.keys * 8).min(KEYS_MAX);
        if let Ok(None) = step {
            self.search = Some(search);
            return Ok(());
        }
        let compacted = self.view.compacted();
        let newest = hub.with_state(|state, _| state.store.view().compacted());
        // Without a proof, a watcher is canceled.
        let has_missed = |number: usize| !matches!(&step, Ok(Some(has_missed)) if !has_missed[number]);
        self.batch
            .skip_compacted(compacted.next(), has_missed, Exit::Compacted(newest));
        Ok(step.map(drop)?)
    }

    #[seeded_bug(SeededBug::WatchSkipsRevision, last.next() => _.next())]
    fn read(&mut self, hub: &Shared) -> Result<(), Error> {
        if self.paused_at.is_none() {
            self.batch.begin();
        }
        let from = self.batch.from;
        let (store, newest, recent) = hub.with_state(|state, _| {
            let is_in_ring = self.paused_at.is_none() && from > state.ring.evicted_up_to();
            let recent =
                is_in_ring.then(|| state.ring.read(from, Batch::REVISIONS_MAX, self.batch.bytes_max));
            (state.store.clone(), state.revision, recent)
        });
        self.batch.limit_revision_bytes(store.revision_bytes_max());
        // The store can be a moment ahead of the hub.
        let end = self.view.revision().min(newest);
        let last = match recent {
            Some(revisions) => self.read_ring(&revisions)?,
            None if (self.view.compacted()..=end).contains(&from) => {
                self.read_store(end)?;
                if self.paused_at.is_some() {
                    return Ok(());
                }
                hub.counters
                    .history_revisions
                    .fetch_add(self.batch.revisions as u64, Ordering::Relaxed);
                // A gap has no rows.
                Some(if self.batch.is_full() {
                    self.batch.revision
                } else {
                    end
                })
            }
            None => None,
        };
        if let Some(last) = last {
            // The watchers of a new large revision must get it even from a full queue, while this view has it.
            let may_refer = self.source == Source::Large && from == last;
            let view = if last <= end {
                self.view.clone()
            } else {
                store.view()
            };
            let compacted = view.compacted();
            let stored = LazyCell::new(|| {
                let revision = LargeRevision::new(store, view, last);
                hub.with_state(|state, _| state.held_views.share(revision))
            });
            self.batch.deliver(last, may_refer, &|watcher| {
                let oldest = watcher.oldest_revision(compacted);
                if last < oldest {
                    Err(oldest)
                } else {
                    Ok(Arc::clone(&stored))
                }
            });
            self.batch.from = last.next();
        }
        if last.is_none() || self.batch.from > end {
            self.batch.release(WATCHERS_PER_STEP);
        } else if self.batch.revisions == Batch::REVISIONS_MAX {
            // A shorter batch has had events, whose delivery finds out whether their watchers have ended.
            self.batch.release_ended(WATCHERS_PER_STEP);
        }
        Ok(())
    }

    /// Returns the last revision that it has read.
    fn read_ring(&mut self, revisions: &[Arc<RevisionEvents>]) -> Result<Option<Revision>, Error> {
        let mut last = None;
        for events in revisions {
            if self.batch.is_full() {
                break;
            }
            self.batch.begin_revision(events.revision());
            for number in 0..events.changes.changes.len() {
                self.batch.add(&Event::Recent(events, number))?;
            }
            last = Some(events.revision());
        }
        Ok(last)
    }

    /// Reads until the batch is full, or pauses when the step has done enough.
    fn read_store(&mut self, end: Revision) -> Result<(), Error> {
        let [start, end] = [self.batch.from, end.next()].map(|main| RevisionKey { main, sub: 0 });
        let (start, mut bytes) = (self.paused_at.take().unwrap_or(start), 0);
        Ok(self.reader.visit(&self.view, start..end, &mut |event| {
            if self.batch.revisions == 0 || event.at.main != self.batch.revision {
                if self.batch.is_full() {
                    return Ok(ControlFlow::Break(()));
                }
                self.batch.begin_revision(event.at.main);
            }
            if bytes > self.batch.revision_bytes_max {
                self.paused_at = Some(event.at);
                return Ok(ControlFlow::Break(()));
            }
            bytes += ROW_BYTES + event.encoded_len(false)?;
            self.batch.add(&Event::Stored(event))?;
            Ok(ControlFlow::Continue(()))
        })?)
    }
}
