//! Processes raft's Readies: which messages must wait for which write, with several writes in flight.
//!
//! A Ready's entries and hard state go to the log writer under the Ready's number, and raft continues at once. Messages
//! that depend on this member's log being durable wait for the write: votes, vote requests, and acknowledgements of
//! entries. A leader's appends and heartbeats are sent immediately, but never before their term is durable. The reason: a
//! single voter becomes leader within one Ready. If its appends were sent before its term was written, a crash could make
//! it lead the same term twice with two different logs.
//!
//! A follower's requests and heartbeat responses wait for nothing. They state only that it has not voted in a later term,
//! which is true of its disk too. So a member whose log hangs can follow a new leader.

use std::collections::VecDeque;

use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::{SeededBug, seeded_bug};

use crate::consensus::event::{Effects, SnapshotInstall, Write};
use crate::consensus::raft_node::{RaftNode, Ready};
use crate::consensus::violation::{InvariantViolation, ensure};
use crate::{MessageKind, PeerMessage};

/// Number of Readies in flight from which the disk counts as hanging, and messages get no Ready of their own.
const BYPASS_FROM: usize = 64;

/// Maximum number of groups of messages that wait for the disk. Raft tolerates the loss of further ones.
const DEFERRED_MAX: usize = 4096;

/// Limit in windows for entries that are committed but not applied, and for entries that are not durable. Above it no new
/// entries are accepted.
const UNAPPLIED_WINDOWS_MAX: u64 = 2;

/// Limit for Readies that wait for the disk. With small entries, they take more memory than the entries. A single
/// write causes two, for its entry and for its commit.
const IN_FLIGHT_MAX: usize = 65_536;

/// Ticks without a completed write after which the disk counts as slow; the first may be a fraction of an interval.
const SLOW_WRITE_TICKS: u64 = 2;

/// A Ready that has not been reported to raft as durable.
struct InFlightReady {
    number: u64,
    /// Tick at which it was passed to the log writer.
    tick: u64,
    /// Whether it contains something that must be durable first.
    must_persist: bool,
    /// Index of its snapshot, or else of its first entry.
    first_index: Option<u64>,
    /// Whether it replaces entries, or the whole log, of an earlier Ready.
    overwrites: bool,
    /// Size of its entries.
    bytes: u64,
    vote: Option<(u64, u64)>,
    install: Option<SnapshotInstall>,
}

pub(crate) struct Writes {
    /// Oldest first.
    in_flight: VecDeque<InFlightReady>,
    /// Messages that must not be sent before the write with this number is durable.
    messages_awaiting_persist: VecDeque<(u64, Vec<PeerMessage>)>,
    /// Highest number of a write known to be durable.
    persisted_number: u64,
    /// Tick at which a write was last reported as durable.
    persisted_tick: u64,
    /// Size of the entries in `in_flight`.
    unpersisted_bytes: u64,
    /// Last index passed to the log writer.
    last_written_index: u64,
    /// Term and vote known to be durable.
    durable_vote: (u64, u64),
    /// Index and directory ID of the snapshot that raft has accepted but not yet returned in a Ready.
    pending_snapshot: Option<(u64, u64)>,
}

impl Writes {
    pub(crate) fn new(raft: &RaftNode) -> Self {
        Self {
            in_flight: VecDeque::new(),
            messages_awaiting_persist: VecDeque::new(),
            persisted_number: 0,
            persisted_tick: 0,
            unpersisted_bytes: 0,
            last_written_index: raft.last_index(),
            durable_vote: (raft.term(), raft.vote()),
            pending_snapshot: None,
        }
    }

    /// Returns whether new entries must wait until the disk or the state machine has caught up. Counts only what drains
    /// without a leader, so a leader can still correct a log that is full of uncommitted entries.
    pub(crate) fn is_full(&self, raft: &RaftNode) -> bool {
        let unapplied = raft
            .log()
            .bytes(raft.applied(), raft.committed().min(raft.last_index()));
        unapplied.max(self.unpersisted_bytes) > UNAPPLIED_WINDOWS_MAX * raft.window_bytes()
            || self.in_flight.len() > IN_FLIGHT_MAX
    }

