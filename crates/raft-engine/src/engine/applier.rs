//! The applier. Only it calls the state machine, on one thread at a time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use super::directory;
use super::shared::Shared;
use super::waiter::ReadWaiter;
use super::workers::jobs::ApplyJob;
use crate::consensus::{AppliedChange, Event, SnapshotInstall};
use crate::{
    AppliedPosition, Checkpoint, CommittedEntry, ConfChange, ConfChangeResult, Configuration, EntryRange,
    Fault, MachineError, Notice, StateMachine,
};

/// Limits of one group, which the state machine writes as one batch.
const GROUP_ENTRIES_MAX: usize = 4096;
const GROUP_BYTES_MAX: usize = 8 << 20;
/// More entries than this are applied in up to [`GROUPS_PER_TURN`] groups. The clients of the first group then send their
/// next requests while the others are applied. With one group, all threads would take turns instead of working together.
const SPLIT_ENTRIES: usize = 128;
const GROUPS_PER_TURN: usize = 4;

/// Applied entries, or their size, between two checks of what the state machine has made durable.
const DURABLE_SAMPLE_INTERVAL: u64 = 500;
const DURABLE_SAMPLE_BYTES: u64 = 1 << 20;

/// Size of the durable entries above which the log is released before `snapshot_count` is reached: about one short
/// segment. The sooner the log can reuse its files, the fewer new ones it fills with zeros.
const RELEASE_BYTES: u64 = 4 << 20;

/// Size of the log that a restart would replay, above which the state machine is asked to flush. Bounds the restart
/// time and the log's disk space. Large enough to be reached rarely if the store flushes by itself.
const REPLAY_BYTES_MAX: u64 = 256 << 20;

/// Holds a new checkpoint, with its token and its size in bytes, until the raft loop takes them.
pub(crate) type PendingCheckpoint = parking_lot::Mutex<Option<(u64, Checkpoint, u64)>>;

pub(crate) struct Applier {
    shared: Arc<Shared>,
    machine: Box<dyn StateMachine>,
    pending_checkpoint: Arc<PendingCheckpoint>,
    configuration: Configuration,
    applied: u64,
    /// Bytes applied since the start.
    applied_bytes: u64,
    /// Samples of applied index and bytes. The first one is the newest that is durable; the others are not durable yet.
    durable_samples: VecDeque<(u64, u64)>,
    /// The durable index last reported.
    reported_durable: u64,
    /// Value of `applied_bytes` at about that index.
    reported_bytes: u64,
    read_waiters: BTreeMap<u64, Vec<ReadWaiter>>,
    /// End of the last group whose writes the state machine holds.
    held: Option<u64>,
    deferred: Option<Deferred>,
    /// A checkpoint is due as soon as no writes are held.
    wants_checkpoint: bool,
    last_token: u64,
    group_entries_max: usize,
}

/// Entries that wait for this member's log, see [`StateMachine::take_deferred`].
struct Deferred {
    group: Vec<CommittedEntry>,
    later: Vec<Entry>,
}

impl Applier {
    pub(crate) fn new(
        shared: Arc<Shared>,
        machine: Box<dyn StateMachine>,
        pending_checkpoint: Arc<PendingCheckpoint>,
    ) -> Self {
        let AppliedPosition {
            index, configuration, ..
        } = machine.applied();
        let durable = machine.durable();
        Self {
            shared,
            machine,
            pending_checkpoint,
            configuration,
            applied: index,
            applied_bytes: 0,
            durable_samples: [(index, 0)].into(),
            reported_durable: durable,
            reported_bytes: 0,
            read_waiters: BTreeMap::new(),
            held: None,
            deferred: None,
            wants_checkpoint: false,
            last_token: 0,
            group_entries_max: GROUP_ENTRIES_MAX,
        }
    }

    /// Sets the maximum number of entries that the state machine gets at once.
    pub(crate) fn set_group_entries_max(&mut self, max: usize) {
        self.group_entries_max = max;
    }

    /// Leaves everything that was applied in the store. Call after the log writer's last job.
    pub(crate) fn finish(mut self) -> Result<(), Fault> {
        self.release_writes(self.applied)
    }

