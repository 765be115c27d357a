//! Frees the space of obsolete log records, which compaction only accounts for.
//!
//! A pass finds the retained records, and has the engine rewrite the extents that have the fewest of them. That removes
//! rows from all snapshots, and is durable at once. So it waits until the compaction steps that made them obsolete are
//! durable too, and until no view from before these steps exists.
//!
//! `log` is written in order, so RocksDB can move its files down a level without merging them. Writing tombstones for
//! compacted versions would prevent that, because each new file would overlap all the others. A purge works more like a
//! tracing garbage collector: it collects the records that `current` and the recent history refer to, and filters files
//! until at most about a third of `log` is obsolete.
//!
//! - A pass reads all keys and needs 8 bytes of memory for each, so it waits until there is a lot to reclaim.
//! - Hashes and client snapshots read all of `log`, and skip obsolete records by the same rule.
//! - Engines that can't purge get ordinary deletions instead.

use super::purge_plan::{Rewrite, Tolerance, rewrites};
use super::retained::Retained;
use crate::format::meta::{COMPACTION_PROGRESS_KEY, CompactionProgress};
use crate::{MvccBug, Result, Store};
use model::RevisionKey;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use storage::{Backend, ColumnFamily, KeyFilter};
use support::seeded_bugs::seeded_bug;

/// A pass reads all keys. It begins when the bytes in use, divided by this, have become obsolete since the last one.
const OBSOLETE_DIVISOR: u64 = 4;

/// Result of [`Store::purge_step`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum PurgeProgress {
    /// There was nothing to do.
    Idle,
    /// The step did a part of the work.
    More,
    /// The work can continue after the next flush of the backend.
    NeedsFlush {
        /// Accounted size of the versions that have become obsolete since the last pass.
        obsolete_bytes: u64,
    },
    /// The work can continue when older views are dropped.
    WaitsForReaders,
    /// The work can continue when the engine has finished its own work on the same files.
    WaitsForEngine,
}

/// State between steps.
#[derive(Default)]
pub(crate) struct Purger {
    /// Epoch of the backend that the rest refers to.
    epoch: u64,
    /// Value of [`CompactionProgress::reclaimed`] at the last pass.
    settled: u64,
    /// Whether the next pass is due, and must remove every obsolete record.
    is_requested: bool,
    stage: Stage,
}

#[derive(Default)]
enum Stage {
    #[default]
    Idle,
    /// Waits until this many bytes are reclaimed durably, because only flushed records can be purged.
    Due(u64),
    Planned(Pass),
}

struct Pass {
    retained: Arc<Retained>,
    /// Value of [`CompactionProgress::reclaimed`] in the view that `retained` is from.
    reclaimed: u64,
    /// Pins of the views before that one.
    readers: Vec<Weak<()>>,
    rewrites: Vec<Rewrite>,
    /// Whether a rewrite has failed. The others still run, and the next pass is due at once.
    has_failed: bool,
}