    /// Returns whether the whole log, the term and the vote are durable.
    pub(crate) fn are_durable(&self, raft: &RaftNode) -> bool {
        self.in_flight.iter().all(|write| !write.must_persist) && raft.persisted() == raft.last_index()
    }

    /// Returns whether raft has accepted a snapshot that the state machine has not installed yet.
    pub(crate) fn is_installing(&self, raft: &RaftNode) -> bool {
        self.pending_snapshot.is_some() || raft.applied() + 1 < raft.log().first()
    }

    /// Returns the ticks for which the oldest write has been in flight.
    pub(crate) fn oldest_age(&self, now: u64) -> u64 {
        self.in_flight.front().map_or(0, |write| now - write.tick)
    }

    /// Returns whether a write has been in flight for a whole tick.
    pub(crate) fn is_slow(&self, now: u64) -> bool {
        self.oldest_age(now) >= SLOW_WRITE_TICKS
    }

    /// Returns whether nothing can be committed before a slow write is durable, because this is the only voter. New
    /// proposals would gain nothing from being in the log, and could not be dropped any more. They reach the log writer
    /// before its next write even so.
    pub(crate) fn blocks_single_voter(&self, raft: &RaftNode) -> bool {
        let ticks = self.oldest_age(raft.now()).min(raft.now() - self.persisted_tick);
        ticks >= SLOW_WRITE_TICKS && raft.has_single_voter()
    }

    /// Returns the number of the newest write if the disk hangs. Raft and this module remember each Ready until the disk
    /// responds, and every read in the cluster would cause one. So messages then join this write.
    pub(crate) fn hanging(&self) -> Option<u64> {
        let newest = self.in_flight.back()?;
        (self.in_flight.len() >= BYPASS_FROM).then_some(newest.number)
    }

    pub(crate) fn snapshot_accepted(&mut self, index: u64, files: u64) {
        self.pending_snapshot = Some((index, files));
    }

    /// Records a Ready as in flight, and takes from it what must be written.
    pub(crate) fn begin(&mut self, ready: &mut Ready, now: u64) -> Option<Write> {
        let (number, hard_state, must_sync) = (ready.number, ready.hard_state, ready.must_sync);
        let entries = std::mem::take(&mut ready.entries);
        let snapshot = ready.snapshot.take().map(|applied| {
            // Raft holds at most one snapshot that it has not returned yet, and `validate` accepts the next one only after
            // that. Directory 0 does not exist: installing it would fail and stop the member.
            let files = self.pending_snapshot.take().map_or(0, |(_, files)| files);
            SnapshotInstall { files, applied }
        });
        let snapshot_index = snapshot.as_ref().map(|install| install.applied.index);
        let first_entry = entries.first().map(|entry| entry.index);
        let bytes = entries.iter().map(|entry| entry.data.len() as u64).sum();
        self.in_flight.push_back(InFlightReady {
            number,
            tick: now,
            must_persist: must_sync,
            first_index: snapshot_index.or(first_entry),
            overwrites: snapshot.is_some()
                || first_entry.is_some_and(|first| first <= self.last_written_index),
            bytes,
            vote: hard_state
                .filter(|_| must_sync)
                .map(|state| (state.term, state.vote)),
            install: snapshot.clone(),
        });
        self.unpersisted_bytes += bytes;
        let last_index = entries.last().map(|entry| entry.index).or(snapshot_index);
        self.last_written_index = last_index.unwrap_or(self.last_written_index);
        (last_index.is_some() || hard_state.is_some()).then_some(Write {
            number,
            snapshot,
            entries,
            hard_state,
            must_sync,
        })
    }

