//! An engine without threads, for simulations. The caller decides when each part runs.

use std::sync::Arc;
use std::time::Instant;

use wal::{Entry, RetainedReader, Wal};

use super::applier::Applier;
use super::raft_loop::RaftLoop;
use super::shared::Shared;
use super::workers::jobs::{ApplyJob, WriteJob};
use super::{EngineParts, Parts, assemble, log_reader, log_writer};
use crate::consensus::BacklogRead;
use crate::{Error, Handle};

/// Runs the parts of an engine that [`Engine::start`](crate::Engine::start) runs in threads. A turn never blocks,
/// and does what the thread would do before it blocks again. The caller may run turns in any order and with any delay.
///
/// The disk and the state machine are slow, so their turns have two halves: the first takes the queued jobs, the second
/// runs them. Jobs that arrive in between wait for the next turn. Dropping the engine simulates the end of the process.
pub struct SingleThreadedEngine {
    shared: Arc<Shared>,
    raft: RaftLoop,
    reader: RetainedReader,
    wal: Wal,
    applier: Applier,
    write_jobs: Vec<WriteJob>,
    read_jobs: Vec<BacklogRead>,
    apply_jobs: Vec<ApplyJob>,
    closed: bool,
}

impl SingleThreadedEngine {
    /// Starts like [`Engine::start`](crate::Engine::start), but without threads.
    pub fn start(start: EngineParts) -> Result<Self, Error> {
        let Parts {
            shared,
            mut raft,
            wal,
            applier,
        } = assemble(start)?;
        shared.run_guarded(|| raft.execute_all());
        Ok(Self {
            shared,
            raft,
            reader: wal.retained_reader(),
            wal,
            applier,
            write_jobs: Vec::new(),
            read_jobs: Vec::new(),
            apply_jobs: Vec::new(),
            closed: false,
        })
    }

    /// Returns the engine's handle.
    pub fn handle(&self) -> Handle {
        Handle {
            shared: self.shared.clone(),
        }
    }

    /// Sets the maximum number of entries that the state machine gets at once, so that a test can inspect intermediate
    /// states.
    pub fn set_group_entries_max(&mut self, max: usize) {
        self.applier.set_group_entries_max(max);
    }

    /// Returns when the raft loop needs its next turn at the latest, on the engine's clock.
    pub fn next_tick(&self) -> Instant {
        self.raft.next_turn()
    }

    /// Returns whether the raft loop has events to process before the next tick.
    pub fn has_events(&self) -> bool {
        !self.closed && self.shared.events.has_events()
    }

    /// Runs one turn of the raft loop.
    pub fn turn(&mut self) {
        if self.closed {
            return;
        }
        match self.shared.events.try_take() {
            Some(batch) => self.shared.run_guarded(|| {
                self.raft.turn(batch)?;
                self.raft.check_invariants()
            }),
            None => {
                self.closed = true;
                self.raft.finish();
            }
        }
    }

    /// Starts a write with all queued jobs, including reads of the log. Returns `false` if none are queued or a write is
    /// already running.
    pub fn begin_write(&mut self) -> bool {
        let is_running = !self.write_jobs.is_empty() || !self.read_jobs.is_empty();
        if is_running || (self.shared.write_jobs.is_empty() && self.shared.read_jobs.is_empty()) {
            return false;
        }
        self.read_jobs = self.shared.read_jobs.try_take();
        self.write_jobs = self.shared.write_jobs.try_take();
        self.shared.log_time.start(self.shared.now());
        true
    }

    /// Finishes the running write.
    pub fn finish_write(&mut self) {
        let writes = std::mem::take(&mut self.write_jobs);
        let reads = std::mem::take(&mut self.read_jobs);
        if !self.shared.has_failed() {
            self.shared
                .run_guarded(|| log_writer::turn(&self.shared, &mut self.wal, writes));
            // A failed write leaves the log as it is: the engine has stopped.
            if !self.shared.has_failed() {
                self.shared.run_guarded(|| {
                    self.wal.check_invariants();
                    log_reader::turn(&self.shared, &mut self.reader, reads);
                    Ok(())
                });
            }
        }
    }

    /// Takes all jobs queued for the applier. Returns `false` if none are queued or the applier is already busy.
    pub fn begin_apply(&mut self) -> bool {
        if !self.apply_jobs.is_empty() || self.shared.apply_jobs.is_empty() {
            return false;
        }
        self.apply_jobs = self.shared.apply_jobs.try_take();
        self.shared.apply_time.start(self.shared.now());
        true
    }

    /// Returns the committed entries that [`finish_apply`](Self::finish_apply) will pass to the state machine, in
    /// order.
    pub fn applying(&self) -> impl Iterator<Item = &Entry> {
        let entries = self.apply_jobs.iter().filter_map(|job| match job {
            ApplyJob::Entries(entries) => Some(entries),
            _ => None,
        });
        entries.flatten()
    }

    /// Returns the entries after `index` whose sync the raft loop has learned of, unless it has compacted them.
    pub fn durable_after(&self, index: u64) -> impl Iterator<Item = &Entry> {
        self.raft.core().durable_after(index)
    }

    /// Runs the jobs that the applier has taken.
    pub fn finish_apply(&mut self) {
        let applies = std::mem::take(&mut self.apply_jobs);
        if !self.shared.has_failed() {
            self.shared.run_guarded(|| self.applier.turn(applies));
        }
    }
}
