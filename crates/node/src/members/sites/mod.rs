//! Replicas, which are learners that serve the whole API, and a standby site of them. See docs/operate/replicas.md.

pub(crate) mod lag;
mod promotion;
pub(crate) mod replica;
pub(crate) mod switch;

/// Reason why a request that moves the cluster to another site has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SiteError {
    /// Any request can fail in this way.
    #[error(transparent)]
    Failed(#[from] crate::Error),
    /// Nothing was changed, and the operator must act.
    #[error("{0}")]
    Refused(String),
    /// Nothing was changed, but a later attempt may succeed.
    #[error("{0}")]
    NotReady(String),
}

support::seeded_bugs::declare! {
    /// Bugs of replicas and sites that the simulator must find.
    pub enum SiteBug {
        /// A replica serves linearizable reads from its own state.
        ReadWithoutBarrier,
        /// A replica that hears its leader but gets no entries keeps its watches open.
        SilentWatch,
        /// Automatic replacement takes a replica for a learner that is about to vote.
        ReplicaIsReplaced,
        /// A member that a switch has demoted refuses requests, because it lacks `--replica`.
        DemotedMemberRefuses,
        /// A switch promotes a replica that does not get the log.
        SwitchIgnoresLag,
        /// A promotion continues with the next revision.
        RevisionNotRaised,
        /// A replica keeps taking entries during a forced promotion.
        LogNotHeld,
        /// A replica that has started without a quorum waits for one, and so cannot be promoted.
        StrandedReplicaWaits,
    }
}

support::seeded_bugs::declare! {
    /// Bugs by which a replica, or a voter beside etcd, harms its cluster. The simulator must find them.
    pub enum GuestBug {
        /// A learner proposes like a voter.
        LearnerProposes,
        /// A learner rejects writes for which the voters have space.
        LearnerRejectsWrites,
        /// A learner stays ready although the data has outgrown its quota.
        FullLearnerServes,
        /// A voter compacts a full store although other members run etcd.
        CompactsBesideEtcd,
    }
}