impl Store {
    /// Does the next piece of the work that returns the space of compacted versions to the file system. A housekeeping
    /// thread must call this repeatedly. One step per pass reads all keys.
    #[seeded_bug(MvccBug::PurgedBeforeDurable, is_durable(&*engine, pass.reclaimed)? => true)]
    #[seeded_bug(MvccBug::PurgedUnderReader, pin.strong_count() > 0 => false)]
    pub fn purge_step(&self) -> Result<PurgeProgress> {
        let purger = &mut *self.shared.purger.lock();
        let state = self.shared.state.lock();
        if !state.can_purge {
            return Ok(PurgeProgress::Idle);
        }
        if purger.epoch != state.epoch {
            *purger = Purger {
                epoch: state.epoch,
                ..Purger::default()
            };
        }
        let (engine, progress, in_use) = (state.backend.engine(), state.compaction, state.in_use());
        drop(state);
        let obsolete_bytes = progress.reclaimed.saturating_sub(purger.settled);
        let needs_flush = Ok(PurgeProgress::NeedsFlush { obsolete_bytes });
        match &mut purger.stage {
            Stage::Idle => {
                // One pass after a compaction is cheaper than several during it.
                let threshold = progress.job.map_or(in_use / OBSOLETE_DIVISOR, |_| in_use);
                purger.is_requested |=
                    obsolete_bytes > self.shared.obsolete_bytes_max.load(Ordering::Relaxed);
                if obsolete_bytes <= threshold && !purger.is_requested {
                    return Ok(PurgeProgress::Idle);
                }
                purger.stage = Stage::Due(progress.reclaimed);
            }
            Stage::Due(reclaimed) if !is_durable(&*engine, *reclaimed)? => return needs_flush,
            Stage::Due(_) => purger.stage = self.plan(purger)?.map_or(Stage::Idle, Stage::Planned),
            Stage::Planned(pass) if pass.rewrites.is_empty() => {
                if !pass.has_failed {
                    purger.settled = pass.reclaimed;
                }
                (purger.is_requested, purger.stage) = (false, Stage::Idle);
            }
            Stage::Planned(pass) => {
                if !is_durable(&*engine, pass.reclaimed)? {
                    return needs_flush;
                }
                if pass.readers.iter().any(|pin| pin.strong_count() > 0) {
                    return Ok(PurgeProgress::WaitsForReaders);
                }
                return pass.rewrite_next(&*engine);
            }
        }
        Ok(PurgeProgress::More)
    }

    /// Makes the next calls of [`Store::purge_step`] remove all obsolete records, however few they are.
    pub fn request_purge(&self) {
        let purger = &mut *self.shared.purger.lock();
        let epoch = self.shared.state.lock().epoch;
        *purger = Purger {
            epoch,
            is_requested: true,
            ..Purger::default()
        };
    }

    /// Has all obsolete records removed as soon as they exceed this size. The usual rule can leave more than a small disk has free.
    pub fn limit_obsolete_bytes(&self, bytes: u64) {
        self.shared.obsolete_bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// Returns `None` if the backend was replaced.
    fn plan(&self, purger: &Purger) -> Result<Option<Pass>> {
        let state = self.shared.state.lock();
        if state.epoch != purger.epoch {
            return Ok(None);
        }
        let (view, engine) = (self.view(), state.backend.engine());
        let (reclaimed, readers) = (state.compaction.reclaimed, state.older_views.clone());
        drop(state);
        let retained = Retained::find(&*view.snapshot)?;
        let extents = engine.extents(ColumnFamily::Log)?.unwrap_or_default();
        let tolerance = match purger.is_requested {
            true => Tolerance::None,
            false => Tolerance::HalfOfRetained,
        };
        Ok(Some(Pass {
            rewrites: rewrites(&retained, extents, tolerance),
            retained: Arc::new(retained),
            reclaimed,
            readers,
            has_failed: false,
        }))
    }
}

impl Pass {
    fn rewrite_next(&mut self, engine: &dyn Backend) -> Result<PurgeProgress> {
        let Some(rewrite) = self.rewrites.pop() else {
            return Ok(PurgeProgress::More);
        };
        let retained = self.retained.clone();
        let keep: KeyFilter =
            Arc::new(move |key| RevisionKey::decode(key).is_none_or(|at| retained.contains(at)));
        support::failpoint::point!("storeBeforePurge");
        let purged = engine.try_purge(
            ColumnFamily::Log,
            &rewrite.keys,
            rewrite.keeps_some.then_some(keep),
        );
        if purged.inspect_err(|_| self.has_failed = true)? {
            return Ok(PurgeProgress::More);
        }
        // The other rewrites run first.
        self.rewrites.insert(0, rewrite);
        Ok(PurgeProgress::WaitsForEngine)
    }
}

/// Returns whether the compaction steps that have reclaimed this many bytes survive a crash.
fn is_durable(engine: &dyn Backend, reclaimed: u64) -> Result<bool> {
    let row = engine.get_durable(ColumnFamily::Meta, COMPACTION_PROGRESS_KEY)?;
    let durable = row.map(|row| CompactionProgress::decode(&row)).transpose()?;
    Ok(durable.map_or(0, |progress| progress.reclaimed) >= reclaimed)
}
