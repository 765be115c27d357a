//! Sends the backlog, and pins it for followers that get a snapshot until they have caught up.
//!
//! Clients continue to write while a snapshot is sent and installed. If the leader released those entries, the follower
//! would need the next snapshot at once, and so on for ever. They therefore stay on disk (`backlog`), and are read back
//! in parts. The leader gives a follower up if it is silent, or if the backlog outgrows the snapshot: the next snapshot
//! is then the shorter way.
//!
//! The limit is the size of the snapshot plus 1 GiB. If more than that is written during a transfer, the follower's
//! connection is too slow to ever catch up.

use std::collections::BTreeMap;

use raft::ProgressState;
use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use super::pacing::Pacing;
use crate::consensus::log::backlog::BacklogRead;
use crate::consensus::options::MESSAGE_BYTES_MAX;
use crate::consensus::raft_node::RaftNode;

/// Election timeouts of silence after which the log is no longer pinned for a follower.
const SILENT_TIMEOUTS_MAX: u64 = 10;

/// Election timeouts for which a follower must keep up before it is forgotten. Its caches are cold at first.
const SETTLE_TIMEOUTS: u64 = 10;

/// Bytes by which the backlog may exceed the size of the snapshot.
const BACKLOG_EXTRA_BYTES: u64 = 1 << 30;

/// Maximum number of appends in flight for which more of the backlog is read. Raft's own limit would overflow the
/// transport's queue.
const INFLIGHT_MAX: usize = 8;

/// The same for all followers together, so that many returning replicas fit into the leader's memory. Each gets at least one.
const SHARED_INFLIGHT_MAX: usize = 16;

/// Smallest size of a read.
const READ_BYTES_MIN: u64 = 4 << 10;

/// State of a leader for its followers that catch up.
#[derive(Default)]
pub(crate) struct CatchUp {
    followers: BTreeMap<u64, Follower>,
    /// Size of the last checkpoint in bytes.
    pub(crate) checkpoint_bytes: u64,
    pub(crate) pacing: Pacing,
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
    pub(crate) fn heard_from(&mut self, id: u64, now: u64) {
        if let Some(follower) = self.followers.get_mut(&id) {
            follower.heard_tick = now;
        }
    }

    /// Forgets a follower that had caught up and has failed again. It is then like any other follower.
    pub(crate) fn unreachable(&mut self, id: u64) {
        self.followers
            .retain(|other, follower| *other != id || !follower.has_caught_up);
    }

    /// Reports to raft whether a snapshot has arrived.
    pub(crate) fn snapshot_sent(&mut self, raft: &mut RaftNode, to: u64, has_arrived: bool) {
        self.note_snapshots(raft);
        raft.report_snapshot(to, has_arrived);
        // An etcd 3.7 rejects all requests after installing a snapshot until it applies an entry, which could take hours in
        // an idle cluster.
        if has_arrived && raft.is_leader() && raft.transferee().is_none() {
            raft.append(raft::eraftpb::Entry::default());
        }
    }

    /// Begins to keep the log for the followers that are being sent a snapshot.
    fn note_snapshots(&mut self, raft: &RaftNode) {
        if !raft.is_leader() {
            return;
        }
        let base = raft.log().pinned_after();
        for (id, peer) in raft.peers() {
            if peer.state != ProgressState::Snapshot || peer.pending_snapshot < base {
                continue;
            }
            let follower = self.followers.entry(id).or_insert(Follower {
                needs_after: 0,
                heard_tick: raft.now(),
                behind_tick: raft.now(),
                has_caught_up: false,
            });
            follower.needs_after = peer.pending_snapshot;
            follower.has_caught_up = false;
        }
    }

