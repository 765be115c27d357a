//! Membership changes: checked here so that they fail early, then proposed.

use super::Handle;
use crate::engine::state_machine::encode_change;
use crate::{Caller, Error, Result};
use membership::{Change, Member, QuorumCheck, learner_is_ready};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection};
use std::time::Duration;

/// Result of a membership change.
#[derive(Clone, PartialEq, Debug)]
pub struct MemberChange {
    /// The member that was added, updated or promoted; `None` after a removal.
    pub member: Option<pb::Member>,
    /// All members after the change, by id.
    pub members: Vec<pb::Member>,
}

impl Handle {
    /// Returns the members by id, after a read barrier if `linearizable`. Any known user may list them.
    pub async fn members(&self, linearizable: bool, caller: &Caller) -> Result<Vec<pb::Member>> {
        if linearizable {
            self.node.read_barrier().await?;
        }
        self.authorize_user(caller)?;
        Ok(self.list_members())
    }

    /// Rejects invalid peer URLs. Call before the caller is identified, as etcd does.
    pub fn check_peer_urls(&self, peer_urls: &[String]) -> Result<()> {
        new_member(peer_urls, 0, false)?;
        Ok(())
    }

    /// Adds a voter or a learner. A voter that the quorum would depend on counts only after its first contact.
    pub async fn member_add(
        &self,
        peer_urls: Vec<String>,
        learner: bool,
        caller: &Caller,
    ) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        let now = self.node.clock.time_of_day().as_secs() as i64;
        let member = new_member(&peer_urls, now, learner)?;
        self.authorize_root(caller)?;
        if self.node.options.strict_reconfig_check {
            self.check_quorum(|quorum| self.cluster().may_add(&member, quorum))?;
        }
        self.check_pending_urls(None, &member.peer_urls)?;
        match !learner && self.new_voter_must_wait().await {
            true => self.change(Change::AddPending(member)).await,
            false => self.change(Change::Add(member)).await,
        }
    }

    /// Removes a member.
    pub async fn member_remove(&self, id: MemberId, caller: &Caller) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.authorize_root(caller)?;
        if self.node.options.strict_reconfig_check {
            self.check_quorum(|quorum| self.cluster().may_remove(id, quorum))?;
        }
        self.change(Change::Remove(id)).await
    }

    /// Replaces a member's peer URLs.
    pub async fn member_update(
        &self,
        id: MemberId,
        peer_urls: Vec<String>,
        caller: &Caller,
    ) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.authorize_root(caller)?;
        self.check_pending_urls(Some(id), &peer_urls)?;
        self.change(Change::Update(id, peer_urls)).await
    }

    /// Rejects the URLs of another pending voter, which the log would let a member take.
    fn check_pending_urls(&self, own: Option<MemberId>, urls: &[String]) -> Result<(), Rejection> {
        let is_taken_by = |voter: &Member| Some(voter.id) != own && voter.has_any_url(urls);
        match self.cluster().pending_voters().any(is_taken_by) {
            true => Err(Rejection::PeerUrlExists),
            false => Ok(()),
        }
    }

    /// Promotes a learner to voter. Any member accepts the request; the leader decides. `token` is the caller's.
    pub async fn member_promote(
        &self,
        id: MemberId,
        caller: &Caller,
        token: Option<String>,
    ) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.authorize_root(caller)?;
        let result = self
            .forward_to_leader(
                || self.member_promote_as_leader(id),
                |leader| {
                    let promoted = self.node.resources.peers.promote(leader, id, token.clone());
                    async move {
                        let members = promoted.await?;
                        let member = members.iter().find(|member| member.id == id.0).cloned();
                        Ok(MemberChange { member, members })
                    }
                },
            )
            .await;
        if let Err(error) = &result {
            self.node.metrics.promote_failed(error);
        }
        result
    }

    /// Promotes a learner as leader, also for a forwarded [`Handle::member_promote`].
    pub async fn member_promote_as_leader(&self, id: MemberId) -> Result<MemberChange> {
        self.confirm_leader_and_applied()
            .await
            .map_err(|error| match error {
                Error::Rejected(Rejection::NotPrimaryLessor) => Rejection::NotLeader.into(),
                other => other,
            })?;
        let cluster = self.cluster();
        let member = cluster.listed().find(|member| member.id == id);
        if !member.ok_or(Rejection::MemberNotFound)?.is_learner {
            return Err(Rejection::MemberNotLearner.into());
        }
        let status = self.node.engine.status();
        let matched = |id: MemberId| {
            let peer = status.peers.iter().find(|peer| peer.id == id.0);
            peer.map_or(0, |peer| peer.matched)
        };
        let own = matched(self.node.member).max(status.committed);
        if !learner_is_ready(matched(id), own) {
            return Err(Rejection::LearnerNotReady.into());
        }
        if self.node.options.strict_reconfig_check {
            cluster.may_promote()?;
        }
        let change = self.change(Change::Promote(id)).await?;
        self.node.metrics.promoted.inc();
        Ok(change)
    }

    pub(super) async fn change(&self, change: Change) -> Result<MemberChange> {
        // Raft accepts one change at a time and silently drops others, so changes of this member wait here.
        let _guard = self.node.member_changes.lock().await;
        self.cluster()
            .check(&change, Some(self.node.options.learners_max))?;
        self.propose_change(|id| encode_change(id, &change)).await?;
        let members = self.list_members();
        let member = members
            .iter()
            .find(|member| member.id == change.member().0)
            .cloned();
        Ok(MemberChange { member, members })
    }

    /// Proposes the change that `encode` returns for a request ID. The caller must hold `member_changes`.
    pub(super) async fn propose_change(
        &self,
        encode: impl FnOnce(u64) -> raft_engine::ConfChange,
    ) -> Result<()> {
        let mut pending = self.node.requests.register(None, None);
        let proposal = encode(pending.id);
        let started = self.node.clock.now();
        let engine = &self.node.engine;
        failpoint::point!("memberBeforePropose");
        engine
            .propose_conf_change(proposal)
            .map_err(crate::error::to_rejection)?;
        self.node.await_response(&mut pending, started).await?;
        failpoint::point!("memberAfterChange");
        Ok(())
    }

    pub(super) fn list_members(&self) -> Vec<pb::Member> {
        self.cluster().listed().map(Member::to_pb).collect()
    }

    fn check_quorum(
        &self,
        check: impl FnOnce(&QuorumCheck<'_>) -> Result<(), Rejection>,
    ) -> Result<(), Error> {
        // Only the difference matters: this `now` is later than any connection can be old.
        let now = Duration::from_secs(u64::from(u32::MAX));
        let active_since = |member: MemberId| {
            let connected = self.node.resources.peers.connected_for(member)?;
            Some(now.saturating_sub(connected))
        };
        let quorum = QuorumCheck {
            local: self.node.member,
            now,
            active_since: &active_since,
        };
        Ok(check(&quorum)?)
    }
}

pub(super) fn new_member(peer_urls: &[String], now: i64, learner: bool) -> Result<Member, Rejection> {
    Member::new("", peer_urls, "", Some(now), learner).map_err(|_| Rejection::MemberBadUrls)
}
