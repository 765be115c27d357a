//! The one gate for features that would stop a member with an earlier version, such as a new kind of entry.
//!
//! A member stops if it receives a log entry that it doesn't understand, or a store in a newer format. A feature that needs
//! either gets a name here, and is only used while `first_without` confirms that every member, including the learners, has
//! just reported that name. A member that doesn't respond supports nothing. You can therefore abandon a rolling
//! upgrade at any point before its last step.
//!
//! | Name | Allows |
//! | --- | --- |
//! | `store-format-3` | a member of 0.6 to change its store to format 3 |
//! | `site-changes` | demoting a voter in a switch of sites. From then on, new members get a snapshot instead of the log |
//! | `raise-revision` | raising the revision after a restore or a loss. That cannot wait for all members, so `lifecycle/lost_writes.rs` has its own rule |
//! | `pending-voters` | listing a new voter that counts only after its first contact. Only the voters that are up are asked |
//! | `replica` | nothing; it tells automatic replacement to leave this learner alone |
//!
//! This check only covers the current members. A member running an earlier release may join later and will need a snapshot
//! that it can read. Any new store format or kind of log entry has to allow for such a member.

use crate::Peers;
use model::MemberId;
use state_machine::membership::Cluster;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Enough for a new TLS connection with round trips of a second. A timeout only postpones the decision.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

support::seeded_bugs::declare! {
    /// Bugs that the tests of the gate must find.
    pub(crate) enum CapabilityBug {
        /// Learners are not asked.
        LearnersIgnored,
        /// A member that does not respond supports everything.
        SilenceAccepted,
        /// Any capability counts as the one in question.
        NameNotCompared,
    }
}

/// A feature that may be used only while all members support it.
#[derive(Clone, Copy)]
pub(crate) enum Capability {
    StoreFormat3,
    /// The entries of [`state_machine::membership::SiteChange`].
    SiteChanges,
    /// The entry [`state_machine::membership::Raise`].
    Raise,
    /// A leader adds a pending voter. The entries stop no other member.
    PendingVoters,
}

impl Capability {
    /// What this version supports.
    pub(crate) const ALL: [Capability; 4] = [
        Capability::StoreFormat3,
        Capability::SiteChanges,
        Capability::Raise,
        Capability::PendingVoters,
    ];

    /// Returns the name in the peer protocol, which never changes.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Capability::StoreFormat3 => "store-format-3",
            Capability::SiteChanges => "site-changes",
            Capability::Raise => "raise-revision",
            Capability::PendingVoters => "pending-voters",
        }
    }
}

const _: () = assert!(mvcc::FORMAT == 3, "a new format needs a new capability");