    /// Sends messages that may be sent at once, and defers the others until write `number` is durable.
    #[seeded_bug(SeededBug::SentBeforeDurable, must_wait => false)]
    pub(crate) fn send(
        &mut self,
        raft: &RaftNode,
        number: u64,
        messages: Vec<Message>,
        effects: &mut Effects,
    ) {
        let term_is_durable = self.durable_vote == (raft.term(), raft.vote());
        let mut deferred = Vec::new();
        for message in messages {
            let must_wait = match message.get_msg_type() {
                MessageType::MsgHeartbeatResponse | MessageType::MsgReadIndex | MessageType::MsgPropose => {
                    false
                }
                // A rejection promises nothing, and the leader sends no usable entries until it has it.
                MessageType::MsgAppendResponse if message.reject && self.is_slow(raft.now()) => false,
                MessageType::MsgReadIndexResp | MessageType::MsgTimeoutNow => !term_is_durable,
                _ => !raft.is_leader() || !term_is_durable,
            };
            match must_wait {
                true => deferred.push(PeerMessage(message)),
                false => send_now(PeerMessage(message), effects),
            }
        }
        let waiting = &mut self.messages_awaiting_persist;
        let is_repeated = waiting.back().is_some_and(|(before, messages)| {
            *before == number
                && messages
                    .iter()
                    .map(|it| &it.0)
                    .eq(deferred.iter().map(|it| &it.0))
        });
        if !deferred.is_empty() && !is_repeated && waiting.len() < DEFERRED_MAX {
            waiting.push_back((number, deferred));
        }
    }

    /// Records that write `number` is durable. Call [`finish`](Self::finish) next.
    pub(crate) fn persisted(&mut self, number: u64, now: u64) {
        self.persisted_number = self.persisted_number.max(number);
        self.persisted_tick = now;
    }

    /// Processes everything that has become durable. Returns the snapshot among it, which can now be installed.
    pub(crate) fn finish(&mut self, raft: &mut RaftNode, effects: &mut Effects) -> Option<SnapshotInstall> {
        let (mut done, mut install) = (None, None);
        while let Some(front) = self.in_flight.front()
            && (!front.must_persist || front.number <= self.persisted_number)
            && let Some(front) = self.in_flight.pop_front()
        {
            done = Some(front.number);
            self.unpersisted_bytes -= front.bytes;
            self.durable_vote = front.vote.unwrap_or(self.durable_vote);
            install = front.install.or(install);
        }
        let done = done?;
        while let Some((number, _)) = self.messages_awaiting_persist.front()
            && *number <= done
            && let Some((_, messages)) = self.messages_awaiting_persist.pop_front()
        {
            messages
                .into_iter()
                .for_each(|message| send_now(message, effects));
        }
        // After a long stall, the acknowledgements would overflow the transport's queue.
        if effects.messages.len() > BYPASS_FROM {
            keep_last_acknowledgements(&mut effects.messages);
        }
        // Raft identifies a persisted entry by index and term. After two leader changes, it can be an earlier copy of
        // the current entry, while a write that replaces it is still in flight. Raft would then count an entry as
        // durable that the disk is about to lose. So nothing is reported until the replacing write is durable.
        if !self.in_flight.iter().any(|later| later.overwrites) {
            raft.on_persisted(done);
            if let Err(violation) = self.check_persisted(raft) {
                panic!("{violation}");
            }
        }
        install
    }