    /// Returns the index after which followers that catch up need the log; `None` if there are none. Entries up to
    /// `compacted` are about to leave memory.
    #[seeded_bug(SeededBug::LogReleasedAfterSnapshot, raft.peer(*id) => _.filter(|it| it.state == ProgressState::Snapshot))]
    pub(crate) fn needed_after(&mut self, raft: &RaftNode, compacted: u64) -> Option<u64> {
        self.note_snapshots(raft);
        let (now, timeout) = (raft.now(), raft.election_ticks());
        let backlog = raft.log().backlog();
        let bytes_max = self.checkpoint_bytes + BACKLOG_EXTRA_BYTES;
        self.followers.retain(|id, follower| {
            let Some(peer) = raft.peer(*id).filter(|_| raft.is_leader()) else {
                return false;
            };
            follower.needs_after = follower.needs_after.max(peer.matched);
            match peer.matched < follower.needs_after.max(compacted) {
                true => follower.behind_tick = now,
                false => follower.has_caught_up = true,
            }
            let reason = if now - follower.heard_tick > SILENT_TIMEOUTS_MAX * timeout {
                "it does not respond"
            } else if backlog.bytes_after(follower.needs_after) > bytes_max {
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
        self.followers.values().map(|follower| follower.needs_after).min()
    }

    /// Returns the entries to read from the log on disk. Report the result with [`read`](Self::read).
    pub(crate) fn next_read(&mut self, raft: &RaftNode) -> Option<BacklogRead> {
        if self.is_reading || raft.log().backlog().is_empty() {
            return None;
        }
        let followers = followers_in_backlog(raft).into_iter();
        let inflight_max = SHARED_INFLIGHT_MAX
            .checked_div(followers.len())?
            .clamp(1, INFLIGHT_MAX);
        let has_room = |id: u64| {
            !self.pacing.is_busy(id) && raft.peer(id).is_some_and(|peer| peer.ins.count() < inflight_max)
        };
        // Followers take turns.
        let (id, next) = followers
            .filter(|(id, _)| has_room(*id))
            .min_by_key(|(id, _)| (*id <= self.last_served, *id))?;
        self.is_reading = true;
        self.last_served = id;
        Some(BacklogRead::Entries {
            range: next..raft.log().first(),
            bytes_max: (raft.window_bytes() / INFLIGHT_MAX as u64).clamp(READ_BYTES_MIN, MESSAGE_BYTES_MAX),
        })
    }

    /// Sends entries that were read from index `from` on to the followers that still need them. After a failed read,
    /// returns the index up to which the backlog must be given up.
    pub(crate) fn read(
        &mut self,
        raft: &mut RaftNode,
        from: u64,
        result: wal::Result<Vec<Entry>>,
    ) -> Option<u64> {
        self.is_reading = false;
        let backlog = raft.log().backlog();
        if from <= backlog.base() {
            return None;
        }
        let is_pinned = from > raft.log().pinned_after();
        let is_expected = |(entry, index): (&Entry, u64)| {
            entry.index == index && backlog.term_of(index) == Some(entry.term)
        };
        let error = match result {
            Ok(entries) if !entries.is_empty() && entries.iter().zip(from..).all(is_expected) => {
                send_from_backlog(raft, from, entries);
                return None;
            }
            // The segment has been dropped since the last tick.
            Err(wal::Error::Released(_)) if !is_pinned => return Some(from),
            Ok(_) => "the log on disk has other entries".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::error!(
            index = from,
            error,
            "failed to read the log for a follower; it will get another snapshot"
        );
        if !is_pinned {
            return Some(from);
        }
        self.followers.clear();
        Some(raft.log().first() - 1)
    }
}

/// Returns the followers whose next entry is in the backlog and may be sent, with its index.
fn followers_in_backlog(raft: &RaftNode) -> Vec<(u64, u64)> {
    let log = raft.log();
    if log.backlog().is_empty() || !raft.is_leader() {
        return Vec::new();
    }
    let backlog = log.backlog().base() + 1..log.first();
    let peers = raft.peers();
    let mut found: Vec<_> = peers
        .filter(|(id, peer)| *id != raft.id() && !peer.is_paused() && backlog.contains(&peer.next_idx))
        .map(|(id, peer)| (id, peer.next_idx))
        .collect();
    found.sort_unstable();
    found
}

/// Sends an empty append to the followers that wait for the backlog. A follower that has missed an append rejects it.
/// Otherwise lost appends would stay in flight for ever.
pub(crate) fn probe(raft: &mut RaftNode) {
    for (_, next) in followers_in_backlog(raft) {
        send_from_backlog(raft, next, Vec::new());
    }
}

fn send_from_backlog(raft: &mut RaftNode, from: u64, entries: Vec<Entry>) {
    raft.log_mut().lend(Some((from, entries)));
    for (id, next) in followers_in_backlog(raft) {
        if next == from {
            raft.send_append(id);
        }
    }
    raft.log_mut().lend(None);
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::consensus::raft_core::test_cores::single_voter;
    use crate::consensus::{Event, RaftCore};

    /// Returns a single voter that is sending a snapshot of `bytes` to the learner 2.
    fn leader(bytes: u64) -> RaftCore {
        let mut core = voter(vec![2], 0);
        core.set_checkpoint_bytes(bytes);
        write(&mut core, &Bytes::from_static(b"a"));
        let index = core.committed();
        core.raft
            .raw()
            .mut_prs()
            .get_mut(2)
            .unwrap()
            .become_snapshot(index);
        core
    }

    /// Returns a single voter that retains up to this many entries, and bytes.
    fn voter(learners: Vec<u64>, retained: u64) -> RaftCore {
        let mut core = single_voter(learners, retained);
        core.retention.keeps_backlog = true;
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
            let entries = core.committed() - core.raft.log().backlog().base();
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
            assert_eq!(core.raft.log().backlog().base(), snapshot);
        }
        write(&mut core, &data);
        assert!(core.raft.log().backlog().is_empty());
    }

    #[test]
    fn backlog_is_released_when_the_follower_is_silent() {
        let mut core = leader(0);
        write(&mut core, &Bytes::from_static(b"b"));
        for _ in 0..=SILENT_TIMEOUTS_MAX * 10 {
            assert!(!core.raft.log().backlog().is_empty());
            core.handle(Event::Tick).unwrap();
        }
        assert!(core.raft.log().backlog().is_empty());
    }
}