    /// Runs all jobs, in order. The caller has started `apply_time`; this function stops it.
    pub(crate) fn turn(&mut self, jobs: Vec<ApplyJob>) -> Result<(), Fault> {
        let mut entries = Vec::new();
        for job in jobs {
            match job {
                ApplyJob::Entries(more) if entries.is_empty() => entries = more,
                ApplyJob::Entries(more) => entries.extend(more),
                ApplyJob::LogDurable => {}
                job => {
                    self.apply(std::mem::take(&mut entries))?;
                    let is_long = !matches!(job, ApplyJob::Reads(..));
                    self.run_job(job)?;
                    // Only groups of entries are compared between members.
                    if is_long {
                        self.shared.apply_time.start(self.shared.now());
                    }
                }
            }
        }
        self.apply(entries)?;
        self.release_writes(self.shared.log_durable.load(Ordering::Acquire))?;
        self.checkpoint_if_due()?;
        self.shared.apply_time.stop();
        Ok(())
    }

    fn release_writes(&mut self, durable: u64) -> Result<(), Fault> {
        if self.held.is_some() {
            self.machine.release_writes(durable).map_err(Fault::Machine)?;
            self.held.take_if(|held| *held <= durable);
        }
        Ok(())
    }

    /// The core hands out no entry ahead of the log while it waits for a checkpoint, so this happens after the next syncs.
    #[seeded_bug(SeededBug::CheckpointWithoutHeldWrites, self.held.is_none() => true)]
    fn checkpoint_if_due(&mut self) -> Result<(), Fault> {
        if self.wants_checkpoint && self.held.is_none() {
            self.wants_checkpoint = false;
            self.checkpoint()?;
        }
        Ok(())
    }

    /// Applies entries in groups.
    fn apply(&mut self, mut entries: Vec<Entry>) -> Result<(), Fault> {
        if let Some(mut deferred) = self.deferred.take() {
            deferred.later.append(&mut entries);
            let durable = self.shared.log_durable.load(Ordering::Acquire);
            if deferred.group.last().is_some_and(|last| last.index() > durable) {
                self.deferred = Some(deferred);
                return Ok(());
            }
            self.apply_group(deferred.group, None)?;
            entries = deferred.later;
        }
        let share = entries.len().div_ceil(GROUPS_PER_TURN);
        let entries_max = share.max(SPLIT_ENTRIES).min(self.group_entries_max);
        let mut group = Vec::with_capacity(entries.len().min(entries_max));
        let mut bytes = 0;
        for entry in entries {
            if let Some(deferred) = &mut self.deferred {
                deferred.later.push(entry);
                continue;
            }
            // The core never returns an entry twice. Applying one again would corrupt the state, so check.
            if entry.index != self.applied + group.len() as u64 + 1 {
                return Err(Fault::Internal(format!(
                    "entry {} follows entry {}",
                    entry.index, self.applied
                )));
            }
            bytes += entry.data.len();
            self.applied_bytes += entry.data.len() as u64;
            let (committed, change) = self.decode_entry(entry);
            group.push(committed);
            if change.is_some() || group.len() >= entries_max || bytes >= GROUP_BYTES_MAX {
                self.apply_group(std::mem::take(&mut group), change)?;
                bytes = 0;
            }
        }
        if group.is_empty() {
            Ok(())
        } else {
            self.apply_group(group, None)
        }
    }

    fn decode_entry(
        &self,
        Entry {
            kind,
            index,
            term,
            data,
        }: Entry,
    ) -> (CommittedEntry, Option<ConfChange>) {
        if kind == Entry::NORMAL && data.is_empty() {
            return (CommittedEntry::Empty { index, term }, None);
        }
        if kind == Entry::NORMAL {
            return (CommittedEntry::Command { index, term, data }, None);
        }
        match ConfChange::decode(kind, data) {
            Ok(change) => {
                let configuration = self.configuration.changed(&change).ok();
                (
                    CommittedEntry::ConfChange {
                        index,
                        term,
                        change: change.clone(),
                        configuration,
                    },
                    Some(change),
                )
            }
            // Every member fails to decode it and skips it in the same way.
            Err(reason) => {
                tracing::error!(
                    index,
                    reason,
                    "ignoring committed configuration change that cannot be decoded"
                );
                (CommittedEntry::Empty { index, term }, None)
            }
        }
    }

