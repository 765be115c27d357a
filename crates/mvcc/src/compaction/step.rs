//! Compaction: removes versions that no readable revision needs.
//!
//! Every log record names the live version that it replaced. Compacting to revision T is therefore one scan over the
//! records after the last compaction and up to T. Each record makes the version it replaced obsolete. A deletion below
//! T is obsolete itself, together with its tombstone in `current`. A deletion at T stays until the next compaction,
//! because a watcher may still start at T (etcd #18089). Nothing else is read, whatever the number of keys.
//! The obsolete records stay in `log` until purge.rs frees their space, if the engine can purge.
//!
//! The scan runs in steps. Each step writes its removals and its position in one batch, between two commits of the
//! writer. A crash therefore loses whole steps, which are then repeated. The writer and a step can conflict only at a
//! tombstone in `current` that a put replaces, because the put moves the deletion to `versions`. If the put is
//! committed when the step gets the lock, the step removes the deletion from `versions`. If the put is still
//! uncommitted, the step removes the tombstone, and the writer checks for that once it gets the lock.

use super::deletions::Deletions;
use crate::format::kv::Fields;
use crate::format::meta::{COMPACTION_PROGRESS_KEY, CompactionJob, CompactionProgress, StoreMeta};
use crate::format::{LogRow, Row, first_key_of, is_landmark, log_revision, version_key};
use crate::maintenance::hash;
use crate::{HashKv, MvccBug, Result, Sizes, Store, UsageChanges, View};
use bytes::Bytes;
use model::{EventKind, Revision, RevisionKey};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Result of a compaction step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// There was nothing to do.
    Idle,
    /// The step did a part of the compaction, and more remains.
    More {
        /// Versions that this step removed.
        removed: u64,
    },
    /// The compaction is complete.
    Finished(FinishedCompaction),
}

/// A compaction that has removed all its obsolete versions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FinishedCompaction {
    /// Revision compacted to.
    pub revision: Revision,
    /// Versions removed by all its steps in this process.
    pub removed: u64,
    /// etcd's hash of the history before the compaction. `None` if [`crate::Options::compaction_hash`] is off, if
    /// several compactions were merged into this one, if a restart interrupted it, if it was imported, or if its revision
    /// deleted the last keys.
    pub hash: Option<HashKv>,
}

impl Store {
    /// Scans up to `max` (at least 1) log records of the last compaction and removes the versions that they made
    /// obsolete. One housekeeping thread calls this repeatedly and sets the pace. After a crash, compaction resumes
    /// from the progress in the backend. Compactions that arrive faster than they are processed are merged into one.
    pub fn compaction_step(&self, max: usize) -> Result<Progress> {
        let Some(task) = self.task() else {
            return Ok(Progress::Idle);
        };
        if task.starts
            && self.shared.compaction_hash.load(Ordering::Relaxed)
            && task.meta.previous == task.finished
        {
            hash::hash_compaction(&self.shared.hashes, &task.view, task.finished, task.job.target)?;
        }
        let garbage = GarbageBatch::find(&task, max.max(1))?;
        self.remove(task, garbage)
    }

    /// Returns whether [`Store::compaction_step`] has work to do.
    pub fn compaction_pending(&self) -> bool {
        self.finished_compact_revision() < self.shared.view.load().compacted
    }

    /// Returns the revision up to which compaction has removed all obsolete versions.
    pub fn finished_compact_revision(&self) -> Revision {
        self.shared.finished_compact_revision()
    }

    /// Calls `callback` once all versions that a compaction to `revision` made obsolete are removed, or immediately if
    /// they already are. The callback runs on the compaction thread, so it must not block. It is dropped uncalled with
    /// the store.
    pub fn on_compaction_finished(&self, revision: Revision, callback: Box<dyn FnOnce() + Send>) {
        let mut waiting = self.shared.waiters.0.lock();
        // Compaction advances the revision before it takes this lock to notify, so no callback is missed.
        if self.finished_compact_revision() < revision {
            waiting.push((revision, callback));
            return;
        }
        drop(waiting);
        callback();
    }