    /// Checks the relations between the log in memory, the snapshot `marker`, the oldest write in flight, and the messages
    /// that wait for writes.
    pub(crate) fn check(&self, raft: &RaftNode, marker: u64) -> Result<(), InvariantViolation> {
        let (base, held, applied) = (raft.log().first() - 1, raft.log().last(), raft.applied());
        ensure!(
            held == self.last_written_index,
            "the log in memory ends at {held}, but {} was written last",
            self.last_written_index
        );
        let installing = |index| {
            let mut installs = self.in_flight.iter().filter_map(|write| write.install.as_ref());
            marker == index || installs.any(|install| install.applied.index == index)
        };
        ensure!(
            base <= applied || installing(base),
            "the log in memory starts after {base}, but only {applied} is applied and no snapshot is being installed"
        );
        ensure!(
            marker <= applied || marker == base,
            "snapshot marker at {marker} is beyond the applied index {applied}"
        );
        let accepted = raft.accepted_snapshot();
        let pending = self.pending_snapshot.map(|(index, _)| index);
        ensure!(
            accepted == pending,
            "raft has accepted snapshot {accepted:?}, but the files are those of {pending:?}"
        );
        ensure!(
            !raft.is_leader() || !self.is_installing(raft),
            "a leader is installing a snapshot"
        );

        let (term, _) = self.durable_vote;
        ensure!(
            term <= raft.term(),
            "durable term {term} is beyond the current term {}",
            raft.term()
        );
        self.check_persisted(raft)?;
        self.check_waiting_messages()
    }

    /// Checks that raft regards no entry as durable whose write is in flight. The member would otherwise acknowledge
    /// entries, or count them towards a quorum, that a crash can lose.
    fn check_persisted(&self, raft: &RaftNode) -> Result<(), InvariantViolation> {
        let first = self.in_flight.iter().find_map(|write| write.first_index);
        let persisted = raft.persisted();
        ensure!(
            first.is_none_or(|first| persisted < first),
            "raft regards entries up to {persisted} as durable, but a write from {first:?} on is in flight"
        );
        Ok(())
    }

    /// Checks that every waiting message belongs to a write in flight. Otherwise it would never be sent.
    fn check_waiting_messages(&self) -> Result<(), InvariantViolation> {
        let oldest = self.in_flight.front().map(|write| write.number);
        let newest = self.in_flight.back().map(|write| write.number);
        if let Some(write) = self.in_flight.front() {
            ensure!(
                write.must_persist && write.number > self.persisted_number,
                "write {} is durable, but still counts as in flight",
                write.number
            );
        }
        let waiting = &self.messages_awaiting_persist;
        let (first, last) = (waiting.front().map(|(n, _)| *n), waiting.back().map(|(n, _)| *n));
        ensure!(
            first.is_none() || (first >= oldest && oldest.is_some() && last <= newest),
            "messages wait for writes {first:?} to {last:?}, but {oldest:?} to {newest:?} are in flight"
        );
        Ok(())
    }

    /// Checks all writes in flight.
    pub(crate) fn check_all(&self, raft: &RaftNode) -> Result<(), InvariantViolation> {
        let numbers = || self.in_flight.iter().map(|write| write.number);
        ensure!(
            numbers().is_sorted_by(|one, next| one < next),
            "writes in flight are out of order: {:?}",
            numbers().collect::<Vec<_>>()
        );
        let bytes: u64 = self.in_flight.iter().map(|write| write.bytes).sum();
        ensure!(
            bytes == self.unpersisted_bytes,
            "writes in flight have {bytes} bytes, but {} are counted",
            self.unpersisted_bytes
        );
        let persisted = raft.persisted();
        let lost = self
            .in_flight
            .iter()
            .find(|write| write.first_index.is_some_and(|first| first <= persisted));
        ensure!(
            lost.is_none(),
            "raft regards entries up to {persisted} as durable, but write {:?} replaces some of them",
            lost.map(|write| write.number)
        );
        Ok(())
    }
}

/// Removes each acknowledgement that the next message includes.
fn keep_last_acknowledgements(messages: &mut Vec<PeerMessage>) {
    let acknowledges =
        |message: &Message| message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject;
    messages.dedup_by(|PeerMessage(next), PeerMessage(kept)| {
        let includes = acknowledges(next)
            && acknowledges(kept)
            && (next.to, next.term) == (kept.to, kept.term)
            && next.index >= kept.index;
        if includes {
            std::mem::swap(next, kept);
        }
        includes
    });
}

