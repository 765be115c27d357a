//! Log compaction, and checkpoints for followers that need compacted entries.

use raft::ProgressState;
use support::seeded_bugs::seeded_bug;
use wal::Entry;

use super::backlog::{Backlog, BacklogRead};
use super::conf_history::TermAndConfHistory;
use super::memory::CheckpointHandle;
use super::on_disk::LogOnDisk;
use crate::consensus::event::Effects;
use crate::consensus::options::{CoreOptions, RecoveredState};
use crate::consensus::raft_node::RaftNode;
use crate::consensus::replication::catch_up::{self, CatchUp};
use crate::consensus::violation::InvariantViolation;
use crate::{AppliedPosition, BacklogBug, Configuration};

/// If the caller does not read the log on disk, the entries for followers that catch up may take this many times the
/// configured bytes in memory.
const CATCH_UP_RETAIN_FACTOR: u64 = 4;

/// The only member of a cluster has no follower that could lag. This much lets the first one join a new cluster without a
/// snapshot.
const ALONE_RETAIN_BYTES: u64 = 2 << 20;

/// Ticks for which a checkpoint is kept for further followers after no follower is being sent one.
const SNAPSHOT_TICKS_MAX: u64 = 100;

pub(crate) struct Retention {
    /// Maximum number and size in bytes of the applied entries that are kept for followers that lag.
    retain_entries: u64,
    retain_bytes: u64,
    /// Whether the caller reads the log on disk. Otherwise the entries for followers that catch up must stay in memory.
    pub(crate) keeps_backlog: bool,
    /// Index up to which applied entries are never kept.
    pub(crate) released: u64,
    pub(crate) catch_up: CatchUp,
    pub(crate) on_disk: LogOnDisk,
    history: TermAndConfHistory,
    /// Index of the last snapshot marker in the log.
    pub(super) marker: u64,
    /// Applied index when the checkpoint that is being created was requested.
    checkpoint_from: Option<u64>,
    /// Tick before which no checkpoint is requested, because the last attempt failed.
    retry_tick: u64,
}

impl Retention {
    pub(crate) fn new(options: &CoreOptions, state: &RecoveredState) -> Self {
        let mut history = TermAndConfHistory::new(state.start.clone());
        let replayed = || {
            state
                .entries
                .iter()
                .take_while(|entry| entry.index <= state.applied.index)
        };
        replayed().for_each(|entry| history.committed(entry.index, entry.term));
        let mut changes = replayed()
            .filter(|entry| !entry.is_normal())
            .map(|entry| entry.index);
        if let Some(first) = changes.next() {
            let configuration = state.applied.configuration.clone();
            history.add_recovered(first, changes.last().unwrap_or(first), configuration);
        }
        Self {
            retain_entries: options.log_retain_entries,
            retain_bytes: options.log_retain_bytes,
            keeps_backlog: false,
            released: 0,
            catch_up: CatchUp::default(),
            on_disk: LogOnDisk::default(),
            history,
            marker: state.start.index,
            checkpoint_from: None,
            retry_tick: 0,
        }
    }

    /// Returns the index of the last snapshot marker in the log.
    pub(crate) fn marker(&self) -> u64 {
        self.marker
    }

    pub(crate) fn awaits_checkpoint(&self) -> bool {
        self.checkpoint_from.is_some()
    }

    pub(crate) fn committed(&mut self, entry: &Entry) {
        self.history.committed(entry.index, entry.term);
    }

    pub(crate) fn configuration_changed(&mut self, index: u64, configuration: Configuration) {
        self.history.changed(index, configuration);
    }

    /// Records that the log on disk was reset to a snapshot.
    pub(crate) fn installing(&mut self, snapshot: &AppliedPosition) {
        self.history = TermAndConfHistory::new(snapshot.clone());
        self.marker = snapshot.index;
    }

    pub(crate) fn check(&self) -> Result<(), InvariantViolation> {
        self.history.check(self.marker)
    }

    pub(crate) fn tick(&mut self, raft: &mut RaftNode, effects: &mut Effects) {
        if !raft.log().backlog().is_empty() {
            self.compact(raft, raft.applied());
            catch_up::probe(raft);
        }
        self.drop_expired_checkpoint(raft, effects);
    }