    fn task(&self) -> Option<Task> {
        let state = self.shared.state.lock();
        if state.compaction.finished >= state.meta.compacted {
            return None;
        }
        let finished = state.compaction.finished;
        let new_job = CompactionJob {
            target: state.meta.compacted,
            // Deletions at the last compacted revision are still stored.
            next: first_key_of(Revision(finished.0.max(0))),
        };
        Some(Task {
            view: self.shared.view.load_full(),
            epoch: state.epoch,
            finished,
            meta: state.meta,
            leaves_records: state.can_purge,
            starts: state.compaction.job.is_none(),
            job: state.compaction.job.unwrap_or(new_job),
        })
    }

    #[seeded_bug(crate::SpillBug::CompactionPublishes, state.spilled > 0 => false)]
    fn remove(&self, task: Task, garbage: GarbageBatch) -> Result<Progress> {
        let (mut batch, next, removed) = (garbage.batch, garbage.next, garbage.removed);
        let mut state = self.shared.state.lock();
        support::failpoint::point!("compactAfterAcquiredBatchTxLock");
        if state.epoch != task.epoch || state.spilled > 0 {
            return Ok(Progress::More { removed: 0 });
        }
        let view = self.shared.view.load();
        let usage = match (&view.usage, garbage.usage) {
            (None, _) => None,
            (Some(current), Some(counted)) if current.is_same_count(&counted) => {
                let mut usage = UsageChanges::clone(current);
                usage.history_removed = counted.history_removed;
                Some(Arc::new(usage))
            }
            // Another count has begun during this step, which is repeated for it.
            _ => return Ok(Progress::More { removed: 0 }),
        };
        for (key, at) in garbage.tombstones {
            if view.revision == task.view.revision || is_tombstone(&*view.snapshot, &key, at)? {
                batch.delete(ColumnFamily::Current, key);
            } else {
                batch.delete(ColumnFamily::Versions, version_key::encode(&key, at));
            }
        }
        let target = task.job.target;
        let compaction = CompactionProgress {
            finished: if next.is_some() { task.finished } else { target },
            job: next.map(|next| CompactionJob { target, next }),
            reclaimed: state.compaction.reclaimed + garbage.bytes,
        };
        batch.put(ColumnFamily::Meta, COMPACTION_PROGRESS_KEY, compaction.encode());
        state.floor.save(&state.meta, &compaction, &mut batch);
        support::failpoint::point!(if next.is_some() => "compactBeforeCommitBatch", "compactBeforeSetFinishedCompact");
        state.backend.write(batch)?;
        support::failpoint::point!(if next.is_some() => "compactAfterCommitBatch", "compactAfterSetFinishedCompact");
        state.compaction = compaction;
        state.removed += removed;
        self.shared.update_stats(&state);
        // Without writes, the old view would otherwise keep the removed rows in the engine.
        self.shared.view.store(Arc::new(View {
            snapshot: state.backend.snapshot()?,
            counts: view.counts.clone(),
            count_history: view.count_history.clone(),
            history_index: view.history_index.clone(),
            gaps: view.gaps.clone(),
            page_counts: view.page_counts.clone(),
            usage,
            _pin: state.next_pin(),
            ..**view
        }));
        if next.is_some() {
            return Ok(Progress::More { removed });
        }
        let removed = std::mem::take(&mut state.removed);
        let hash = self.shared.hashes.finish(target);
        drop(state);
        self.shared.waiters.notify(target);
        Ok(Progress::Finished(FinishedCompaction {
            revision: target,
            removed,
            hash,
        }))
    }
}

/// State that a compaction step starts from.
struct Task {
    view: Arc<View>,
    epoch: u64,
    finished: Revision,
    meta: StoreMeta,
    /// Whether obsolete log records are left to a purge.
    leaves_records: bool,
    /// Whether no step of the job has run yet.
    starts: bool,
    job: CompactionJob,
}

/// Removals of one step.
struct GarbageBatch {
    batch: Batch,
    leaves_records: bool,
    /// Tombstones to remove from `current`. If a put has replaced one since, its deletion is in `versions` instead.
    tombstones: Vec<(Bytes, RevisionKey)>,
    /// First log record of the next step; `None` at the end.
    next: Option<RevisionKey>,
    /// Number of removed versions.
    removed: u64,
    /// Size of these versions, as accounted in [`Sizes`].
    bytes: u64,
    /// The count of the step's view, with these versions.
    usage: Option<UsageChanges>,
}

