//! Strict reconfiguration checks: reject changes that could lose the quorum before they are proposed (etcd
//! server/etcdserver/server.go, mayAddMember and mayRemoveMember).

use crate::membership::{Cluster, Member};
use model::{MemberId, Rejection};
use std::time::Duration;

/// Minimum age of a connection for a peer to count as healthy.
pub const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

/// Connections of this member, to check whether a change keeps the quorum.
pub struct QuorumCheck<'a> {
    /// Id of this member.
    pub local: MemberId,
    /// Current time of the monotonic clock that `active_since` uses.
    pub now: Duration,
    /// Returns since when a peer has been connected without interruption; `None` if it is not connected.
    pub active_since: &'a dyn Fn(MemberId) -> Option<Duration>,
}

impl Cluster {
    /// Checks that adding `member` keeps a quorum.
    pub fn may_add(&self, member: &Member, connections: &QuorumCheck<'_>) -> Result<(), Rejection> {
        let voters = self.voters().count();
        let started = self.started_voters(None);
        // A cluster of one started member may always grow. This is also how a cluster restored from a single survivor
        // grows again.
        let first_growth = started == 1 && voters == 1 && self.pending_voters().next().is_none();
        if !member.is_learner && !first_growth && started < quorum(voters + 1) {
            return Err(Rejection::MemberNotEnoughStarted);
        }
        // The new member counts as unavailable, even a learner, because it will be promoted later.
        if voters != 1 && connections.healthy(self) < quorum(voters + 1) {
            return Err(Rejection::UnhealthyCluster);
        }
        Ok(())
    }

    /// Returns whether `up` of the present voters are still a quorum after another one is added.
    pub fn keeps_quorum_with_new_voter(&self, up: usize) -> bool {
        up >= quorum(self.voters().count() + 1)
    }

    /// Checks that removing a member keeps a quorum.
    pub fn may_remove(&self, id: MemberId, connections: &QuorumCheck<'_>) -> Result<(), Rejection> {
        if self
            .learners()
            .chain(self.pending_voters())
            .any(|member| member.id == id)
        {
            return Ok(());
        }
        let remaining = self.voters().filter(|member| member.id != id).count();
        if self.started_voters(Some(id)) < quorum(remaining) {
            return Err(Rejection::MemberNotEnoughStarted);
        }
        // A member that is down is not counted as active, so removing it does not make things worse.
        if id != connections.local && (connections.active_since)(id).is_none() {
            return Ok(());
        }
        let voters = self.voters().count();
        let active = connections.healthy(self);
        if active.saturating_sub(1) < 1 + voters.saturating_sub(1) / 2 {
            return Err(Rejection::UnhealthyCluster);
        }
        Ok(())
    }

    /// Checks that promoting a learner keeps a quorum.
    pub fn may_promote(&self) -> Result<(), Rejection> {
        // The learner counts as started, because it has caught up.
        if self.started_voters(None) + 1 < quorum(self.voters().count() + 1) {
            return Err(Rejection::MemberNotEnoughStarted);
        }
        Ok(())
    }

    fn started_voters(&self, without: Option<MemberId>) -> usize {
        let counts = |member: &&Member| member.is_started() && Some(member.id) != without;
        self.voters().filter(counts).count()
    }
}

/// Returns whether a learner has caught up enough to vote: 90 % of the leader's log. The arguments are raft match
/// indexes.
pub fn learner_is_ready(learner_match: u64, leader_match: u64) -> bool {
    u128::from(learner_match) * 10 >= u128::from(leader_match) * 9
}