fn send_now(message: PeerMessage, effects: &mut Effects) {
    if message.kind() == MessageKind::Snapshot {
        let mut token = [0; 8];
        let data = &message.0.get_snapshot().data;
        token[8 - data.len().min(8)..].copy_from_slice(&data[..data.len().min(8)]);
        effects.snapshots.push((message, u64::from_be_bytes(token)));
    } else {
        effects.messages.push(message);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::PeerMessage;
    use crate::consensus::raft_core::test_cores::single_voter;
    use crate::consensus::{Event, RaftCore};

    /// Returns the leader of a single-member cluster with three applied entries and two writes in flight.
    fn leader() -> RaftCore {
        let mut core = single_voter(Vec::new(), 1 << 20);
        propose(&mut core, "a");
        while !core.writes.in_flight.is_empty() {
            persist(&mut core);
        }
        let committed = core.committed();
        let applied = Event::Applied {
            index: committed,
            changes: Vec::new(),
        };
        core.handle(applied).unwrap();
        propose(&mut core, "b");
        propose(&mut core, "c");
        assert_eq!((committed, core.writes.in_flight.len()), (3, 2));
        core.check_invariants().unwrap();
        core
    }

    fn propose(core: &mut RaftCore, data: &'static str) {
        core.handle(Event::Propose(vec![Bytes::from_static(data.as_bytes())]))
            .unwrap();
        while core.poll().is_some() {}
    }

    fn persist(core: &mut RaftCore) {
        let number = core.writes.in_flight[0].number;
        core.handle(Event::Persisted(number)).unwrap();
        while core.poll().is_some() {}
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut RaftCore));
        let seeds: &[Seed] = &[
            ("are out of order", |core| {
                core.raft.raw().raft_log.applied = core.committed() + 1
            }),
            ("are out of order", |core| {
                core.raft.raw().raft_log.committed = core.writes.last_written_index + 1
            }),
            ("are out of order", |core| {
                core.raft.raw().raft_log.persisted = core.writes.last_written_index + 1
            }),
            ("was written last", |core| core.writes.last_written_index -= 1),
            ("no snapshot is being installed", |core| {
                core.raft.log_mut().compact(5)
            }),
            ("beyond the applied index", |core| core.retention.marker = 4),
            ("the files are those of", |core| {
                core.writes.pending_snapshot = Some((9, 1))
            }),
            ("a leader is installing", |core| {
                core.raft.log_mut().compact(4);
                core.retention.marker = 4;
            }),
            ("beyond the current term", |core| core.writes.durable_vote.0 += 1),
            ("as durable, but a write from", |core| {
                core.raft.raw().raft_log.persisted = 4
            }),
            ("still counts as in flight", |core| {
                core.writes.persisted_number = core.writes.in_flight[0].number
            }),
            ("messages wait for writes", |core| {
                let number = core.writes.in_flight[1].number + 1;
                let waiting = (number, Vec::<PeerMessage>::new());
                core.writes.messages_awaiting_persist.push_back(waiting);
            }),
            ("messages wait for writes", |core| {
                let number = core.writes.in_flight[0].number - 1;
                let waiting = (number, Vec::<PeerMessage>::new());
                core.writes.messages_awaiting_persist.push_back(waiting);
            }),
            ("writes in flight are out of order", |core| {
                core.writes.in_flight[1].number = core.writes.in_flight[0].number
            }),
            ("writes in flight have", |core| core.writes.unpersisted_bytes += 1),
            ("replaces some of them", |core| {
                core.writes.in_flight[1].first_index = Some(3)
            }),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut core = leader();
            seed(&mut core);
            let found = core.check_invariants();
            let violation = found.expect_err(expected);
            assert!(violation.0.contains(expected), "seed {number}: {violation}");
        }
    }

    /// Runs in all builds: an acknowledged entry must be durable.
    #[test]
    #[should_panic(expected = "as durable, but a write from")]
    fn core_stops_before_it_acknowledges_an_entry_in_flight() {
        let mut core = leader();
        core.writes.in_flight[1].first_index = Some(4);
        persist(&mut core);
    }
}