/// Returns a member that lacks a capability.
///
/// Asks all other members, because any of them may have been rolled back since its last response. A member that does not
/// respond supports nothing. Call only after this member is ready: until then, it may not know all others.
#[seeded_bug(CapabilityBug::LearnersIgnored, member.id != own => _ && !member.is_learner)]
#[seeded_bug(CapabilityBug::SilenceAccepted, names.unwrap_or_default() => names.unwrap_or(vec![capability.name().to_owned()]))]
#[seeded_bug(CapabilityBug::NameNotCompared, name == capability.name() => true)]
pub(crate) async fn first_without(
    peers: &dyn Peers,
    cluster: &Cluster,
    own: MemberId,
    capability: Capability,
) -> Option<MemberId> {
    for member in cluster.members().filter(|member| member.id != own) {
        let response = tokio::time::timeout(PEER_TIMEOUT, peers.capabilities(member.id)).await;
        let names = response.ok().flatten();
        if !names
            .unwrap_or_default()
            .iter()
            .any(|name| name == capability.name())
        {
            return Some(member.id);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BoxFuture, Result};
    use model::pb::etcdserverpb as pb;
    use model::{ClusterId, LeaseId};
    use state_machine::membership::Member;
    use std::future::{pending, ready};

    const OWN: MemberId = MemberId(0);

    /// The behaviour of another member.
    #[derive(Clone, Copy, Debug)]
    enum Other {
        Reports(&'static [&'static str]),
        Hangs,
        Unreachable,
    }

    /// Each behaviour, and whether it supports format 3. The name is written out, because it must never change.
    const OTHERS: [(Other, bool); 6] = [
        (Other::Reports(&["store-format-3"]), true),
        (Other::Reports(&["of-a-later-version", "store-format-3"]), true),
        (Other::Reports(&["store-format-30"]), false),
        (Other::Reports(&[]), false),
        (Other::Hangs, false),
        (Other::Unreachable, false),
    ];

    /// The members with the IDs from 1 on.
    struct Others(Vec<Other>);

    impl Others {
        fn get(&self, member: MemberId) -> Other {
            assert_ne!(member, OWN, "a member has no connection to itself");
            self.0[member.0 as usize - 1]
        }
    }

    impl Peers for Others {
        fn capabilities(&self, member: MemberId) -> BoxFuture<Option<Vec<String>>> {
            match self.get(member) {
                Other::Reports(names) => {
                    Box::pin(ready(Some(names.iter().map(|it| it.to_string()).collect())))
                }
                Other::Hangs => Box::pin(pending()),
                Other::Unreachable => Box::pin(ready(None)),
            }
        }

        fn renew_leases(&self, _: MemberId, _: &[LeaseId]) -> BoxFuture<Result<Vec<i64>>> {
            unreachable!()
        }

        fn time_to_live(
            &self,
            _: MemberId,
            _: pb::LeaseTimeToLiveRequest,
        ) -> BoxFuture<Result<pb::LeaseTimeToLiveResponse>> {
            unreachable!()
        }

        fn promote(&self, _: MemberId, _: MemberId, _: Option<String>) -> BoxFuture<Result<Vec<pb::Member>>> {
            unreachable!()
        }

        fn version(&self, _: MemberId) -> BoxFuture<Option<String>> {
            unreachable!()
        }

        fn connected_for(&self, _: MemberId) -> Option<Duration> {
            unreachable!()
        }

        fn members_changed(&self, _: &[pb::Member]) {}
    }

    /// Returns the decision of a member beside `others`, of which the first `learners` do not vote.
    fn decide(others: &[Other], learners: u64) -> bool {
        let member = |id| Member {
            id: MemberId(id),
            peer_urls: vec![format!("http://m{id}:2380")],
            is_learner: (1..=learners).contains(&id),
            name: format!("m{id}"),
            client_urls: Vec::new(),
        };
        let cluster = Cluster::from_members(ClusterId(7), (0..=others.len() as u64).map(member).collect());
        let peers = Others(others.to_vec());
        let decision = first_without(&peers, &cluster, OWN, Capability::StoreFormat3);
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let in_time = runtime.block_on(async { tokio::time::timeout(2 * PEER_TIMEOUT, decision).await });
        in_time
            .expect("a member that hangs delays the decision by one timeout")
            .is_none()
    }

    /// Returns the clusters of three members in which the decision is wrong.
    fn wrong_decisions() -> Vec<String> {
        let mut wrong = Vec::new();
        for (first, first_supports) in OTHERS {
            for (second, second_supports) in OTHERS {
                for learners in 0..=2 {
                    if decide(&[first, second], learners) != (first_supports && second_supports) {
                        wrong.push(format!("{first:?} and {second:?}, {learners} learners"));
                    }
                }
            }
        }
        wrong
    }

    /// Fault: a feature is used although it stops a member, or is never used.
    #[test]
    fn a_capability_needs_every_voter_and_learner() {
        assert_eq!(wrong_decisions(), [""; 0]);
    }

    #[test]
    fn a_single_member_asks_nobody() {
        assert!(decide(&[], 0));
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, CapabilityBug, || !wrong_decisions()
        .is_empty());
}
