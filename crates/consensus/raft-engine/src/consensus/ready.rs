//! Processes raft's Readies: which messages must wait for which write, with several writes in flight.
//!
//! A Ready's entries and hard state go to the log writer under the Ready's number, and raft continues at once. Messages
//! that depend on this member's log being durable wait for the write: votes, vote requests, and acknowledgements of
//! entries. The others (a leader's appends and heartbeats, heartbeat responses) are sent immediately, but never before
//! their term is durable. The reason: a single voter becomes leader within one Ready. If its appends were sent before
//! its term was written, a crash could make it lead the same term twice with two different logs.

use raft::eraftpb::MessageType;
use raft::{Ready, StateRole};
use seeded_bugs::SeededBug;
use wal::Entry;

use super::RaftCore;
use super::conf_history::TermAndConfHistory;
use super::event::{HardState, SnapshotInstall, Write};
use super::log::from_raft;
use crate::{AppliedPosition, MessageKind, PeerMessage, configuration};

/// Number of Readies in flight from which the disk counts as hanging, and messages get no Ready of their own.
const BYPASS_FROM: usize = 64;

/// Maximum number of groups of messages that wait for the disk. Raft tolerates the loss of further ones.
const DEFERRED_MAX: usize = 4096;

/// A Ready that has not been reported to raft as durable.
pub(super) struct InFlightReady {
    pub number: u64,
    /// Tick at which it was passed to the log writer.
    pub tick: u64,
    /// Whether it contains something that must be durable first.
    pub must_persist: bool,
    /// Index of its snapshot, or else of its first entry.
    pub first_index: Option<u64>,
    /// Whether it replaces entries, or the whole log, of an earlier Ready.
    overwrites: bool,
    /// Size of its entries.
    pub bytes: u64,
    vote: Option<(u64, u64)>,
    pub install: Option<SnapshotInstall>,
}

impl RaftCore {
    /// Takes messages and read states from raft if it has nothing else, while the disk hangs. Raft and this core remember
    /// each Ready until the disk responds, and every read in the cluster would cause one.
    pub(super) fn bypass_ready(&mut self) {
        let last = self
            .in_flight
            .back()
            .filter(|_| self.in_flight.len() >= BYPASS_FROM);
        let Some(number) = last.map(|last| last.number) else {
            return;
        };
        for state in std::mem::take(&mut self.raw.raft.read_states) {
            self.reads.confirmed(&state.request_ctx, state.index);
        }
        let messages = std::mem::take(&mut self.raw.raft.msgs);
        match self.raw.has_ready() {
            true => self.raw.raft.msgs = messages,
            false => self.dispatch_messages(number, messages),
        }
    }

    pub(super) fn take_ready(&mut self) {
        let mut ready = self.raw.ready();
        let number = ready.number();
        for state in ready.take_read_states() {
            self.reads.confirmed(&state.request_ctx, state.index);
        }
        let hard_state = ready.hs().map(|state| HardState {
            term: state.term,
            vote: state.vote,
            commit: state.commit,
        });
        let must_sync = ready.must_sync();
        let entries: Vec<Entry> = ready.take_entries().into_iter().map(from_raft).collect();
        let install = self.take_snapshot(&ready);

        let last_written = self.last_written_index;
        let first_entry = entries.first().map(|entry| entry.index);
        let overwrites = install.is_some() || first_entry.is_some_and(|first| first <= last_written);
        if let Some(install) = &install {
            self.raw
                .mut_store()
                .reset(install.applied.index, install.applied.term);
            self.last_written_index = install.applied.index;
        }
        self.raw.mut_store().append(&entries);
        self.last_written_index = entries
            .last()
            .map_or(self.last_written_index, |entry| entry.index);

        let bytes = entries.iter().map(|entry| entry.data.len() as u64).sum();
        self.unpersisted_bytes += bytes;
        self.in_flight.push_back(InFlightReady {
            number,
            tick: self.now,
            must_persist: must_sync,
            first_index: install
                .as_ref()
                .map(|install| install.applied.index)
                .or(first_entry),
            overwrites,
            bytes,
            vote: hard_state
                .filter(|_| must_sync)
                .map(|state| (state.term, state.vote)),
            install: install.clone(),
        });

        let committed = ready.take_committed_entries().into_iter().map(from_raft);
        committed.for_each(|entry| self.entry_returned(entry));
        let messages = match self.raw.raft.state {
            StateRole::Leader => ready.take_messages(),
            _ => ready.take_persisted_messages(),
        };
        self.raw.advance_append_async(ready);

        if install.is_some() || !entries.is_empty() || hard_state.is_some() {
            self.effects.write = Some(Write {
                number,
                snapshot: install,
                entries,
                hard_state,
                must_sync,
            });
        }
        self.dispatch_messages(number, messages);
        self.on_persisted();
    }

