//! Checks of the voters. Members that disagree on them can elect two leaders.

use crate::data_dir::Identity;
use crate::data_dir::etcd_members::Membership;
use crate::data_dir::log::{Log, membership_change};
use crate::files::Result;
use crate::files::error::fail;
use model::pb::etcdserverpb as pb;
use model::{ClusterId, MemberId};
use raft_engine::Configuration;
use state_machine::membership::Member;
use std::collections::BTreeSet;

/// Returns Raft's configuration for these members, which must be ordered by ID.
pub(crate) fn configuration_of<'a>(members: impl Iterator<Item = &'a Member>) -> Configuration {
    let mut configuration = Configuration::default();
    for member in members {
        match member.is_learner {
            true => configuration.learners.push(member.id.0),
            false => configuration.voters.push(member.id.0),
        }
    }
    configuration
}

/// Returns whether a leader that counts the voters `wrong` can commit entries without a majority of the voters `right`.
pub(crate) fn can_fork(wrong: &Configuration, right: &Configuration) -> bool {
    let quorum = wrong.voters.len() / 2 + 1;
    let existing = wrong.voters.iter().filter(|id| right.contains(**id));
    let learners = existing.clone().filter(|id| !right.is_voter(**id)).count();
    existing.count() >= quorum && quorum.saturating_sub(learners) <= right.voters.len() / 2
}

/// The members that an etcd knew when it stopped.
#[derive(Clone, Debug)]
pub struct KnownMembers {
    identity: Identity,
    membership: Membership,
    /// Members that the log changes. Another member may be before or after such a change.
    changing: BTreeSet<MemberId>,
}

impl KnownMembers {
    pub(crate) fn new(membership: Membership, log: &Log) -> Result<KnownMembers> {
        let mut changing = BTreeSet::new();
        for entry in &log.contents().entries {
            changing.extend(membership_change(entry)?.map(|change| change.member()));
        }
        Ok(KnownMembers {
            identity: log.identity,
            membership,
            changing,
        })
    }

    pub(crate) fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the other members.
    pub fn peers(&self) -> impl Iterator<Item = &Member> {
        let members = self.membership.members.values();
        members.filter(|member| member.id != self.identity.member)
    }

    /// Compares the voters with the member lists of running peers. One peer that agrees is enough, because others may
    /// lag. Without any list of this cluster, there is nothing to compare.
    pub fn compare(&self, lists: impl IntoIterator<Item = (ClusterId, Vec<pb::Member>)>) -> Result<()> {
        let ours: BTreeSet<MemberId> = self
            .membership
            .members
            .values()
            .filter(|member| !member.is_learner)
            .map(|member| member.id)
            .collect();
        let mut differing = None;
        for (cluster, list) in lists {
            // A member that is joining has no list yet.
            if cluster != self.identity.cluster || list.is_empty() {
                continue;
            }
            let voters = list.iter().filter(|member| !member.is_learner);
            let theirs: BTreeSet<MemberId> = voters.map(|member| MemberId(member.id)).collect();
            let is_explained = |id| self.changing.contains(id) || self.membership.removed.contains(id);
            if ours.symmetric_difference(&theirs).all(is_explained) {
                return Ok(());
            }
            differing = Some(theirs);
        }
        let Some(theirs) = differing else {
            return Ok(());
        };
        fail!(
            "this member has the voters {}, but the running members have {}; start etcd here until it has caught up, \
             make sure that `etcdctl member list` shows only members that exist, and stop it again",
            list(ours),
            list(theirs)
        )
    }
}

/// Formats IDs as etcdctl shows them.
pub(crate) fn list(ids: impl IntoIterator<Item = MemberId>) -> String {
    let ids: Vec<String> = ids.into_iter().map(|id| id.to_string()).collect();
    format!("[{}]", ids.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(voters: &[u64], learners: &[u64]) -> Configuration {
        Configuration {
            voters: voters.to_vec(),
            learners: learners.to_vec(),
            ..Configuration::default()
        }
    }

    /// Compares with all quorums of all configurations of five members.
    #[test]
    fn forks_are_possible_exactly_if_a_quorum_is_no_majority() {
        let ids = |set: u32| -> Vec<u64> { (0..5).filter(|id| set >> id & 1 == 1).collect() };
        for (wrong, voters, learners) in (1..32 << 10).map(|all: u32| (all >> 10, all >> 5 & 31, all & 31)) {
            if wrong == 0 || voters == 0 || voters & learners != 0 {
                continue;
            }
            let expected = (1..32u32).any(|quorum| {
                quorum & !(wrong & (voters | learners)) == 0
                    && quorum.count_ones() > wrong.count_ones() / 2
                    && (quorum & voters).count_ones() <= voters.count_ones() / 2
            });
            let right = configuration(&ids(voters), &ids(learners));
            assert_eq!(can_fork(&configuration(&ids(wrong), &[]), &right), expected);
        }
    }

    #[test]
    fn only_differences_that_the_log_explains_are_accepted() {
        let member = |id| Member {
            id: MemberId(id),
            peer_urls: Vec::new(),
            is_learner: false,
            name: String::new(),
            client_urls: Vec::new(),
        };
        let known = KnownMembers {
            identity: Identity {
                member: MemberId(1),
                cluster: ClusterId(7),
            },
            membership: Membership {
                members: [1, 2, 3].map(|id| (MemberId(id), member(id))).into(),
                removed: [MemberId(9)].into(),
            },
            changing: [MemberId(3)].into(),
        };
        let agrees = |lists: &[&[u64]]| {
            let list = |ids: &&[u64]| (ClusterId(7), ids.iter().map(|id| member(*id).to_pb()).collect());
            known.compare(lists.iter().map(list)).is_ok()
        };
        assert!(agrees(&[]) && agrees(&[&[]]) && agrees(&[&[1, 2, 3]]));
        assert!(agrees(&[&[1, 2, 9]]), "a peer that lags");
        assert!(agrees(&[&[1], &[1, 2, 3]]));
        assert!(!agrees(&[&[1, 2, 3, 4]]) && !agrees(&[&[], &[2, 3]]));
    }
}
