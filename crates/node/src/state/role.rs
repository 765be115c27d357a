//! The setting that makes a learner a replica.
//!
//! Neither the log nor the store has it, so the voters may run etcd or an earlier version. Only a member that a switch
//! of sites has demoted needs no setting.
//!
//! When a learner is added, each voter checks the committed entry against its own `--max-learners`, and the log doesn't
//! record the result. A replica therefore spends up to three seconds asking the voters before it applies such an entry, and
//! falls back to its own limit.

use super::shared::Shared;
use crate::SiteBug;
use model::Rejection;
use support::seeded_bugs::seeded_bug;

/// The name that a replica reports among its capabilities.
pub(crate) const REPLICA: &str = "replica";

impl Shared {
    /// Returns whether this member serves the whole API even if it does not vote.
    #[seeded_bug(SiteBug::DemotedMemberRefuses, self.state.cluster().is_site_member(..) => false)]
    pub(crate) fn serves_as_learner(&self) -> bool {
        self.options.is_replica || self.state.cluster().is_site_member(self.member)
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.is_learner() && self.serves_as_learner()
    }

    /// Rejects a request that an ordinary learner does not serve.
    pub(crate) fn require_voter_or_replica(&self) -> Result<(), Rejection> {
        match self.is_learner() && !self.serves_as_learner() {
            true => Err(Rejection::NotSupportedForLearner),
            false => Ok(()),
        }
    }
}