    /// Removes the entries from memory that followers no longer need. Followers keep a backlog too, because a rolling
    /// restart changes the leader.
    #[seeded_bug(BacklogBug::OnlyLeaderKeeps, self.retained_after(raft, applied) => {
        self.on_disk.give_up(if raft.is_leader() { 0 } else { applied });
        _
    })]
    pub(crate) fn compact(&mut self, raft: &mut RaftNode, applied: u64) {
        let from = self.retained_after(raft, applied);
        let needed_after = self.catch_up.needed_after(raft, from);
        let needed_after = needed_after.into_iter().chain(self.checkpoint_from).min();
        let log = raft.log_mut();
        match (needed_after, self.on_disk.readable_after()) {
            (None, None) => log.compact(from),
            (Some(needed_after), _) if !self.keeps_backlog => {
                let limit = log.retained_from(applied, CATCH_UP_RETAIN_FACTOR * self.retain_bytes);
                log.compact(from.min(needed_after.max(limit)));
            }
            (needed_after, readable_after) => {
                log.move_to_backlog(from);
                log.unpin(needed_after.unwrap_or(u64::MAX));
                let useful_after = log.backlog().first_elected().max(self.released);
                let kept_after = readable_after.unwrap_or(u64::MAX).max(useful_after);
                log.release_backlog(kept_after.min(log.pinned_after()));
            }
        }
    }

    pub(crate) fn next_read(&mut self, raft: &RaftNode) -> Option<BacklogRead> {
        match self.on_disk.next_read(raft) {
            Some(last) => Some(BacklogRead::Terms { last }),
            None => self.catch_up.next_read(raft),
        }
    }

    #[seeded_bug(BacklogBug::DamageIgnored, self.catch_up.read(..) => _.filter(|_| false))]
    pub(crate) fn entries_read(&mut self, raft: &mut RaftNode, from: u64, result: wal::Result<Vec<Entry>>) {
        if let Some(unreadable) = self.catch_up.read(raft, from, result) {
            self.on_disk.give_up(unreadable);
            raft.log_mut().release_backlog(unreadable);
        }
    }

    pub(crate) fn terms_read(&mut self, raft: &mut RaftNode, last: u64, earlier: Option<Backlog>) {
        self.on_disk.terms_read(raft, last, earlier);
        retry_followers_behind_backlog(raft);
    }

    /// Returns the index after which applied entries are kept for followers that lag.
    fn retained_after(&self, raft: &RaftNode, applied: u64) -> u64 {
        let bytes = match raft.peers().len() {
            1 => self.retain_bytes.min(ALONE_RETAIN_BYTES),
            _ => self.retain_bytes,
        };
        let by_size = raft.log().retained_from(applied, bytes);
        applied
            .saturating_sub(self.retain_entries)
            .max(by_size)
            .max(self.released.min(applied))
    }

    /// Moves the snapshot marker forward, because the state is durable up to `index`.
    pub(crate) fn durable(&mut self, raft: &RaftNode, index: u64, effects: &mut Effects) {
        let index = index
            .min(self.retained_after(raft, raft.applied()))
            .min(raft.applied());
        if index > self.marker
            && let Some(applied) = self.history.at(index)
            && applied.index > self.marker
        {
            // The log before the marker is removed.
            assert!(
                applied.index <= raft.applied(),
                "snapshot marker at {} is beyond the applied index",
                applied.index
            );
            self.marker = applied.index;
            self.history.forget_before(applied.index);
            effects.snapshot_marker = Some(applied);
        }
    }

    /// Requests a checkpoint if a follower needs entries that were compacted.
    pub(crate) fn request_checkpoint(&mut self, raft: &mut RaftNode, effects: &mut Effects) {
        let mut followers = raft.log_mut().take_snapshot_requests();
        followers.retain(|id| !self.on_disk.look_for(raft, *id));
        if !followers.is_empty() && !self.awaits_checkpoint() && raft.now() >= self.retry_tick {
            tracing::info!(
                followers = crate::consensus::logger::ids(followers),
                "followers need compacted entries; creating a snapshot"
            );
            self.checkpoint_from = Some(raft.applied());
            effects.make_snapshot = true;
        }
    }

    pub(crate) fn checkpoint_failed(&mut self, raft: &RaftNode) {
        self.checkpoint_from = None;
        self.retry_tick = raft.now() + raft.election_ticks();
    }

    pub(crate) fn checkpoint_made(
        &mut self,
        raft: &mut RaftNode,
        token: u64,
        applied: AppliedPosition,
        effects: &mut Effects,
    ) {
        self.checkpoint_from = None;
        let created_tick = raft.now();
        let old = raft.log_mut().set_snapshot(CheckpointHandle {
            token,
            applied,
            created_tick,
        });
        effects
            .drop_snapshots
            .extend(old.map(|checkpoint| checkpoint.token));
        retry_followers_behind_backlog(raft);
    }

    /// Drops a checkpoint that no follower needs: it prevents files of the store from being deleted.
    pub(crate) fn drop_expired_checkpoint(&self, raft: &mut RaftNode, effects: &mut Effects) {
        let oldest = match raft.is_leader()
            && raft
                .peers()
                .any(|(_, peer)| peer.state == ProgressState::Snapshot)
        {
            true => 0,
            false => raft.now().saturating_sub(SNAPSHOT_TICKS_MAX),
        };
        let expired = raft.log_mut().take_expired_snapshot(oldest);
        effects
            .drop_snapshots
            .extend(expired.map(|checkpoint| checkpoint.token));
    }
}

/// Lets raft send or request a snapshot at once. Otherwise it would wait for each follower's next heartbeat response.
fn retry_followers_behind_backlog(raft: &mut RaftNode) {
    if !raft.is_leader() {
        return;
    }
    let base = raft.log().backlog().base();
    let peers = raft
        .peers()
        .filter(|(id, peer)| *id != raft.id() && peer.next_idx <= base);
    let mut peers: Vec<u64> = peers.map(|(id, _)| id).collect();
    peers.sort_unstable();
    peers.into_iter().for_each(|id| raft.send_append(id));
}
