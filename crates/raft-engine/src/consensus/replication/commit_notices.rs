//! Tells a follower on which nobody waits of many commits at once.
//!
//! A commit costs each follower a message, a wake-up and a write to its store. While writes follow each other closely, the
//! leader therefore leaves the commit index out of the appends to a follower that has no watchers and has sent no request
//! lately. It sends the index after a short delay. The follower still receives and syncs every entry at once.
//!
//! To raft, such an append is one from before the commits, so none of this concerns safety. Only a follower that asks for it
//! is treated this way, which etcd never does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::seeded_bug;

use super::grants::Grants;
use super::learner_batches::REQUEST_TIME;
use crate::NoticeBug;
use crate::consensus::raft_node::RaftNode;

/// Flag in the `reject_hint` of an acknowledgement: its sender has no watchers.
const IS_UNWATCHED: u64 = 1 << 7;

/// Longest time from a commit to the next entry for which a delay saves more than its timer costs.
const PAUSE_MAX: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct CommitNotices {
    /// Zero turns all of this off.
    pub(crate) delay: Duration,
    /// Whether this member has no watchers.
    pub(crate) is_unwatched: bool,
    /// The followers without watchers.
    unwatched: BTreeSet<u64>,
    /// Time of the last request of each follower.
    requests: BTreeMap<u64, Duration>,
    /// The followers that have not been told the commit index, and the time at which they must be.
    held: BTreeSet<u64>,
    due: Option<Duration>,
    pace: Pace,
}

/// Finds out whether writes follow each other closely.
#[derive(Default)]
struct Pace {
    last_index: u64,
    /// Time at which the whole log became committed; `None` while it is not.
    idle_since: Option<Duration>,
    is_busy: bool,
}

impl Pace {
    fn update(&mut self, raft: &RaftNode, now: Duration) {
        if raft.last_index() > self.last_index {
            self.last_index = raft.last_index();
            self.is_busy = self.idle_since.take().is_none_or(|since| now < since + PAUSE_MAX);
        }
        if raft.committed() == self.last_index {
            self.idle_since.get_or_insert(now);
        }
    }
}

impl CommitNotices {
    pub(crate) fn role_changed(&mut self) {
        *self = Self {
            delay: self.delay,
            is_unwatched: self.is_unwatched,
            ..Self::default()
        };
    }

    /// Returns when [`advance`](Self::advance) must be called at the latest.
    pub(crate) fn due(&self) -> Option<Duration> {
        self.due
    }

    pub(crate) fn stamp(&self, message: &mut Message) {
        if self.is_unwatched && !self.delay.is_zero() && is_acknowledgement(message) {
            message.reject_hint |= IS_UNWATCHED;
        }
    }

    /// Learns from a follower's message whether anybody waits on it.
    #[seeded_bug(NoticeBug::WatchersWait, self.unwatched.remove(..) => false)]
    #[seeded_bug(NoticeBug::ClientsWait, self.requests.insert(..) => ())]
    pub(crate) fn read(&mut self, raft: &RaftNode, message: &Message, now: Duration) {
        if !raft.is_leader() || !raft.is_voter(message.from) {
            return;
        }
        if let MessageType::MsgPropose | MessageType::MsgReadIndex = message.get_msg_type() {
            self.requests.insert(message.from, now);
        } else if is_acknowledgement(message) && message.reject_hint & IS_UNWATCHED != 0 {
            self.unwatched.insert(message.from);
        } else if is_acknowledgement(message) {
            self.unwatched.remove(&message.from);
        }
    }

    /// Removes the commit index from the appends in raft's outbox that may wait, and adds the notices that are due.
    #[seeded_bug(NoticeBug::NeverSent, now >= due => false)]
    pub(crate) fn advance(&mut self, raft: &mut RaftNode, now: Duration) {
        if self.unwatched.is_empty() && self.held.is_empty() {
            return;
        }
        self.pace.update(raft, now);
        let mut outbox = std::mem::take(raft.outbox());
        outbox.retain_mut(|message| {
            let is_append = message.get_msg_type() == MessageType::MsgAppend && !Grants::is_grant(message);
            if !is_append || !self.may_wait(raft, message.to, now) {
                return true;
            }
            self.held.insert(message.to);
            message.commit = 0;
            !message.entries.is_empty()
        });
        *raft.outbox() = outbox;
        let is_due = self.due.is_some_and(|due| now >= due);
        for follower in std::mem::take(&mut self.held) {
            match !is_due && self.may_wait(raft, follower, now) {
                true => drop(self.held.insert(follower)),
                false => raft.send_append(follower),
            }
        }
        self.due = (!self.held.is_empty()).then(|| self.due.unwrap_or(now + self.delay));
    }

    fn may_wait(&self, raft: &RaftNode, follower: u64, now: Duration) -> bool {
        self.pace.is_busy
            && self.unwatched.contains(&follower)
            && self.requests.get(&follower).is_none_or(|at| now >= *at + REQUEST_TIME)
            && raft.peer(follower).is_some_and(|peer| peer.state == ProgressState::Replicate)
            // A follower that is being removed must hear of that commit while it is a member.
            && !raft.has_pending_change()
    }
}

fn is_acknowledgement(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject
}
