//! Automatic member replacement on the leader: observes the members, and carries out the steps that
//! [`state_machine::membership::Replacement`] decides.

use super::{Handle, WeakHandle};
use crate::members::changes::new_member;
use crate::state::role::REPLICA;
use crate::{Result, SiteBug};
use model::{MemberEvent, MemberId, Rejection};
use parking_lot::Mutex;
use raft_engine::{PeerStatus, Replication};
use state_machine::membership::{
    Admission, Change, Cluster, HEALTH_INTERVAL, Health, Member, Replacement, ReplacementPolicy,
    ReplacementStep, WaitReason,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tracing::{info, warn};

/// Interval between observations. A member keeps up if it has all entries that were committed this long ago.
const INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which the learners are asked whether they are replicas, and the time limit of each request.
const REPLICA_INTERVAL: Duration = Duration::from_secs(2);

/// Changes the members for processes that ask to join or to vote.
pub struct MemberReplacer {
    node: WeakHandle,
    policy: ReplacementPolicy,
    observed: Mutex<Observations>,
    /// The learners that have last responded as replicas. Followers ask too, because an absent one cannot respond later.
    replicas: Mutex<BTreeSet<MemberId>>,
    /// The learners that have asked to vote.
    standbys: Mutex<BTreeSet<MemberId>>,
    /// Held from a decision until its change is applied.
    deciding: tokio::sync::Mutex<()>,
}

/// Observations within one term. A new leader counts absences from its election.
#[derive(Default)]
struct Observations {
    term: Option<u64>,
    last_contact: BTreeMap<u64, Duration>,
    /// Commit index at the last observation.
    committed: u64,
    /// Commit index at the one before.
    expected: u64,
}

impl MemberReplacer {
    /// Starts to observe the members until the node stops. Must be called within a tokio runtime.
    pub fn start(handle: &Handle, policy: ReplacementPolicy) -> Arc<MemberReplacer> {
        let replacer = Arc::new(MemberReplacer {
            node: handle.weak(),
            policy,
            observed: Mutex::default(),
            replicas: Mutex::default(),
            standbys: Mutex::default(),
            deciding: tokio::sync::Mutex::default(),
        });
        let (observer, node) = (replacer.clone(), handle.clone());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = node.node.stopping() => {}
                () = observer.find_replicas(&node) => {}
            }
        });
        let (observer, handle) = (replacer.clone(), handle.clone());
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    biased;
                    () = handle.node.stopping() => return,
                    () = tokio::time::sleep(INTERVAL) => observer.observed.lock().update(&handle),
                }
            }
        });
        replacer
    }

    /// Adds a process with an empty data directory as a learner, and returns its ID. Removes an earlier member at the
    /// same address, so the caller must have verified that this process serves `peer_urls`. Fails on a follower.
    ///
    /// If replicas have all places for learners, the successor of a voter is added as a voter.
    pub async fn admit(&self, peer_urls: &[String]) -> Result<Result<MemberId, WaitReason>> {
        let urls = new_member(peer_urls, 0, true)?.peer_urls;
        self.run(&urls, |state| {
            let responds = |id| !matches!((state.health)(id), Health::Absent(_));
            let is_standby =
                |learner: &Member| responds(learner.id) && self.standbys.lock().contains(&learner.id);
            state.admit_successor(&urls, state.cluster.learners().any(is_standby))
        })
        .await
    }

    /// Promotes a learner if the cluster lacks a voter, or in place of an absent one. Fails on a follower.
    pub async fn promote(&self, learner: MemberId) -> Result<Result<MemberId, WaitReason>> {
        self.standbys.lock().insert(learner);
        self.run(&[], |state| Admission::Step(state.promote(learner)))
            .await
    }

    async fn run(
        &self,
        peer_urls: &[String],
        decide: impl Fn(&Replacement<'_>) -> Admission,
    ) -> Result<Result<MemberId, WaitReason>> {
        let handle = self.node.upgrade().ok_or(Rejection::Stopped)?;
        // The caller's verification would become stale in a queue. Senders repeat their requests.
        let _deciding = self.deciding.try_lock().map_err(|_| Rejection::TooManyRequests)?;
        loop {
            handle.node.confirm_leader_and_applied().await?;
            let Admission::Step(step) = self.next_step(&handle, peer_urls, &decide)? else {
                let voter = new_member(peer_urls, handle.time_of_day().as_secs() as i64, false)?;
                let (member, reason) = (
                    voter.id,
                    "the cluster lacks a voter, and replicas have all places for learners",
                );
                info!(%member, "peer-urls" = peer_urls.join(","), reason, "member replacement: adding voter");
                handle.members().change(Change::Add(voter)).await?;
                return Ok(Ok(member));
            };
            match step {
                ReplacementStep::Done(id) => return Ok(Ok(id)),
                ReplacementStep::Wait(reason) => return Ok(Err(reason)),
                ReplacementStep::Remove(member, reason) => {
                    warn!(%member, %reason, "member replacement: removing member");
                    let reason = reason.to_string();
                    handle
                        .node
                        .events
                        .record(MemberEvent::RemovingMember { member, reason });
                    handle.members().change(Change::Remove(member)).await?;
                }
                ReplacementStep::AddLearner => {
                    let learner = new_member(peer_urls, handle.time_of_day().as_secs() as i64, true)?;
                    let (member, reason) = (learner.id, "it has an empty data directory and asked to join");
                    info!(%member, "peer-urls" = peer_urls.join(","), reason, "member replacement: adding learner");
                    handle
                        .node
                        .events
                        .record(MemberEvent::AddingReplacement { member, reason });
                    handle.members().change(Change::Add(learner)).await?;
                    return Ok(Ok(member));
                }
                ReplacementStep::Promote(member) => {
                    let reason = "it has caught up, and the cluster has fewer voters than --target-voters";
                    info!(%member, reason, "member replacement: promoting learner");
                    handle.members().promote_as_leader(member).await?;
                }
            }
        }
    }

    async fn find_replicas(&self, handle: &Handle) {
        loop {
            tokio::time::sleep(REPLICA_INTERVAL).await;
            let cluster = handle.cluster();
            self.replicas.lock().retain(|id| cluster.member(*id).is_some());
            self.standbys.lock().retain(|id| cluster.member(*id).is_some());
            for learner in cluster.learners().filter(|_| !handle.is_learner()) {
                let names = handle.node.resources.peers.capabilities(learner.id);
                if let Ok(Some(names)) = tokio::time::timeout(REPLICA_INTERVAL, names).await {
                    match names.iter().any(|name| name == REPLICA) {
                        true => self.replicas.lock().insert(learner.id),
                        false => self.replicas.lock().remove(&learner.id),
                    };
                }
            }
        }
    }

    /// Returns the members without the replicas, and the room that those leave for learners. A replica stays if the
    /// requesting process has its address.
    #[seeded_bug(SiteBug::ReplicaIsReplaced, replicas.contains(..) => false)]
    fn without_replicas(&self, cluster: &Cluster, peer_urls: &[String]) -> (Cluster, ReplacementPolicy) {
        let replicas = self.replicas.lock();
        let is_replica = |it: &&Member| {
            it.is_learner
                && replicas.contains(&it.id)
                && !it.peer_urls.iter().any(|url| peer_urls.contains(url))
        };
        let (left_out, others): (Vec<&Member>, Vec<&Member>) = cluster.members().partition(is_replica);
        let policy = ReplacementPolicy {
            learners_max: self.policy.learners_max.saturating_sub(left_out.len()),
            ..self.policy
        };
        (
            Cluster::from_members(cluster.id(), others.into_iter().cloned().collect()),
            policy,
        )
    }

    fn next_step(
        &self,
        handle: &Handle,
        peer_urls: &[String],
        decide: impl Fn(&Replacement<'_>) -> Admission,
    ) -> Result<Admission> {
        let status = handle.raft().status();
        let observed = self.observed.lock();
        if observed.term != Some(status.term) {
            return Err(Rejection::LeaderChanged.into());
        }
        let peer = |id: MemberId| status.peers.iter().find(|peer| peer.id == id.0);
        let (cluster, policy) = self.without_replicas(&handle.cluster(), peer_urls);
        Ok(decide(&Replacement {
            policy,
            cluster: &cluster,
            health: &|id| peer(id).map_or(Health::CatchingUp, |peer| observed.health(handle, peer)),
            has_entries: &|id| peer(id).is_some_and(|peer| peer.matched > 0),
        }))
    }
}

impl Observations {
    fn update(&mut self, handle: &Handle) {
        let term = handle.node.leadership.leading_term();
        let (status, now) = (handle.raft().status(), handle.node.clock.now());
        if term != self.term {
            *self = Observations {
                term,
                committed: status.committed,
                ..Observations::default()
            };
        }
        let contact = |peer: &PeerStatus| match self.health(handle, peer) {
            Health::Absent(_) => (peer.id, *self.last_contact.get(&peer.id).unwrap_or(&now)),
            _ => (peer.id, now),
        };
        self.last_contact = status.peers.iter().map(contact).collect();
        self.expected = std::mem::replace(&mut self.committed, status.committed);
    }

    fn health(&self, handle: &Handle, peer: &PeerStatus) -> Health {
        let id = MemberId(peer.id);
        let keeps_up = peer.replication == Some(Replication::Replicate) && peer.matched >= self.expected;
        match handle.node.resources.peers.connected_for(id) {
            _ if id == handle.member_id() => Health::Healthy,
            Some(time) if time >= HEALTH_INTERVAL && keeps_up => Health::Healthy,
            Some(_) => Health::CatchingUp,
            // The member responds over a connection that it has opened.
            None if peer.recently_active => Health::CatchingUp,
            None => {
                let now = handle.node.clock.now();
                Health::Absent(now.saturating_sub(*self.last_contact.get(&peer.id).unwrap_or(&now)))
            }
        }
    }
}
