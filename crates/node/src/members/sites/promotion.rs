//! The requests that lead to the promotion of a standby. The crate `startup` carries it out, at the next start.

use super::switch::name;
use super::{SiteBug, SiteError};
use crate::{Caller, Members};
use model::pb::quorate::sites::v1::{PromoteRequest, PromoteResponse, StateResponse};
use model::{MemberId, Rejection, Revision};
use startup::Supervisor;
use std::sync::{Arc, Weak};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::time::sleep;

/// Time for which a replica holds its log, within which it must learn of the promotion.
const HOLD_TIME: Duration = Duration::from_secs(10);

impl Members<'_> {
    /// Sets the supervisor that decides about a promotion. Later calls have no effect.
    pub(crate) fn set_supervisor(self, supervisor: &Arc<Supervisor>) {
        let _ = self.state.replica.supervisor.set(Arc::downgrade(supervisor));
    }

    fn supervisor(self) -> Option<Arc<Supervisor>> {
        self.state.replica.supervisor.get().and_then(Weak::upgrade)
    }

    /// Returns the state from which a tool chooses the replica to promote. Needs no quorum.
    pub fn site_state(self, caller: &Caller) -> crate::Result<StateResponse> {
        self.node.authorize_user(caller)?;
        let (node, mut state) = (self.node, StateResponse::default());
        let caught_up_at = self.state.replica.lag.lock().caught_up_at;
        state.header = Some(self.node.header());
        state.members = self.list_members();
        state.leader = node.engine.leader();
        state.is_replica = self.node.serves_as_learner();
        (state.last_term, state.last_index) = (node.engine.last_term(), node.engine.status().last_index);
        state.caught_up_ms_ago =
            caught_up_at.map(|at| node.clock.now().saturating_sub(at).as_millis() as i64);
        state.is_promoted = self.supervisor().is_some_and(|it| it.is_promoted());
        state.max_learners = node.options.learners_max as u64;
        Ok(state)
    }

    /// Keeps the log at its present end. A replica that got ahead of the promoted one could not follow it.
    #[seeded_bug(SiteBug::LogNotHeld, return)]
    async fn hold_log(self) {
        tokio::spawn(self.node.engine.hold(sleep(HOLD_TIME)));
        // The status must include the entries that have arrived already.
        sleep(2 * self.node.options.heartbeat).await;
    }

    /// Checks the promotion of this replica, and begins it. The supervisor then asks for a restart.
    pub async fn promote_site(
        self,
        request: &PromoteRequest,
        caller: &Caller,
    ) -> Result<PromoteResponse, SiteError> {
        self.node.authorize_root(caller)?;
        let refused = |reason: String| Err(SiteError::Refused(reason));
        let Some(supervisor) = self.supervisor().filter(|_| self.node.serves_as_learner()) else {
            return refused("this member is not a replica".to_owned());
        };
        if request.hold {
            if self.node.is_replica() && !request.dry_run {
                self.hold_log().await;
            }
            return Ok(PromoteResponse::default());
        }
        let survey = supervisor
            .survey_voters()
            .await
            .ok_or(crate::Error::from(Rejection::Stopped))?;
        let cluster = self.node.state.cluster();
        if survey.has_quorum && !request.force {
            let names: Vec<String> = survey.responding.iter().map(|id| name(&cluster, *id)).collect();
            return refused(format!(
                "the voters still have a quorum (responding: {}). `site switch` moves the cluster without any loss. With \
                 --force, both sites accept writes until they meet, and those of the old site are lost",
                if names.is_empty() {
                    "none".to_owned()
                } else {
                    names.join(", ")
                }
            ));
        }
        let replicas: Vec<MemberId> = request.replicas.iter().copied().map(MemberId).collect();
        let is_named = |id: MemberId| id == self.node.member || replicas.contains(&id);
        let named_voters = cluster.voters().filter(|voter| is_named(voter.id)).count();
        // Until they have the new entries, voters follow the old configuration. A majority of it could elect a second leader.
        let keeps_voters = !survey.has_quorum && 2 * named_voters <= cluster.voters().count();
        let can_follow = |id: MemberId| {
            id != self.node.member
                && cluster
                    .member(id)
                    .is_some_and(|member| member.is_learner || keeps_voters)
        };
        if let Some(id) = replicas.iter().find(|id| !can_follow(**id)) {
            return refused(model::sentences::cannot_follow(&name(&cluster, *id)));
        }
        let now_ms = self.node.clock.time_of_day().as_millis() as u64;
        let revision = Revision(state_machine::membership::next_revision::after_promotion(
            self.node.header().revision,
            now_ms,
        ));
        if !request.dry_run {
            let founding = self.node.resources.environment.random();
            let begun = supervisor.begin_promotion(founding, &replicas, revision).await;
            begun.map_err(SiteError::Refused)?;
        }
        let mut response = PromoteResponse::default();
        response.header = Some(self.node.header());
        response.responding_voters = survey.responding.iter().map(|id| id.0).collect();
        (response.has_quorum, response.revision) = (survey.has_quorum, revision.0);
        Ok(response)
    }
}
