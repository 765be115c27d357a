//! Passes each message from a peer to the parts that read it, and then to raft.

use raft::eraftpb::{Message, MessageType};

use super::{RaftCore, validate};
use crate::consensus::health::monitor::HealthMonitor;
use crate::consensus::replication::grants::Grants;

impl RaftCore {
    /// `files` is the ID of the directory that has come with a snapshot.
    pub(super) fn receive(&mut self, mut message: Message, files: Option<u64>) {
        let may_campaign = || self.may_campaign();
        if let Err(reason) = validate::check(&message, &self.raft, &self.writes, may_campaign) {
            tracing::debug!(from = message.from, kind = ?message.get_msg_type(), reason, "dropping raft message");
            self.effects.rejected_snapshot_files.extend(files);
            return;
        }
        self.health.heard_from(message.from);
        self.retention.catch_up.heard_from(message.from, self.raft.now());
        self.retention.catch_up.pacing.read(&self.raft, &message);
        if let (MessageType::MsgSnapshot, Some(files)) = (message.get_msg_type(), files) {
            return self.receive_snapshot(message, files);
        }
        self.effects.rejected_snapshot_files.extend(files);
        let raft = &mut self.raft;
        if matches!(
            message.get_msg_type(),
            MessageType::MsgPropose | MessageType::MsgReadIndex
        ) {
            self.learner_batches
                .requested(raft, message.from, self.round_trips.now);
        }
        self.commit_notices.read(raft, &message, self.round_trips.now);
        self.lost_tail.read(raft, &message);
        match message.get_msg_type() {
            // A snapshot message without files cannot be installed.
            MessageType::MsgSnapshot => {}
            MessageType::MsgPropose => self.proposer.receive(raft, message),
            MessageType::MsgAppend if Grants::is_grant(&message) => self.grants.receive(raft, &message),
            MessageType::MsgAppend => {
                self.proposer.read_stamp(&message);
                self.acknowledgements.step_append(raft, message);
            }
            MessageType::MsgHeartbeat => {
                self.lost_tail.check_commit(raft, &mut message);
                let (term, received) = (message.term, self.proposer.read_stamp(&message));
                self.health.read_leader_report(raft, &message);
                self.receipts.read_heartbeat(raft, &message);
                let hint = message.reject_hint;
                raft.step(message);
                self.round_trips.read_heartbeat(raft, term, hint);
                let round_trip_ticks = self.health.whole_ticks(self.round_trips.to_leader());
                self.proposer.resend_after(
                    raft,
                    term,
                    received.unwrap_or(0),
                    round_trip_ticks,
                    &mut self.effects,
                );
            }
            MessageType::MsgHeartbeatResponse => {
                let delay = HealthMonitor::reported_delay(&message);
                if let Some(round) = self.round_trips.read_response(raft, &message, delay) {
                    self.reads.confirmations.responded(message.from, round);
                }
                self.receipts.read_response(raft, &message);
                self.health
                    .step_heartbeat_response(raft, message, &mut self.probes);
            }
            MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
                let is_enabled = self.round_trips.is_enabled;
                self.reads.receive(raft, &mut self.grants, is_enabled, &message);
            }
            MessageType::MsgAppendResponse if self.rejections.is_late(raft, &message) => {}
            MessageType::MsgAppendResponse
                if message.reject
                    && message.term == raft.term()
                    && self.receipts.rewind(raft, message.from) =>
            {
                raft.send_append(message.from)
            }
            MessageType::MsgTimeoutNow => self.health.step_timeout_now(raft, message),
            _ if self.lost_tail.rejects_candidate(raft, &message) => {}
            MessageType::MsgRequestPreVote if self.suspicion.ignores_candidate(raft, &message) => {}
            MessageType::MsgRequestVote => self.lost_tail.step_vote_request(raft, message),
            _ => raft.step(message),
        }
    }

    fn receive_snapshot(&mut self, message: Message, files: u64) {
        let metadata = message.get_snapshot().get_metadata();
        let (index, term) = (metadata.index, metadata.term);
        // The leader created the snapshot before this message, so it lacks the proposals received later.
        let received = self
            .proposer
            .read_stamp(&message)
            .filter(|_| term == message.term);
        self.raft.step(message);
        if self.raft.accepted_snapshot() == Some(index) {
            self.writes.snapshot_accepted(index, files);
            self.proposer
                .hidden_by_snapshot(&self.raft, (term, received.unwrap_or(u64::MAX)));
        } else {
            self.effects.rejected_snapshot_files.push(files);
        }
    }
}
