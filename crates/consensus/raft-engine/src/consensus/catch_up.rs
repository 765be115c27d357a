//! Keeps the log for followers that get a snapshot, until they have caught up.
//!
//! Clients continue to write while a snapshot is sent and installed. If the leader released those entries, the follower
//! would need the next snapshot at once, and so on for ever. They therefore stay on disk (`backlog`), and are read back
//! in parts. The leader gives a follower up if it is silent, or if the backlog outgrows the snapshot: the next snapshot
//! is then the shorter way.

use std::collections::BTreeMap;

use raft::ProgressState;
use seeded_bugs::SeededBug;
use wal::Entry;

use super::RaftCore;

/// Election timeouts of silence after which the log is no longer kept for a follower.
const SILENT_TIMEOUTS_MAX: u64 = 10;

/// Election timeouts for which a follower must keep up before it is forgotten. Its caches are cold at first.
const SETTLE_TIMEOUTS: u64 = 10;

/// Bytes by which the backlog may exceed the size of the snapshot.
const BACKLOG_EXTRA_BYTES: u64 = 1 << 30;

/// Maximum number of appends in flight for which more of the backlog is read. Raft's own limit would overflow the
/// transport's queue.
const INFLIGHT_MAX: usize = 8;

/// State of a leader for its followers that catch up.
#[derive(Default)]
pub(super) struct CatchUp {
    /// Whether the caller reads the log on disk. Otherwise the entries must stay in memory.
    pub reads_disk: bool,
    followers: BTreeMap<u64, Follower>,
    /// Applied index when the checkpoint that is being created was requested.
    pub checkpoint_from: Option<u64>,
    /// Size of the last checkpoint in bytes.
    pub checkpoint_bytes: u64,
    is_reading: bool,
    /// The follower for which the backlog was read last.
    last_served: u64,
}

struct Follower {
    /// The follower needs the entries after this index.
    needs_after: u64,
    heard_tick: u64,
    /// Last tick at which the entries in memory were not enough for it.
    behind_tick: u64,
    /// Whether they were enough at some time.
    has_caught_up: bool,
}

impl CatchUp {
    pub fn heard_from(&mut self, id: u64, now: u64) {
        if let Some(follower) = self.followers.get_mut(&id) {
            follower.heard_tick = now;
        }
    }

    /// Forgets a follower that had caught up and has failed again. It is then like any other follower.
    pub fn unreachable(&mut self, id: u64) {
        self.followers
            .retain(|other, follower| *other != id || !follower.has_caught_up);
    }
}

impl RaftCore {
    /// Keeps the entries for followers that catch up on disk instead of in memory. The caller must then serve
    /// [`next_backlog_read`](Self::next_backlog_read), and keep the log after [`releasable`](Self::releasable).
    pub(crate) fn keep_backlog_on_disk(&mut self) {
        self.catch_up.reads_disk = true;
    }

    /// Sets the size of the last checkpoint, which limits the backlog.
    pub(crate) fn set_checkpoint_bytes(&mut self, bytes: u64) {
        self.catch_up.checkpoint_bytes = bytes;
    }

    /// Returns the index up to which the log on disk is needed neither for a restart nor for a follower.
    pub(crate) fn releasable(&self) -> u64 {
        self.snapshot_marker_index.min(self.log().backlog().base())
    }

    /// Begins to keep the log for the followers that are being sent a snapshot.
    pub(super) fn note_snapshots(&mut self) {
        if !self.is_leader() {
            return;
        }
        let base = self.log().backlog().base();
        for (id, peer) in self.raw.raft.prs().iter() {
            if peer.state != ProgressState::Snapshot || peer.pending_snapshot < base {
                continue;
            }
            let follower = self.catch_up.followers.entry(*id).or_insert(Follower {
                needs_after: 0,
                heard_tick: self.now,
                behind_tick: self.now,
                has_caught_up: false,
            });
            follower.needs_after = peer.pending_snapshot;
            follower.has_caught_up = false;
        }
    }

