//! Leadership transfers that a caller has requested, and that of a leader that was removed.

use crate::TransferError;
use crate::consensus::event::Effects;
use crate::consensus::raft_node::RaftNode;

/// The transfer whose caller waits for the outcome.
#[derive(Default)]
pub(crate) struct Transfer(Option<Request>);

struct Request {
    to: u64,
    number: u64,
    until: u64,
}

impl Transfer {
    /// Returns whether a transfer has started. Otherwise its outcome is in the effects.
    pub(crate) fn start(&mut self, raft: &mut RaftNode, to: u64, number: u64, effects: &mut Effects) -> bool {
        let outcome = if !raft.is_leader() {
            Err(TransferError::NotLeader)
        } else if to == raft.id() {
            Ok(())
        } else if !raft.is_voter(to) {
            Err(TransferError::NotVoter)
        } else {
            self.finish(Err(TransferError::Superseded), effects);
            tracing::info!(
                from = format_args!("{:x}", raft.id()),
                to = format_args!("{to:x}"),
                "leadership transfer starting"
            );
            raft.transfer_leader(to);
            // Raft itself aborts a transfer after the same time.
            let until = raft.now() + raft.election_ticks();
            self.0 = Some(Request { to, number, until });
            return true;
        };
        effects.transfers.push((number, outcome));
        false
    }

    pub(crate) fn leader_changed(&mut self, raft: &RaftNode, effects: &mut Effects) {
        if self.0.as_ref().is_some_and(|request| request.to == raft.leader()) {
            self.finish(Ok(()), effects);
        } else if ![0, raft.id()].contains(&raft.leader()) {
            self.finish(Err(TransferError::Superseded), effects);
        }
    }

    pub(crate) fn tick(&mut self, raft: &mut RaftNode, effects: &mut Effects) {
        if self.0.as_ref().is_some_and(|request| request.until <= raft.now()) {
            raft.abort_transfer();
            self.finish(Err(TransferError::TimedOut), effects);
        }
    }

    fn finish(&mut self, outcome: Result<(), TransferError>, effects: &mut Effects) {
        effects
            .transfers
            .extend(self.0.take().map(|request| (request.number, outcome)));
    }
}

/// Steps down because this member is no longer a voter. Raft 0.7 would let it remain leader, and then panic because its
/// own progress is missing.
pub(crate) fn resign(raft: &mut RaftNode, successor: Option<u64>) {
    if let Some(to) = successor {
        raft.send_timeout_now(to);
    }
    tracing::info!(
        id = format_args!("{:x}", raft.id()),
        "no longer a voter; stepping down"
    );
    raft.step_down();
}
