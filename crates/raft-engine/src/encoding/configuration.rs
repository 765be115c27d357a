//! Voters and learners of the cluster.
//!
//! The rules are raft's (dissertation, chapter 4). The `raft` crate implements them too. But the apply thread must know
//! the outcome of a change before the raft thread does, to store it in the same batch as the change. The raft thread
//! compares the two results.

use bytes::Bytes;

use super::change::{ChangeKind, ConfChange, ConfChangeStep};
use super::wire::{Fields, Malformed, put_number};

/// Maximum number of members; the size of raft's tables depends on it.
pub(crate) const MEMBERS_MAX: usize = 1000;

/// The members known to raft. Each list is sorted and without duplicates. All are empty before the first change of a
/// new cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// Voters; while the configuration is joint, those of the incoming half.
    pub voters: Vec<u64>,
    /// Members that receive the log but do not vote.
    pub learners: Vec<u64>,
    /// Voters of the outgoing half while the configuration is joint, otherwise empty.
    pub voters_outgoing: Vec<u64>,
    /// Voters of the outgoing half that become learners when the joint configuration is left.
    pub learners_next: Vec<u64>,
    /// Whether to leave the joint configuration automatically as soon as that is safe.
    pub auto_leave: bool,
}

impl Configuration {
    /// Encodes the configuration as etcd's `raftpb.ConfState`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let lists = [
            &self.voters,
            &self.learners,
            &self.voters_outgoing,
            &self.learners_next,
        ];
        for (field, list) in (1..).zip(lists) {
            list.iter().for_each(|id| put_number(&mut out, field, *id));
        }
        put_number(&mut out, 5, u64::from(self.auto_leave));
        out
    }

    /// Decodes the result of [`encode`](Self::encode). Returns `None` if the bytes are corrupt or the configuration is
    /// invalid.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        Self::read(Bytes::copy_from_slice(bytes)).ok()
    }

    pub(crate) fn read(bytes: Bytes) -> Result<Self, Malformed> {
        let mut found = Self::default();
        let mut fields = Fields::new(bytes);
        while let Some((field, value)) = fields.next_field()? {
            match field {
                1 => found.voters.push(value.number()?),
                2 => found.learners.push(value.number()?),
                3 => found.voters_outgoing.push(value.number()?),
                4 => found.learners_next.push(value.number()?),
                5 => found.auto_leave = value.flag()?,
                _ => {}
            }
        }
        found.sort();
        found.check()?;
        Ok(found)
    }

    /// Returns whether the configuration is joint: decisions need a majority of both halves.
    pub fn is_joint(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    /// Returns whether `id` votes, in either half of a joint configuration.
    pub fn is_voter(&self, id: u64) -> bool {
        has(&self.voters, id) || has(&self.voters_outgoing, id)
    }

    /// Returns whether `id` is a voter or a learner.
    pub fn contains(&self, id: u64) -> bool {
        self.is_voter(id) || has(&self.learners, id)
    }

    /// Returns the IDs of all members, sorted and without duplicates.
    pub fn members(&self) -> Vec<u64> {
        let mut all = [&self.voters[..], &self.voters_outgoing, &self.learners].concat();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the configuration after `change`, or the reason why raft forbids it.
    pub fn changed(&self, change: &ConfChange) -> Result<Self, InvalidConfChange> {
        let steps = change.effective_steps();
        let mut next = self.clone();
        if change.leaves_joint() {
            if !self.is_joint() {
                return Err(InvalidConfChange("not in a joint configuration"));
            }
            next.learners.append(&mut next.learners_next);
            next.voters_outgoing.clear();
            next.auto_leave = false;
        } else {
            if self.is_joint() {
                return Err(InvalidConfChange("already in a joint configuration"));
            }
            let joint = change.enters_joint();
            if joint.is_some() && self.voters.is_empty() {
                return Err(InvalidConfChange("a joint configuration needs voters"));
            }
            if let Some(auto_leave) = joint {
                next.voters_outgoing = next.voters.clone();
                next.auto_leave = auto_leave;
            }
            steps.iter().for_each(|step| next.take_step(*step));
            if next.voters.is_empty() {
                return Err(InvalidConfChange("no voters would be left"));
            }
        }
        next.sort();
        next.check().map_err(InvalidConfChange)?;
        Ok(next)
    }

    fn take_step(&mut self, ConfChangeStep { kind, member }: ConfChangeStep) {
        let known = self.contains(member);
        match kind {
            ChangeKind::Update => {}
            ChangeKind::AddVoter => {
                self.drop_from_new_half(member);
                self.voters.push(member);
            }
            ChangeKind::AddLearner if known && self.learners.contains(&member) => {}
            ChangeKind::AddLearner => {
                self.drop_from_new_half(member);
                // A member cannot be a voter of the outgoing half and a learner. It becomes a learner when that half is
                // removed.
                if self.voters_outgoing.contains(&member) {
                    self.learners_next.push(member);
                } else {
                    self.learners.push(member);
                }
            }
            ChangeKind::Remove => self.drop_from_new_half(member),
        }
        self.sort();
    }

    fn drop_from_new_half(&mut self, member: u64) {
        for list in [&mut self.voters, &mut self.learners, &mut self.learners_next] {
            list.retain(|id| *id != member);
        }
    }

    fn sort(&mut self) {
        for list in [
            &mut self.voters,
            &mut self.learners,
            &mut self.voters_outgoing,
            &mut self.learners_next,
        ] {
            list.sort_unstable();
        }
    }

    /// Checks everything that the `raft` crate asserts about a configuration.
    pub(crate) fn check(&self) -> Result<(), Malformed> {
        let lists = [
            &self.voters,
            &self.learners,
            &self.voters_outgoing,
            &self.learners_next,
        ];
        for list in lists {
            if list.len() > MEMBERS_MAX {
                return Err("too many members");
            }
            if list.first() == Some(&0) || list.windows(2).any(|pair| pair[0] == pair[1]) {
                return Err("member ID 0 or duplicate member ID");
            }
        }
        let voting = |id: &u64| self.is_voter(*id);
        if self.learners.iter().any(voting) {
            return Err("member is both voter and learner");
        }
        if self
            .learners_next
            .iter()
            .any(|id| !has(&self.voters_outgoing, *id) || has(&self.voters, *id))
        {
            return Err("next learner is not an outgoing voter");
        }
        if !self.is_joint() && (self.auto_leave || !self.learners_next.is_empty()) {
            return Err("joint fields in a simple configuration");
        }
        if self.voters.is_empty() && (self.is_joint() || !self.learners.is_empty()) {
            return Err("configuration without voters");
        }
        Ok(())
    }
}

fn has(sorted: &[u64], id: u64) -> bool {
    sorted.binary_search(&id).is_ok()
}

/// The reason why raft forbids a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("configuration change: {0}")]
pub struct InvalidConfChange(&'static str);

pub(crate) fn from_raft(state: &raft::eraftpb::ConfState) -> Configuration {
    let mut found = Configuration {
        voters: state.voters.to_vec(),
        learners: state.learners.to_vec(),
        voters_outgoing: state.voters_outgoing.to_vec(),
        learners_next: state.learners_next.to_vec(),
        auto_leave: state.auto_leave,
    };
    found.sort();
    found
}

pub(crate) fn to_raft(configuration: &Configuration) -> raft::eraftpb::ConfState {
    raft::eraftpb::ConfState {
        voters: configuration.voters.clone(),
        learners: configuration.learners.clone(),
        voters_outgoing: configuration.voters_outgoing.clone(),
        learners_next: configuration.learners_next.clone(),
        auto_leave: configuration.auto_leave,
        ..raft::eraftpb::ConfState::default()
    }
}