    /// Returns the index after which followers that catch up need the log; `None` if there are none. Entries up to
    /// `compacted` are about to leave memory.
    pub(super) fn needed_after(&mut self, compacted: u64) -> Option<u64> {
        self.note_snapshots();
        if self.catch_up.followers.is_empty() {
            return self.catch_up.checkpoint_from;
        }
        let (now, timeout) = (self.now, self.options.election_ticks as u64);
        let (is_leader, raft) = (self.is_leader(), &self.raw.raft);
        let backlog = self.raw.store().backlog();
        let is_too_long = backlog.bytes() > self.catch_up.checkpoint_bytes + BACKLOG_EXTRA_BYTES;
        self.catch_up.followers.retain(|id, follower| {
            let Some(peer) = raft.prs().get(*id).filter(|_| is_leader) else {
                return false;
            };
            if SeededBug::LogReleasedAfterSnapshot.is_on() && peer.state != ProgressState::Snapshot {
                return false;
            }
            follower.needs_after = follower.needs_after.max(peer.matched);
            match peer.matched < follower.needs_after.max(compacted) {
                true => follower.behind_tick = now,
                false => follower.has_caught_up = true,
            }
            let reason = if now - follower.heard_tick > SILENT_TIMEOUTS_MAX * timeout {
                "it does not respond"
            } else if is_too_long && follower.needs_after <= backlog.base() {
                "it is slower than the writes"
            } else {
                return now - follower.behind_tick < SETTLE_TIMEOUTS * timeout;
            };
            tracing::warn!(
                follower = format_args!("{id:x}"),
                reason,
                "follower did not catch up after its snapshot; releasing the log that was kept for it"
            );
            false
        });
        let followers = self.catch_up.followers.values();
        let needed = followers.map(|follower| follower.needs_after);
        needed.chain(self.catch_up.checkpoint_from).min()
    }

    /// Returns the followers whose next entry is in the backlog and may be sent, with its index.
    fn followers_in_backlog(&self) -> Vec<(u64, u64)> {
        let log = self.log();
        if log.backlog().is_empty() || !self.is_leader() {
            return Vec::new();
        }
        let backlog = log.backlog().base() + 1..log.first();
        let peers = self.raw.raft.prs().iter();
        let mut found: Vec<_> = peers
            .filter(|(id, peer)| **id != self.id && !peer.is_paused() && backlog.contains(&peer.next_idx))
            .map(|(id, peer)| (*id, peer.next_idx))
            .collect();
        found.sort_unstable();
        found
    }

    /// Returns the entries to read from the log on disk; the first megabyte is enough. Report the result with
    /// [`backlog_read`](Self::backlog_read).
    pub(crate) fn next_backlog_read(&mut self) -> Option<std::ops::Range<u64>> {
        if self.catch_up.is_reading || self.log().backlog().is_empty() {
            return None;
        }
        let peers = self.raw.raft.prs();
        let has_room = |id: u64| peers.get(id).is_some_and(|peer| peer.ins.count() < INFLIGHT_MAX);
        let followers = self.followers_in_backlog().into_iter();
        // Followers take turns.
        let (id, next) = followers
            .filter(|(id, _)| has_room(*id))
            .min_by_key(|(id, _)| (*id <= self.catch_up.last_served, *id))?;
        self.catch_up.is_reading = true;
        self.catch_up.last_served = id;
        Some(next..self.log().first())
    }

