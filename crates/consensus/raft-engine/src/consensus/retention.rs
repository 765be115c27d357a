//! Log compaction, and checkpoints for followers that need compacted entries.

use raft::{Progress, ProgressState};

use super::RaftCore;
use super::log::CheckpointHandle;
use crate::AppliedPosition;

/// If the caller does not read the log on disk, the entries for followers that catch up may take this many times the
/// configured bytes in memory.
const CATCH_UP_RETAIN_FACTOR: u64 = 4;

/// The only member of a cluster has no follower that could lag. This much lets the first one join a new cluster without a
/// snapshot.
const ALONE_RETAIN_BYTES: u64 = 2 << 20;

/// Ticks for which a checkpoint is kept for further followers after no follower is being sent one.
const SNAPSHOT_TICKS_MAX: u64 = 100;

impl RaftCore {
    pub(super) fn compact(&mut self, applied: u64) {
        let (from, bytes) = (self.retained_after(applied), self.options.log_retain_bytes);
        let needed_after = self.needed_after(from);
        let log = self.raw.mut_store();
        match needed_after {
            None => log.compact(from),
            Some(needed_after) if self.catch_up.reads_disk => {
                log.move_to_backlog(from);
                log.release_backlog(needed_after);
            }
            Some(needed_after) => {
                let limit = log.retained_from(applied, CATCH_UP_RETAIN_FACTOR * bytes);
                log.compact(from.min(needed_after.max(limit)));
            }
        }
    }

    /// Returns the index after which applied entries are kept for followers that lag.
    fn retained_after(&self, applied: u64) -> u64 {
        let bytes = match self.raw.raft.prs().iter().len() {
            1 => self.options.log_retain_bytes.min(ALONE_RETAIN_BYTES),
            _ => self.options.log_retain_bytes,
        };
        let by_size = self.log().retained_from(applied, bytes);
        applied
            .saturating_sub(self.options.log_retain_entries)
            .max(by_size)
    }

    /// Drops a checkpoint that no follower needs: it prevents files of the store from being deleted.
    pub(super) fn drop_expired_snapshot(&mut self) {
        let being_sent = |(_, peer): (&u64, &Progress)| peer.state == ProgressState::Snapshot;
        let needed = self.is_leader() && self.raw.raft.prs().iter().any(being_sent);
        let oldest = if needed {
            0
        } else {
            self.now.saturating_sub(SNAPSHOT_TICKS_MAX)
        };
        let expired = self.raw.mut_store().take_expired_snapshot(oldest);
        self.effects
            .drop_snapshots
            .extend(expired.map(|checkpoint| checkpoint.token));
    }

    pub(super) fn durable(&mut self, index: u64) {
        let applied = self.raw.raft.raft_log.applied;
        let index = index.min(self.retained_after(applied)).min(applied);
        if index > self.snapshot_marker_index
            && !self.is_installing()
            && let Some(applied) = self.history.at(index)
            && applied.index > self.snapshot_marker_index
        {
            // The log before the marker is removed.
            assert!(
                applied.index <= self.raw.raft.raft_log.applied,
                "snapshot marker at {} is beyond the applied index",
                applied.index
            );
            self.snapshot_marker_index = applied.index;
            self.history.forget_before(applied.index);
            self.effects.snapshot_marker = Some(applied);
        }
    }

    pub(super) fn snapshot_made(&mut self, token: u64, applied: AppliedPosition) {
        self.catch_up.checkpoint_from = None;
        let since = self.now;
        let old = self.raw.mut_store().set_snapshot(CheckpointHandle {
            token,
            applied,
            created_tick: since,
        });
        self.effects
            .drop_snapshots
            .extend(old.map(|checkpoint| checkpoint.token));
        if self.is_leader() {
            // Send it at once to the followers that need it. Otherwise they would get it only after their next
            // heartbeat response.
            let first = self.log().backlog().base() + 1;
            let peers = self
                .raw
                .raft
                .prs()
                .iter()
                .filter(|(id, peer)| **id != self.id && peer.next_idx < first);
            let mut peers: Vec<u64> = peers.map(|(id, _)| *id).collect();
            peers.sort_unstable();
            peers.into_iter().for_each(|id| self.raw.raft.send_append(id));
        }
    }

    /// Requests a checkpoint if a follower needs entries that were compacted.
    pub(super) fn request_checkpoint(&mut self) {
        let followers = self.raw.mut_store().take_snapshot_requests();
        if !followers.is_empty()
            && self.catch_up.checkpoint_from.is_none()
            && self.now >= self.snapshot_retry_tick
        {
            tracing::info!(
                ?followers,
                "followers need compacted entries; creating a snapshot"
            );
            self.catch_up.checkpoint_from = Some(self.raw.raft.raft_log.applied);
            self.effects.make_snapshot = true;
        }
    }
}
