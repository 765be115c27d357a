//! The setting that makes a learner a replica.
//!
//! Neither the log nor the store has it, so the voters may run etcd or an earlier version. Only a member that a switch
//! of sites has demoted needs no setting.
//!
//! When a learner is added, each voter checks the committed entry against its own `--max-learners`, and the log doesn't
//! record the result. A replica therefore spends up to three seconds asking the voters before it applies such an entry, and
//! falls back to its own limit.

use super::SiteBug;
use super::lag::Lag;
use crate::Handle;
use crate::state::shared::Shared;
use model::Rejection;
use parking_lot::Mutex;
use seeded_bugs::seeded_bug;
use std::sync::{OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// The name that a replica reports among its capabilities.
pub(crate) const REPLICA: &str = "replica";

#[derive(Default)]
pub(crate) struct ReplicaState {
    pub lag: Mutex<Lag>,
    /// Whether it has no leader, although it has had the time to find one.
    pub is_stranded: watch::Sender<bool>,
    /// Decides about a promotion.
    pub supervisor: OnceLock<Weak<startup::Supervisor>>,
}

impl Shared {
    /// Returns whether this member serves the whole API even if it does not vote.
    #[seeded_bug(SiteBug::DemotedMemberRefuses, self.state.cluster().is_site_member(..) => false)]
    pub fn serves_as_learner(&self) -> bool {
        self.options.is_replica || self.state.cluster().is_site_member(self.member)
    }

    pub fn is_replica(&self) -> bool {
        self.is_learner() && self.serves_as_learner()
    }

    /// Rejects a request that an ordinary learner does not serve.
    pub fn require_voter_or_replica(&self) -> Result<(), Rejection> {
        match self.is_learner() && !self.serves_as_learner() {
            true => Err(Rejection::NotSupportedForLearner),
            false => Ok(()),
        }
    }

    pub fn replica_lag(&self) -> Option<Duration> {
        self.is_replica()
            .then(|| self.replica.lag.lock().at(self.clock.now()))
    }
}

impl Handle {
    /// Completes if this member is a replica that has had no leader for some time since its start. It should then serve
    /// like one that was cut off later, although it is not [ready](Handle::ready), or it could not be promoted.
    pub async fn stranded(&self) {
        // The sender lives as long as the node.
        let _ = self.node.replica.is_stranded.subscribe().wait_for(|it| *it).await;
    }

    /// Returns whether this member is a replica, or would be one if it did not vote.
    pub fn serves_as_learner(&self) -> bool {
        self.node.serves_as_learner()
    }

    /// Returns whether this member is a learner that serves the whole API.
    pub fn is_replica(&self) -> bool {
        self.node.is_replica()
    }

    /// Returns whether this member serves the whole API. Any other serves only its local state, logins and the member list.
    pub fn is_voter_or_replica(&self) -> bool {
        self.node.require_voter_or_replica().is_ok()
    }

    /// Returns the time that a replica needs to catch up with the leader. It grows while the replica is cut off.
    pub fn replica_lag(&self) -> Option<Duration> {
        self.node.replica_lag()
    }
}