impl QuorumCheck<'_> {
    /// Returns the number of healthy voters, including this member.
    fn healthy(&self, cluster: &Cluster) -> usize {
        let is_healthy = |member: &&Member| {
            member.id == self.local
                || (self.active_since)(member.id)
                    .is_some_and(|since| since.saturating_add(HEALTH_INTERVAL) < self.now)
        };
        cluster.voters().filter(is_healthy).count()
    }
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::InitialCluster;
    use model::ClusterId;

    const LONG_AGO: Option<Duration> = Some(Duration::ZERO);
    const JUST_NOW: Option<Duration> = Some(Duration::from_secs(98));

    /// Returns a cluster of members 1, 2, …, of which `started` have a name.
    fn cluster(voters: usize, started: usize) -> Cluster {
        let member = |i: usize| Member {
            name: if i < started {
                format!("m{i}")
            } else {
                String::new()
            },
            ..Member::unnamed(MemberId(i as u64 + 1), vec![format!("http://m{i}:1")])
        };
        Cluster::from_members(ClusterId(1), (0..voters).map(member).collect())
    }

    /// Runs a check as member 1. The slice contains since when members 2, 3, … are connected.
    fn with_connections<T>(peers: &[Option<Duration>], check: impl FnOnce(&QuorumCheck<'_>) -> T) -> T {
        check(&QuorumCheck {
            local: MemberId(1),
            now: Duration::from_secs(100),
            active_since: &|id| peers.get(id.0.checked_sub(2)? as usize).copied().flatten(),
        })
    }

    fn new_member(is_learner: bool) -> Member {
        Member::new("", &["http://new:1".into()], "", Some(0), is_learner).unwrap()
    }

    #[test]
    fn adding_needs_a_quorum_of_the_larger_cluster() {
        use Rejection::{MemberNotEnoughStarted, UnhealthyCluster};
        for (voters, started, peers, voter, learner) in [
            (1, 1, vec![], Ok(()), Ok(())),
            (1, 0, vec![], Err(MemberNotEnoughStarted), Ok(())),
            (
                2,
                1,
                vec![None],
                Err(MemberNotEnoughStarted),
                Err(UnhealthyCluster),
            ),
            (2, 2, vec![LONG_AGO], Ok(()), Ok(())),
            (2, 2, vec![JUST_NOW], Err(UnhealthyCluster), Err(UnhealthyCluster)),
            (3, 3, vec![LONG_AGO, LONG_AGO], Ok(()), Ok(())),
            (
                3,
                3,
                vec![LONG_AGO, None],
                Err(UnhealthyCluster),
                Err(UnhealthyCluster),
            ),
            (
                3,
                2,
                vec![LONG_AGO, None],
                Err(MemberNotEnoughStarted),
                Err(UnhealthyCluster),
            ),
            // One of five may be down: this member and three others are a quorum of six.
            (5, 5, vec![LONG_AGO, LONG_AGO, LONG_AGO, None], Ok(()), Ok(())),
        ] {
            let cluster = cluster(voters, started);
            let add = |is_learner| {
                with_connections(&peers, |connections| {
                    cluster.may_add(&new_member(is_learner), connections)
                })
            };
            assert_eq!(add(false), voter, "voter to {started} of {voters}, {peers:?}");
            assert_eq!(add(true), learner, "learner to {started} of {voters}, {peers:?}");
        }
    }

    #[test]
    fn removing_needs_a_quorum_of_the_remaining_members() {
        use Rejection::{MemberNotEnoughStarted, UnhealthyCluster};
        for (voters, started, peers, remove, expected) in [
            (1, 1, vec![], 1, Err(MemberNotEnoughStarted)),
            (3, 3, vec![LONG_AGO, LONG_AGO], 2, Ok(())),
            (3, 3, vec![LONG_AGO, LONG_AGO], 1, Ok(())),
            // The member that is down may be removed, a healthy one may not.
            (3, 3, vec![LONG_AGO, None], 3, Ok(())),
            (3, 3, vec![LONG_AGO, None], 2, Err(UnhealthyCluster)),
            (3, 3, vec![LONG_AGO, None], 1, Err(UnhealthyCluster)),
            // Only one of the two remaining members has started.
            (3, 2, vec![LONG_AGO, None], 2, Err(MemberNotEnoughStarted)),
            (2, 2, vec![LONG_AGO], 2, Ok(())),
        ] {
            let removed = with_connections(&peers, |connections| {
                cluster(voters, started).may_remove(MemberId(remove), connections)
            });
            assert_eq!(
                removed, expected,
                "{remove} from {started} of {voters}, {peers:?}"
            );
        }
    }

    #[test]
    fn a_learner_may_always_be_removed() {
        let mut cluster = Cluster::bootstrap(&InitialCluster::parse("a=http://a:1").unwrap(), "t").unwrap();
        let learner = new_member(true);
        let id = learner.id;
        cluster
            .apply(&crate::membership::Change::Add(learner), None)
            .unwrap();
        assert_eq!(
            with_connections(&[], |connections| cluster.may_remove(id, connections)),
            Ok(())
        );
    }

    #[test]
    fn promoting_needs_a_quorum_of_started_voters() {
        assert_eq!(cluster(1, 1).may_promote(), Ok(()));
        assert_eq!(cluster(3, 2).may_promote(), Ok(()));
        assert_eq!(
            cluster(3, 1).may_promote(),
            Err(Rejection::MemberNotEnoughStarted)
        );
    }

    #[test]
    fn a_learner_is_ready_with_nine_tenths_of_the_log() {
        assert!(learner_is_ready(90, 100) && !learner_is_ready(89, 100));
        assert!(learner_is_ready(u64::MAX, u64::MAX) && !learner_is_ready(0, 1));
    }
}
