//! Membership changes: checked here so that they fail early, then proposed.

use super::Members;
use crate::engine::state_machine::encode_change;
use crate::leases::handover;
use crate::{Caller, Error, Result};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection};
use state_machine::membership::{Change, Member, QuorumCheck, learner_is_ready};
use std::time::Duration;

/// Result of a membership change.
#[derive(Clone, PartialEq, Debug)]
pub struct MemberChange {
    /// The member that was added, updated or promoted; `None` after a removal.
    pub member: Option<pb::Member>,
    /// All members after the change, by id.
    pub members: Vec<pb::Member>,
}

impl Members<'_> {
    /// Returns the members by id, after a read barrier if `linearizable`. Any known user may list them.
    pub async fn list(self, linearizable: bool, caller: &Caller) -> Result<Vec<pb::Member>> {
        if linearizable {
            self.node.read_barrier().await?;
        }
        self.node.authorize_user(caller)?;
        Ok(self.list_members())
    }

    /// Rejects invalid peer URLs. Call before the caller is identified, as etcd does.
    pub fn check_peer_urls(self, peer_urls: &[String]) -> Result<()> {
        new_member(peer_urls, 0, false)?;
        Ok(())
    }

    /// Adds a voter or a learner. A voter that the quorum would depend on counts only after its first contact.
    pub async fn add(self, peer_urls: Vec<String>, learner: bool, caller: &Caller) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        let now = self.node.clock.time_of_day().as_secs() as i64;
        let member = new_member(&peer_urls, now, learner)?;
        self.node.authorize_root(caller)?;
        if self.node.options.strict_reconfig_check {
            self.check_quorum(|quorum| self.node.state.cluster().may_add(&member, quorum))?;
        }
        self.check_pending_urls(None, &member.peer_urls)?;
        match !learner && self.new_voter_must_wait().await {
            true => self.change(Change::AddPending(member)).await,
            false => self.change(Change::Add(member)).await,
        }
    }

    /// Removes a member.
    pub async fn remove(self, id: MemberId, caller: &Caller) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_root(caller)?;
        if self.node.options.strict_reconfig_check {
            self.check_quorum(|quorum| self.node.state.cluster().may_remove(id, quorum))?;
        }
        self.change(Change::Remove(id)).await
    }

    /// Replaces a member's peer URLs.
    pub async fn update(self, id: MemberId, peer_urls: Vec<String>, caller: &Caller) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_root(caller)?;
        self.check_pending_urls(Some(id), &peer_urls)?;
        self.change(Change::Update(id, peer_urls)).await
    }

    /// Rejects the URLs of another pending voter, which the log would let a member take.
    fn check_pending_urls(self, own: Option<MemberId>, urls: &[String]) -> Result<(), Rejection> {
        let is_taken_by = |voter: &Member| Some(voter.id) != own && voter.has_any_url(urls);
        match self.node.state.cluster().pending_voters().any(is_taken_by) {
            true => Err(Rejection::PeerUrlExists),
            false => Ok(()),
        }
    }

    /// Promotes a learner to voter. Any member accepts the request; the leader decides. `token` is the caller's.
    pub async fn promote(self, id: MemberId, caller: &Caller, token: Option<String>) -> Result<MemberChange> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_root(caller)?;
        let result = self
            .node
            .forward_to_leader(
                || self.promote_as_leader(id),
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

    /// Promotes a learner as leader, also for a forwarded [`Members::promote`].
    pub async fn promote_as_leader(self, id: MemberId) -> Result<MemberChange> {
        self.node
            .confirm_leader_and_applied()
            .await
            .map_err(|error| match error {
                Error::Rejected(Rejection::NotPrimaryLessor) => Rejection::NotLeader.into(),
                other => other,
            })?;
        let cluster = self.node.state.cluster();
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

    /// Transfers leadership to a voter and returns when it is leader.
    pub async fn move_leader(self, target: MemberId, caller: &Caller) -> Result<()> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_root(caller)?;
        if !self.node.leads() {
            return Err(Rejection::NotLeader.into());
        }
        if self
            .node
            .state
            .cluster()
            .member(target)
            .is_none_or(|member| member.is_learner)
        {
            return Err(Rejection::BadLeaderTransferee.into());
        }
        if target == self.node.member {
            return Ok(());
        }
        let term = self.node.engine.term();
        self.node.transfer_leader(target).await?;
        handover::send(self.node, term, target).await;
        Ok(())
    }

    pub(crate) async fn change(self, change: Change) -> Result<MemberChange> {
        // Raft accepts one change at a time and silently drops others, so changes of this member wait here.
        let _guard = self.state.changing.lock().await;
        self.node
            .state
            .cluster()
            .check(&change, Some(self.node.options.learners_max))?;
        self.propose_change(|id| encode_change(id, &change)).await?;
        let members = self.list_members();
        let member = members
            .iter()
            .find(|member| member.id == change.member().0)
            .cloned();
        Ok(MemberChange { member, members })
    }

    /// Proposes the change that `encode` returns for a request ID. The caller must hold `MemberState::changing`.
    pub(crate) async fn propose_change(
        self,
        encode: impl FnOnce(u64) -> raft_engine::ConfChange,
    ) -> Result<()> {
        let mut pending = self.node.requests.register(None, None);
        let proposal = encode(pending.id);
        let started = self.node.clock.now();
        let engine = &self.node.engine;
        support::failpoint::point!("memberBeforePropose");
        engine
            .propose_conf_change(proposal)
            .map_err(crate::error::to_rejection)?;
        self.node.await_response(&mut pending, started).await?;
        support::failpoint::point!("memberAfterChange");
        Ok(())
    }

    pub(super) fn list_members(self) -> Vec<pb::Member> {
        self.node.state.cluster().listed().map(Member::to_pb).collect()
    }

    fn check_quorum(
        self,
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

pub(crate) fn new_member(peer_urls: &[String], now: i64, learner: bool) -> Result<Member, Rejection> {
    Member::new("", peer_urls, "", Some(now), learner).map_err(|_| Rejection::MemberBadUrls)
}