    /// Sends entries that were read from index `from` on to the followers that still need them.
    pub(crate) fn backlog_read(&mut self, from: u64, result: wal::Result<Vec<Entry>>) {
        self.catch_up.is_reading = false;
        let backlog = self.log().backlog();
        if from <= backlog.base() {
            return;
        }
        let is_expected = |(entry, index): (&Entry, u64)| {
            entry.index == index && backlog.term_of(index) == Some(entry.term)
        };
        let error = match result {
            Ok(entries) if !entries.is_empty() && entries.iter().zip(from..).all(is_expected) => {
                return self.send_from_backlog(from, entries);
            }
            Ok(_) => "the log on disk has other entries".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::error!(
            index = from,
            error,
            "failed to read the log for a follower; it will get another snapshot"
        );
        self.catch_up.followers.clear();
        self.raw.mut_store().release_backlog(u64::MAX);
    }

    /// Sends an empty append to the followers that wait for the backlog. A follower that has missed an append rejects it.
    /// Otherwise lost appends would stay in flight for ever.
    pub(super) fn probe_followers_in_backlog(&mut self) {
        for (_, next) in self.followers_in_backlog() {
            self.send_from_backlog(next, Vec::new());
        }
    }

    fn send_from_backlog(&mut self, from: u64, entries: Vec<Entry>) {
        self.raw.mut_store().lend(Some((from, entries)));
        for (id, next) in self.followers_in_backlog() {
            if next == from {
                self.raw.raft.send_append(id);
            }
        }
        self.raw.mut_store().lend(None);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{CoreOptions, Event, RecoveredState, bootstrap_entries};
    use super::*;
    use crate::{AppliedPosition, Configuration};
    use bytes::Bytes;

    /// Returns a single voter that is sending a snapshot of `bytes` to the learner 2.
    fn leader(bytes: u64) -> RaftCore {
        let mut core = voter(vec![2], 0);
        core.set_checkpoint_bytes(bytes);
        write(&mut core, &Bytes::from_static(b"a"));
        let index = core.committed();
        core.raw.raft.mut_prs().get_mut(2).unwrap().become_snapshot(index);
        core
    }

    /// Returns a single voter that retains up to this many entries, and bytes.
    fn voter(learners: Vec<u64>, retained: u64) -> RaftCore {
        let options = CoreOptions {
            id: 1,
            election_ticks: 10,
            pre_vote: true,
            advance_initial_election: true,
            read_retry_ticks: 5,
            request_ticks: 70,
            log_retain_entries: retained,
            log_retain_bytes: retained,
            seed: 1,
        };
        let (entries, hard_state) = bootstrap_entries(&[(1, Bytes::new())]);
        let configuration = Configuration {
            voters: vec![1],
            learners,
            ..Configuration::default()
        };
        let applied = AppliedPosition {
            index: 1,
            term: 1,
            configuration,
        };
        let recovered = RecoveredState {
            entries,
            hard_state,
            applied,
            ..RecoveredState::default()
        };
        let mut core = RaftCore::new(options, recovered).unwrap();
        core.keep_backlog_on_disk();
        core
    }

    fn write(core: &mut RaftCore, data: &Bytes) {
        core.handle(Event::Propose(vec![data.clone()])).unwrap();
        while let Some(effects) = core.poll() {
            if let Some(write) = effects.write {
                core.handle(Event::Persisted(write.number)).unwrap();
            }
        }
        let (index, changes) = (core.committed(), Vec::new());
        core.handle(Event::Applied { index, changes }).unwrap();
    }

    #[test]
    fn only_a_member_with_followers_retains_many_bytes() {
        let data = Bytes::from(vec![0; 1 << 20]);
        for (learners, kept) in [(vec![], 1..=2), (vec![2], 9..=10)] {
            let mut core = voter(learners, 10 << 20);
            (0..20).for_each(|_| write(&mut core, &data));
            let entries = core.committed() - core.log().backlog().base();
            assert!(kept.contains(&entries), "{entries}");
        }
    }

    #[test]
    fn backlog_is_released_when_it_exceeds_the_snapshot_by_the_limit() {
        const ENTRY_BYTES: u64 = 32 << 20;
        let mut core = leader(10 * ENTRY_BYTES);
        let (data, snapshot) = (Bytes::from(vec![0; ENTRY_BYTES as usize]), core.committed());
        for _ in 0..10 + BACKLOG_EXTRA_BYTES / ENTRY_BYTES {
            write(&mut core, &data);
            assert_eq!(core.log().backlog().base(), snapshot);
        }
        write(&mut core, &data);
        assert!(core.log().backlog().is_empty());
    }

    #[test]
    fn backlog_is_released_when_the_follower_is_silent() {
        let mut core = leader(0);
        write(&mut core, &Bytes::from_static(b"b"));
        for _ in 0..=SILENT_TIMEOUTS_MAX * 10 {
            assert!(!core.log().backlog().is_empty());
            core.handle(Event::Tick).unwrap();
        }
        assert!(core.log().backlog().is_empty());
    }
}