    fn apply_group(&mut self, group: Vec<CommittedEntry>, change: Option<ConfChange>) -> Result<(), Fault> {
        let Some(last) = group.last() else { return Ok(()) };
        let count = group.len();
        let index = last.index();
        let next = match last {
            CommittedEntry::ConfChange { configuration, .. } => configuration.clone(),
            _ => None,
        };
        let began = self.shared.now();
        support::failpoint::point!("applyBeforeGroup");
        let durable = self.shared.log_durable.load(Ordering::Acquire);
        self.release_writes(durable)?;
        if index > durable {
            self.held = Some(index);
            self.machine.hold_writes(EntryRange {
                first: self.applied + 1,
                last: index,
            });
        }
        let result = self.machine.apply(group).map_err(Fault::Machine)?;
        if self.shared.has_failed() {
            return Ok(());
        }
        let group = self.machine.take_deferred();
        let (index, count) = (index - group.len() as u64, count - group.len());
        self.deferred = (!group.is_empty()).then(|| Deferred {
            group,
            later: Vec::new(),
        });
        if count == 0 {
            return Ok(());
        }
        // A change is the last entry of its group.
        let change = change.filter(|_| self.deferred.is_none());
        let change = match (change, result, next) {
            (None, _, _) => None,
            (Some(change), ConfChangeResult::Accepted, Some(next)) => {
                self.configuration = next;
                Some((change, ConfChangeResult::Accepted))
            }
            (Some(_), ConfChangeResult::Accepted, None) => {
                let reason = format!("the state machine accepted an invalid configuration change at {index}");
                return Err(Fault::Internal(reason));
            }
            (Some(change), ConfChangeResult::Rejected, _) => Some((change, ConfChangeResult::Rejected)),
        };
        support::failpoint::point!("applyAfterGroup");
        self.applied = index;
        self.shared.applied.store(index, Ordering::Release);
        let ended = self.shared.now();
        self.shared.apply_time.lap(ended);
        self.shared.options.observer.applied(index, count, ended - began);
        let change = change.map(|(change, result)| AppliedChange {
            index,
            change,
            result,
            configuration: self.configuration.clone(),
        });
        self.shared.events.applied(index, change);
        self.shared.run_if_idle();
        self.complete_reads();
        self.maybe_release_log();
        Ok(())
    }

    fn complete_reads(&mut self) {
        let unapplied = self.read_waiters.split_off(&(self.applied + 1));
        for (index, waiters) in std::mem::replace(&mut self.read_waiters, unapplied) {
            self.shared.events.release_reads(waiters.len());
            waiters.into_iter().for_each(|waiter| waiter.complete(Ok(index)));
        }
    }

    /// Reports what is durable, so that the log can be released, and requests a flush if too much is not durable.
    fn maybe_release_log(&mut self) {
        let (last_sample, last_bytes) = self.durable_samples.back().copied().unwrap_or_default();
        if self.applied - last_sample < DURABLE_SAMPLE_INTERVAL.min(self.shared.options.tuning.snapshot_count)
            && self.applied_bytes - last_bytes < DURABLE_SAMPLE_BYTES
        {
            return;
        }
        self.durable_samples.push_back((self.applied, self.applied_bytes));
        let durable = self.machine.durable();
        while self
            .durable_samples
            .get(1)
            .is_some_and(|(index, _)| *index <= durable)
        {
            self.durable_samples.pop_front();
        }
        let durable_bytes = self
            .durable_samples
            .front()
            .map_or(self.applied_bytes, |(_, bytes)| *bytes);
        if durable >= self.reported_durable + self.shared.options.tuning.snapshot_count
            || durable_bytes >= self.reported_bytes + RELEASE_BYTES
        {
            self.reported_bytes = durable_bytes;
            self.reported_durable = durable;
            // etcd's words. Here, the flushed store is the snapshot.
            tracing::info!("snapshot-index" = durable, "saved snapshot");
            self.shared.events.durable(durable);
            self.shared.run_if_idle();
        }
        if self.applied_bytes - durable_bytes > REPLAY_BYTES_MAX {
            self.machine.request_flush();
        }
    }

