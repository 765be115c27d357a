//! A planned switch, which makes other members the voters: promotes them, moves the leader, and demotes the rest.
//!
//! Each step follows from the present members and the leader, so a switch can end after any step, and be run again or reversed.

use super::{SiteBug, SiteError};
use crate::capabilities::{Capability, first_without};
use crate::engine::state_machine::encode_step;
use crate::{Caller, Error, Members};
use model::pb::quorate::sites::v1::switch_step::Action;
use model::pb::quorate::sites::v1::{SwitchRequest, SwitchResponse, SwitchStep};
use model::{MemberId, Rejection};
use raft_engine::Replication;
use state_machine::membership::{Cluster, SiteChange};
use support::seeded_bugs::seeded_bug;
use tokio::time::sleep;

/// Returns the steps that remain. A voter is demoted only after all new ones vote, and one of them leads.
fn steps(cluster: &Cluster, leader: MemberId, voters: &[MemberId]) -> Vec<(Action, MemberId)> {
    let promoted = cluster.learners().filter(|it| voters.contains(&it.id));
    let successor = voters.first().filter(|_| !voters.contains(&leader));
    let demoted = cluster.voters().filter(|it| !voters.contains(&it.id));
    (promoted.map(|it| (Action::Promote, it.id)))
        .chain(successor.map(|id| (Action::MoveLeader, *id)))
        .chain(demoted.map(|it| (Action::Demote, it.id)))
        .collect()
}

/// Returns the name of a member, or its ID if it has not started.
pub(super) fn name(cluster: &Cluster, id: MemberId) -> String {
    let started = cluster.member(id).filter(|member| member.is_started());
    started.map_or_else(|| id.to_string(), |member| member.name.clone())
}

impl Members<'_> {
    /// Checks a switch, and takes its next step. Fails on a follower.
    pub async fn switch_site(
        self,
        request: &SwitchRequest,
        caller: &Caller,
    ) -> Result<SwitchResponse, SiteError> {
        self.node.authorize_root(caller)?;
        let voters: Vec<MemberId> = request.voters.iter().copied().map(MemberId).collect();
        if voters.is_empty() {
            return Err(SiteError::Refused("a switch needs at least one voter".to_owned()));
        }
        self.node
            .confirm_leader_and_applied()
            .await
            .map_err(|error| match error {
                Error::Rejected(Rejection::NotPrimaryLessor) => Rejection::NotLeader.into(),
                other => other,
            })?;
        let cluster = self.node.state.cluster();
        if let Some(id) = voters.iter().find(|id| cluster.member(**id).is_none()) {
            return Err(SiteError::Refused(format!("the cluster has no member {id}")));
        }
        let steps = steps(&cluster, self.node.member, &voters);
        if steps.iter().any(|(action, _)| *action == Action::Demote) {
            self.check_demotions(&cluster).await?;
        }
        if let Some((action, member)) = steps.first() {
            self.wait_until_caught_up(&cluster, &voters).await?;
            if !request.dry_run {
                self.take_step(*action, *member, caller).await?;
            }
        }
        let mut response = SwitchResponse::default();
        response.header = Some(self.node.header());
        for (action, member) in steps {
            let mut step = SwitchStep::default();
            (step.action, step.member) = (action as i32, member.0);
            response.steps.push(step);
        }
        Ok(response)
    }

    /// A demotion would stop a member that does not know it.
    async fn check_demotions(self, cluster: &Cluster) -> Result<(), SiteError> {
        let (peers, own) = (&*self.node.resources.peers, self.node.member);
        let lacking = first_without(peers, cluster, own, Capability::SiteChanges).await;
        let Some(id) = lacking else { return Ok(()) };
        let name = name(cluster, id);
        Err(match peers.version(id).await.is_some() {
            true => SiteError::Refused(format!(
                "member {name} runs etcd, or Quorate 0.6 with --keep-cluster-version; upgrade or remove it"
            )),
            false => SiteError::NotReady(format!("member {name} does not respond; start or remove it")),
        })
    }

    /// Waits for up to an election timeout until each of `voters` has the entries that are committed now. Commits would
    /// otherwise have to wait for it.
    #[seeded_bug(SiteBug::SwitchIgnoresLag, return Ok(()))]
    async fn wait_until_caught_up(self, cluster: &Cluster, voters: &[MemberId]) -> Result<(), SiteError> {
        let node = self.node;
        let (committed, deadline) = (
            node.engine.committed(),
            node.clock.now() + node.options.election_timeout,
        );
        loop {
            let peers = node.engine.status().peers;
            let has_caught_up = |id: MemberId| {
                let peer = peers.iter().find(|peer| peer.id == id.0);
                node.resources.peers.connected_for(id).is_some()
                    && peer.is_some_and(|it| {
                        it.replication == Some(Replication::Replicate) && it.matched >= committed
                    })
            };
            match voters
                .iter()
                .find(|id| **id != node.member && !has_caught_up(**id))
            {
                None => return Ok(()),
                Some(_) if node.clock.now() < deadline => sleep(node.options.heartbeat / 2).await,
                Some(id) => {
                    let name = name(cluster, *id);
                    return Err(SiteError::NotReady(format!(
                        "member {name} has not caught up with the leader"
                    )));
                }
            }
        }
    }

    async fn take_step(self, action: Action, member: MemberId, caller: &Caller) -> crate::Result<()> {
        tracing::info!(step = action.as_str_name(), %member, "switching sites");
        match action {
            Action::Promote => self.promote_as_leader(member).await.map(drop),
            Action::MoveLeader => {
                // A member that has not applied the last promotion ignores the transfer, and writes would wait for its timeout.
                sleep(2 * self.node.options.heartbeat).await;
                self.move_leader(member, caller).await
            }
            _ => {
                let (_guard, change) = (self.state.changing.lock().await, SiteChange::Demote(member));
                self.propose_change(|id| encode_step(id, change.step(), change.encode()))
                    .await
            }
        }
    }
}
