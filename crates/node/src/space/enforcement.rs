//! The members that enforce the quota of the store.
//!
//! Every voter compares each applied write with its quota. A learner therefore forwards all writes: if it rejected the last
//! ones itself, the voters would never raise the alarm.

use super::recovery::announces_compaction;
use crate::GuestBug;
use crate::state::fitness::Problem;
use crate::state::shared::Shared;
use model::Request;
use state_machine::auth::Principal;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

impl Shared {
    /// Records a request that announces a compaction, if its client may compact. Returns whether it has.
    pub(crate) fn note_compactor(&self, request: &Request, principal: Principal<'_>) -> bool {
        let compacts = announces_compaction(request) && self.state.auth().require_root(principal).is_ok();
        if compacts {
            self.compactor.announce();
        }
        compacts
    }

    /// Returns whether a write beyond the quota of this member fails, and raises the alarm.
    #[seeded_bug(GuestBug::LearnerRejectsWrites, return true)]
    pub(crate) fn enforces_quota(&self) -> bool {
        self.votes()
            && !((self.quota.is_inherited() || self.options.is_replica)
                && self.resources.peers.has_etcd_members())
    }

    /// Returns the message of a learner whose voters accept more data than its own quota allows.
    #[seeded_bug(GuestBug::FullLearnerServes, return None)]
    fn outgrown_quota(&self) -> Option<String> {
        let quota = self.quota.bytes().filter(|_| !self.quota.is_inherited())?;
        // Voters with the same quota exceed it a little too. They then serve reads and deletes, and so must this member.
        let is_outgrown = self.counted_sizes(quota).in_use > quota.saturating_add(quota / 10)
            && !self.state.alarms().no_space();
        (is_outgrown && self.is_learner()).then(|| {
            format!("the data exceeds this learner's --quota-backend-bytes of {quota}; restart it with the quota of the voters")
        })
    }
}

/// Sends the clients of a learner away while its own quota is too small.
pub(crate) async fn monitor(node: Arc<Shared>) {
    while node.options.may_have_quota() {
        // A voter has no such problem, and becomes a learner only in a switch of the sites.
        let pause = node.options.election_timeout * if node.votes() { 10 } else { 1 };
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = tokio::time::sleep(pause) => {}
        }
        node.set_problem(Problem::Quota, node.outgrown_quota());
    }
}
