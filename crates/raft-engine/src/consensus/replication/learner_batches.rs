//! Joins a busy leader's appends to each learner, so that learners cost the leader few messages.
//!
//! No commit waits for a learner, so its appends can wait. The core has no timer below a tick. It therefore holds them only
//! while the log has uncommitted entries, whose commit brings another turn. A learner with waiting clients gets them at once.
//!
//! To raft, a held append is a delayed one, so none of this concerns safety.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::seeded_bug;

use crate::LearnerBug;
use crate::consensus::raft_node::RaftNode;

/// Age and size at which a batch is sent.
const HOLD_MAX: Duration = Duration::from_millis(8);
const BYTES_MAX: usize = 256 << 10;

/// Time after a proposal or a read of a member in which nothing is held back from it.
pub(super) const REQUEST_TIME: Duration = Duration::from_millis(50);

struct Batch {
    append: Message,
    bytes: usize,
    /// Time and tick of its first append.
    since: (Duration, u64),
}

#[derive(Default)]
pub(crate) struct LearnerBatches {
    held: BTreeMap<u64, Batch>,
    /// Time of the last request of each learner.
    requests: BTreeMap<u64, Duration>,
}

impl LearnerBatches {
    pub(crate) fn role_changed(&mut self) {
        *self = Self::default();
    }

    /// Records that a client of a member waits for entries.
    pub(crate) fn requested(&mut self, raft: &RaftNode, from: u64, now: Duration) {
        if raft.is_leader() && is_learner(raft, from) {
            self.requests.insert(from, now);
        }
    }

    /// Takes the appends to learners from raft's outbox, and puts the batches there that are due.
    #[seeded_bug(LearnerBug::BatchNeverSent, self.is_due(..) => false)]
    pub(crate) fn advance(&mut self, raft: &mut RaftNode, now: Duration) {
        if !raft.is_leader() || (self.held.is_empty() && !raft.has_learners()) {
            return;
        }
        self.requests.retain(|_, at| now < *at + REQUEST_TIME);
        let mut sent = Vec::new();
        for message in std::mem::take(raft.outbox()) {
            let is_append = message.get_msg_type() == MessageType::MsgAppend && message.term == raft.term();
            match is_append && (is_learner(raft, message.to) || self.held.contains_key(&message.to)) {
                true => sent.extend(self.add(message, (now, raft.now()))),
                false => sent.push(message),
            }
        }
        for (to, batch) in std::mem::take(&mut self.held) {
            match self.is_due(raft, &batch, now) {
                true => sent.push(batch.append),
                false => drop(self.held.insert(to, batch)),
            }
        }
        *raft.outbox() = sent;
    }

    /// Adds an append to the batch of its receiver. Returns the previous batch if the append cannot continue it.
    fn add(&mut self, mut append: Message, since: (Duration, u64)) -> Option<Message> {
        let bytes = append.entries.iter().map(|entry| entry.data.len()).sum();
        let continues = |batch: &&mut Batch| {
            let end = batch.append.index + batch.append.entries.len() as u64;
            end == append.index && batch.bytes + bytes <= BYTES_MAX
        };
        let Some(batch) = self.held.get_mut(&append.to).filter(continues) else {
            let previous = self.held.insert(append.to, Batch { append, bytes, since });
            return previous.map(|batch| batch.append);
        };
        for entry in append.take_entries() {
            batch.append.entries.push(entry);
        }
        batch.append.commit = batch.append.commit.max(append.commit);
        batch.bytes += bytes;
        None
    }

    fn is_due(&self, raft: &RaftNode, batch: &Batch, now: Duration) -> bool {
        let to = batch.append.to;
        let is_streaming = raft
            .peer(to)
            .is_some_and(|it| it.state == ProgressState::Replicate);
        raft.committed() == raft.last_index()
            || now >= batch.since.0 + HOLD_MAX
            || raft.now() > batch.since.1
            || batch.bytes >= BYTES_MAX / 2
            || self.requests.contains_key(&to)
            || !is_streaming
            || raft.is_voter(to)
    }
}

fn is_learner(raft: &RaftNode, id: u64) -> bool {
    raft.peer(id).is_some() && !raft.is_voter(id)
}
