//! Decides whether a new voter must wait for its first contact, and adds it then. `state-machine/src/membership/pending.rs` has the rules.

use super::{MemberState, Members};
use crate::capabilities::{Capability, first_without};
use crate::engine::state_machine::encode_change;
use crate::state::core::Core;
use model::MemberId;
use state_machine::membership::{Change, Cluster, Member};
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find.
    pub enum PendingVoterBug {
        /// A new voter counts at once, even if the quorum depends on it.
        CountsAtOnce,
        /// The leader adds a pending voter that it has never heard from.
        AddedWithoutContact,
        /// A pending voter never gets its vote.
        NeverAdded,
    }
}

impl Members<'_> {
    /// Returns whether the quorum would depend on a new voter, and the voters that are up can wait for its first contact.
    #[seeded_bug(PendingVoterBug::CountsAtOnce, return false)]
    pub(super) async fn new_voter_must_wait(self) -> bool {
        let (cluster, own, peers) = (
            self.node.state.cluster(),
            self.node.member,
            &*self.node.resources.peers,
        );
        let is_up = |voter: &&Member| voter.id == own || peers.connected_for(voter.id).is_some();
        let up = Vec::from_iter(cluster.voters().filter(is_up).cloned());
        if cluster.keeps_quorum_with_new_voter(up.len()) {
            return false;
        }
        let up = Cluster::from_members(cluster.id(), up);
        first_without(peers, &up, own, Capability::PendingVoters)
            .await
            .is_none()
    }

    async fn add_pending_voter(self, id: MemberId) -> crate::Result<()> {
        let _guard = self.state.changing.lock().await;
        // A removal or an update may have been ahead of this.
        self.node.confirm_leader_and_applied().await?;
        let Some(voter) = self
            .node
            .state
            .cluster()
            .pending_voters()
            .find(|voter| voter.id == id)
            .cloned()
        else {
            return Ok(());
        };
        let change = Change::Add(voter);
        self.propose_change(|id| encode_change(id, &change)).await
    }
}

/// Adds each pending voter that is in contact with this member, while it leads.
#[seeded_bug(PendingVoterBug::AddedWithoutContact, node.resources.peers.has_contact(voter.id) => true)]
#[seeded_bug(PendingVoterBug::NeverAdded, node.leads() => false)]
pub(crate) async fn run(node: Core, state: Arc<MemberState>) {
    let members = Members::new(&node, &state);
    loop {
        let next_look = async {
            node.until_change(|| node.state.cluster().pending_voters().next().is_some())
                .await;
            tokio::time::sleep(node.options.heartbeat / 2).await;
        };
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = next_look => {}
        }
        for voter in node.state.cluster().pending_voters() {
            if node.leads()
                && node.resources.peers.has_contact(voter.id)
                && let Err(error) = members.add_pending_voter(voter.id).await
            {
                tracing::warn!(member = %voter.id, %error, "cannot add the new voter yet; will retry");
            }
        }
    }
}