impl GarbageBatch {
    #[seeded_bug(SeededBug::CompactionDropsTombstone, task.leaves_records => false)]
    #[seeded_bug(SeededBug::CompactionDropsTombstone, at.main < job.target => at.main <= job.target)]
    #[seeded_bug(MvccBug::OldVersionRowsKept, task.meta.is_dense(..) => false)]
    #[seeded_bug(MvccBug::LandmarkKept, is_landmark(..) => false)]
    #[seeded_bug(SeededBug::CompactionDropsReadable, row.kind == EventKind::Delete => {
        if row.is_live() && at.main < job.target {
            garbage.remove_entry_point(key, at);
            garbage.batch.delete(ColumnFamily::Log, at.encode().to_vec());
        }
        _
    })]
    fn find(task: &Task, max: usize) -> Result<GarbageBatch> {
        let (view, finished, job) = (&task.view, task.finished, task.job);
        let snapshot = &*view.snapshot;
        let mut garbage = GarbageBatch {
            batch: Batch::new(),
            leaves_records: task.leaves_records,
            tombstones: Vec::new(),
            next: None,
            removed: 0,
            bytes: 0,
            usage: view.usage.as_deref().cloned(),
        };
        let (main, sub) = (job.target, i64::MAX);
        let (start, end) = (job.next.encode(), RevisionKey { main, sub }.encode());
        let bounds = (Bound::Included(&start[..]), Bound::Included(&end[..]));
        let mut cursor = snapshot.scan(ColumnFamily::Log, bounds)?;
        let (mut scanned, mut deletions) = (0, Deletions::default());
        while let Some((row_key, row)) = cursor.next()? {
            let at = log_revision(row_key)?;
            if scanned == max {
                garbage.next = Some(at);
                break;
            }
            scanned += 1;
            let LogRow { replaced, row, .. } = LogRow::parse(row)?;
            let Fields { key, version, .. } = Fields::parse(row.kv)?;
            // The last compaction already removed the versions that the records at `finished` replaced.
            if at.main > finished {
                if let Some(replaced) = replaced {
                    garbage.remove_log_row(key, replaced.at, replaced.kv_len);
                }
                let entry_point = match task.meta.is_dense(at.main) {
                    true => replaced.map(|replaced| replaced.at),
                    false => is_landmark(row.kind, version, row.kv.len()).then_some(at),
                };
                if let Some(at) = entry_point {
                    garbage.remove_entry_point(key, at);
                }
            }
            if row.kind == EventKind::Delete && at.main < job.target {
                garbage.remove_log_row(key, at, row.kv.len() as u64);
                deletions.add(key, at.main);
                if is_tombstone(snapshot, key, at)? {
                    garbage.tombstones.push((Bytes::copy_from_slice(key), at));
                } else {
                    garbage.remove_entry_point(key, at);
                }
            }
        }
        deletions.save(snapshot, &mut garbage.batch)?;
        Ok(garbage)
    }

    fn remove_entry_point(&mut self, key: &[u8], at: RevisionKey) {
        self.batch
            .delete(ColumnFamily::Versions, version_key::encode(key, at));
    }

    fn remove_log_row(&mut self, key: &[u8], at: RevisionKey, kv_len: u64) {
        if !self.leaves_records {
            self.batch.delete(ColumnFamily::Log, at.encode().to_vec());
        }
        self.removed += 1;
        self.bytes += Sizes::of_version(kv_len);
        if let Some(usage) = &mut self.usage {
            let part = usage.part_of(key);
            usage.history_removed[part] += Sizes::of_version(kv_len);
        }
    }
}

/// Returns whether `current` still holds the tombstone that the deletion at `at` wrote for `key`.
fn is_tombstone(snapshot: &dyn Snapshot, key: &[u8], at: RevisionKey) -> Result<bool> {
    let Some(row) = snapshot.get(ColumnFamily::Current, key)? else {
        return Ok(false);
    };
    let row = Row::parse(&row)?;
    Ok(!row.is_live() && row.at()? == at)
}