    fn run_job(&mut self, job: ApplyJob) -> Result<(), Fault> {
        match job {
            ApplyJob::Entries(_) | ApplyJob::LogDurable => {}
            ApplyJob::Install(install) => self.install(install)?,
            ApplyJob::Reads(index, waiters) => {
                self.read_waiters.entry(index).or_default().extend(waiters);
                self.complete_reads();
            }
            ApplyJob::Checkpoint => {
                self.wants_checkpoint = true;
                self.checkpoint_if_due()?;
            }
            ApplyJob::Discard(files) => directory::discard(&files),
            ApplyJob::DropCheckpoint(checkpoint) => drop(checkpoint),
        }
        Ok(())
    }

    fn install(&mut self, SnapshotInstall { applied, .. }: SnapshotInstall) -> Result<(), Fault> {
        let AppliedPosition { index, term, .. } = applied;
        tracing::info!(index, term, "applying snapshot");
        self.release_writes(index)?;
        // The snapshot includes them.
        self.deferred = None;
        self.shared.options.observer.installing_snapshot(true);
        let files = super::log_writer::snapshot_install_dir(&self.shared.options.snapshot_dir, index, term);
        support::failpoint::point!("applyBeforeInstall");
        install(&mut *self.machine, &files, &applied).map_err(Fault::Machine)?;
        self.shared.options.observer.installing_snapshot(false);
        tracing::info!(index, term, "applied snapshot");
        self.shared
            .options
            .observer
            .notice(Notice::SnapshotInstalled(index));
        self.configuration = applied.configuration;
        self.applied = index;
        self.durable_samples = [(index, self.applied_bytes)].into();
        self.reported_durable = index;
        self.reported_bytes = self.applied_bytes;
        self.shared.applied.store(index, Ordering::Release);
        self.shared.events.applied(index, None);
        self.shared.run_if_idle();
        self.complete_reads();
        Ok(())
    }

    fn checkpoint(&mut self) -> Result<(), Fault> {
        self.last_token += 1;
        let token = self.last_token;
        let applied = self.machine.applied();
        let path = self
            .shared
            .options
            .snapshot_dir
            .join(format!("send-{token:016x}"));
        let began = self.shared.now();
        support::failpoint::point!("snapshotBeforeCheckpoint");
        if let Err(error) = self.machine.checkpoint(&path) {
            // A full disk, for example, must not stop a leader. The follower waits until a later attempt succeeds.
            tracing::error!(
                error = &*error as &dyn std::error::Error,
                "failed to create snapshot for follower; will retry"
            );
            directory::discard(&path);
            self.shared.events.checkpoint(Event::SnapshotNotMade);
            self.shared.run_if_idle();
            return Ok(());
        }
        let took = self.shared.now() - began;
        tracing::info!(index = applied.index, ?took, "created snapshot for follower");
        self.shared
            .options
            .observer
            .notice(Notice::SnapshotCreated(applied.index));
        support::failpoint::point!("snapshotAfterCheckpoint");
        let bytes = directory::size(&path);
        let checkpoint = Checkpoint::new(path, applied.index, applied.term);
        *self.pending_checkpoint.lock() = Some((token, checkpoint, bytes));
        self.shared
            .events
            .checkpoint(Event::SnapshotMade { token, applied });
        self.shared.run_if_idle();
        Ok(())
    }
}

/// Installs the snapshot in `files`, checks the resulting position, and removes `files`.
pub(crate) fn install(
    machine: &mut dyn StateMachine,
    files: &std::path::Path,
    applied: &AppliedPosition,
) -> Result<(), MachineError> {
    machine.install(files, applied)?;
    let actual = machine.applied();
    if actual != *applied {
        return Err(format!("after installing a snapshot of {applied:?} the state is at {actual:?}").into());
    }
    support::failpoint::point!("applyAfterInstall");
    directory::remove(files)?;
    Ok(())
}
