//! The log writer: group commit.
//!
//! It takes all jobs that were queued during the last fdatasync, writes them with one append, syncs once, and reports
//! the number of the last write. It never delays a write to collect more: the slower the disk, the larger the groups.

use std::path::{Path, PathBuf};

use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::{Entry, Record, SnapshotMarker, Wal};

use super::directory;
use super::shared::Shared;
use super::workers::jobs::WriteJob;
use crate::consensus::{HardState, Write};
use crate::{AppliedPosition, EntryRange, Fault, LogWrite, MachineError};

/// Writes that are synced together.
#[derive(Default)]
struct WriteGroup {
    entries: Vec<Entry>,
    hard_state: Option<HardState>,
    must_sync: bool,
    number: u64,
}

/// Runs all jobs and queues an event for the raft loop. The caller has started `log_time`; this function stops it.
pub(crate) fn turn(shared: &Shared, wal: &mut Wal, jobs: Vec<WriteJob>) -> Result<(), Fault> {
    let outcome = write(shared, wal, jobs);
    // Writes without a sync say nothing about the disk.
    if matches!(outcome, Ok(Some(_))) {
        shared.log_time.lap(shared.now());
    }
    shared.log_time.stop();
    if let Some(number) = outcome.map_err(Fault::Log)? {
        support::failpoint::point!("raftBeforePersisted");
        shared.events.persisted(number);
    }
    Ok(())
}

/// Runs all jobs. Returns the number of the last write that required a sync, if there was one.
fn write(shared: &Shared, wal: &mut Wal, jobs: Vec<WriteJob>) -> Result<Option<u64>, MachineError> {
    let mut group = WriteGroup::default();
    let mut durable = None;
    for job in jobs {
        match job {
            WriteJob::Write(
                Write {
                    snapshot: Some(install),
                    entries,
                    hard_state,
                    number,
                    ..
                },
                files,
            ) => {
                group.flush(shared, wal)?;
                let hard_state = hard_state.ok_or("a snapshot that commits nothing")?;
                reset(shared, wal, &install.applied, hard_state, files)?;
                durable = Some(number);
                group = WriteGroup {
                    entries,
                    hard_state: None,
                    must_sync: true,
                    number,
                };
            }
            WriteJob::Write(write, _) => group.add(write),
            // The store was older than the log at the start.
            WriteJob::SaveSnapshotMarker(applied) if applied.index < wal.marker().index => {}
            WriteJob::SaveSnapshotMarker(applied) => {
                support::failpoint::point!("raftBeforeMark");
                durable = group.flush(shared, wal)?.or(durable);
                wal.save_snapshot_marker(marker(&applied))?;
                support::failpoint::point!("raftAfterMark");
            }
            WriteJob::TrimRetained => wal.trim_retained()?,
            WriteJob::Release(index) => {
                wal.release_but_keep(index, shared.options.tuning.kept_segments.into())?
            }
        }
    }
    Ok(group.flush(shared, wal)?.or(durable))
}

impl WriteGroup {
    fn add(&mut self, write: Write) {
        if self.entries.is_empty() {
            self.entries = write.entries;
        } else {
            self.entries.extend(write.entries);
        }
        self.hard_state = write.hard_state.or(self.hard_state);
        if write.must_sync {
            self.must_sync = true;
            self.number = write.number;
        }
    }

    /// Appends the collected records, and syncs if any of the writes requires it.
    #[seeded_bug(SeededBug::VoteNotPersisted, hard_state.map(..) => None)]
    fn flush(&mut self, shared: &Shared, wal: &mut Wal) -> Result<Option<u64>, MachineError> {
        let Self {
            entries,
            hard_state,
            must_sync,
            number,
        } = std::mem::take(self);
        support::failpoint::point!("raftBeforeSave");
        if entries.is_empty() && hard_state.is_none() {
            return Ok(None);
        }
        let state = hard_state.map(|state| state.encode());
        let mut records = Vec::with_capacity(entries.len() + 1);
        records.extend(entries.iter().map(record));
        records.extend(state.as_deref().map(Record::State));

        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let began = shared.now();
        wal.append(&records)?;
        let written = shared.now();
        if must_sync {
            wal.sync()?;
        }
        support::failpoint::point!("raftAfterSave");
        let sync = must_sync.then(|| shared.now() - written);
        shared.options.observer.log_written(&LogWrite {
            bytes,
            entries: entry_range(&entries),
            write: written - began,
            sync,
        });
        Ok(must_sync.then_some(number))
    }
}

fn entry_range(entries: &[Entry]) -> Option<EntryRange> {
    Some(EntryRange {
        first: entries.first()?.index,
        last: entries.last()?.index,
    })
}

fn record(entry: &Entry) -> Record<'_> {
    Record::Entry {
        kind: entry.kind,
        index: entry.index,
        term: entry.term,
        data: &entry.data,
    }
}

/// Resets the log to a snapshot. First moves the snapshot's files to the directory where a restart looks for them: once
/// the log refers to the snapshot, they must be there until the state machine has installed them.
fn reset(
    shared: &Shared,
    wal: &mut Wal,
    applied: &AppliedPosition,
    hard_state: HardState,
    files: Option<PathBuf>,
) -> Result<(), MachineError> {
    let files = files.ok_or("a snapshot without files")?;
    support::failpoint::point!("raftBeforeSaveSnap");
    let install_dir = snapshot_install_dir(&shared.options.snapshot_dir, applied.index, applied.term);
    if files != install_dir {
        directory::replace(&files, &install_dir)?;
    }
    support::failpoint::point!("raftAfterSaveSnap");
    support::failpoint::point!("raftBeforeApplySnap");
    wal.reset_to_snapshot(marker(applied), &hard_state.encode())?;
    support::failpoint::point!("raftAfterApplySnap");
    support::failpoint::point!("raftAfterWALRelease");
    Ok(())
}

/// Returns the directory that holds the files of an accepted snapshot until the state machine has installed them.
pub fn snapshot_install_dir(snapshot_dir: &Path, index: u64, term: u64) -> PathBuf {
    snapshot_dir.join(format!("install-{term:016x}-{index:016x}"))
}

fn marker(applied: &AppliedPosition) -> SnapshotMarker {
    SnapshotMarker {
        index: applied.index,
        term: applied.term,
        conf_state: applied.configuration.encode().into(),
    }
}