    /// Returns the accepted snapshot with the ID of its directory.
    fn take_snapshot(&mut self, ready: &Ready) -> Option<SnapshotInstall> {
        if ready.snapshot().is_empty() {
            return None;
        }
        let metadata = ready.snapshot().get_metadata();
        let applied = AppliedPosition {
            index: metadata.index,
            term: metadata.term,
            configuration: configuration::from_raft(metadata.get_conf_state()),
        };
        // Raft holds at most one snapshot that it has not returned yet, and `validate` accepts the next one only after
        // that. Directory 0 does not exist: installing it would fail and stop the member.
        let files = self.pending_snapshot.take().map_or(0, |(_, files)| files);
        Some(SnapshotInstall { files, applied })
    }

    /// Sends messages that may be sent at once, and defers the others until write `number` is durable.
    fn dispatch_messages(&mut self, number: u64, messages: Vec<raft::eraftpb::Message>) {
        let raft = &self.raw.raft;
        let term_is_durable = self.durable_vote == (raft.term, raft.vote);
        let is_leader = raft.state == StateRole::Leader;
        let mut deferred = Vec::new();
        for mut message in messages {
            self.forwarding.stamp(&mut message);
            self.report_apply_lag(&mut message);
            self.add_report(&mut message);
            let depends_on_log = match message.get_msg_type() {
                MessageType::MsgHeartbeatResponse
                | MessageType::MsgReadIndex
                | MessageType::MsgReadIndexResp
                | MessageType::MsgPropose
                | MessageType::MsgTimeoutNow => false,
                _ => !is_leader,
            };
            let message = PeerMessage(message);
            let must_wait = depends_on_log || !term_is_durable;
            if must_wait && !SeededBug::SentBeforeDurable.is_on() {
                deferred.push(message);
            } else {
                self.send(message);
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

    fn send(&mut self, message: PeerMessage) {
        if message.kind() == MessageKind::Snapshot {
            let mut token = [0; 8];
            let data = &message.0.get_snapshot().data;
            token[8 - data.len().min(8)..].copy_from_slice(&data[..data.len().min(8)]);
            self.effects.snapshots.push((message, u64::from_be_bytes(token)));
        } else {
            self.effects.messages.push(message);
        }
    }

    pub(super) fn persisted(&mut self, number: u64) {
        self.persisted_number = self.persisted_number.max(number);
        self.persisted_tick = self.now;
        self.on_persisted();
    }

    /// Processes everything that has become durable.
    fn on_persisted(&mut self) {
        let mut done = None;
        while let Some(front) = self.in_flight.front()
            && (!front.must_persist || front.number <= self.persisted_number)
            && let Some(front) = self.in_flight.pop_front()
        {
            done = Some(front.number);
            self.unpersisted_bytes -= front.bytes;
            self.durable_vote = front.vote.unwrap_or(self.durable_vote);
            if let Some(install) = front.install {
                self.history = TermAndConfHistory::new(install.applied.clone());
                self.snapshot_marker_index = install.applied.index;
                self.positions.installing(install.applied.index);
                self.effects.install = Some(install);
            }
        }
        let Some(done) = done else { return };
        while let Some((number, _)) = self.messages_awaiting_persist.front()
            && *number <= done
            && let Some((_, messages)) = self.messages_awaiting_persist.pop_front()
        {
            messages.into_iter().for_each(|message| self.send(message));
        }
        // Raft identifies a persisted entry by index and term. After two leader changes, it can be an earlier copy of
        // the current entry, while a write that replaces it is still in flight. Raft would then count an entry as
        // durable that the disk is about to lose. So nothing is reported until the replacing write is durable.
        if !self.in_flight.iter().any(|later| later.overwrites) {
            self.raw.on_persist_ready(done);
            if let Err(violation) = self.check_persisted() {
                panic!("{violation}");
            }
        }
    }
}
