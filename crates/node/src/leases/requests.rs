//! Lease requests. Grants and revocations are proposed; renewals and time-to-live requests are served by the leader,
//! which holds the deadlines.

use super::Leases;
use super::renewal_batches::{Pace, RenewalBatches};
use crate::error::unexpected;
use crate::{BoxFuture, Caller, LongLeaseBug, OverlapBug, Result};
use lease::{Lessor, Renewal, raise_ttl, ttl_min};
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LeaseId, Rejection, Request, Response};
use raft_engine::RoundTripBug;
use state_machine::LeaseKeys;
use std::time::Duration;
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Interval between two looks whether a revocation has been applied.
const RETRY: Duration = Duration::from_millis(20);
/// Time for which a renewal waits for the leader's answer to earlier ones, in order to share the next request.
const URGENT_WAIT_MAX: Duration = Duration::from_millis(2);
/// Maximum leases whose checkpoints one entry clears.
const CLEARED_MAX: usize = 1000;

impl Leases<'_> {
    /// Grants a lease. Chooses an id if none is given, and raises the TTL to the minimum.
    pub async fn grant(
        self,
        mut request: pb::LeaseGrantRequest,
        caller: &Caller,
    ) -> Result<pb::LeaseGrantResponse> {
        self.node.authorize_user(caller)?;
        self.limit_useless_leases(caller)?;
        while request.id == 0 {
            // As in etcd: positive, and different from the ids that other members choose.
            request.id = (self.node.requests.next_id() & i64::MAX as u64) as i64;
        }
        request.ttl = raise_ttl(request.ttl, ttl_min(self.node.options.election_timeout));
        match self.node.propose(Request::LeaseGrant(request), caller).await? {
            Response::LeaseGrant(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    /// Any user may grant leases, and every member keeps all of them in memory. A user who can't attach a key to one must
    /// not be able to exhaust that.
    fn limit_useless_leases(self, caller: &Caller) -> Result<()> {
        /// Leases then take about a sixteenth of the memory.
        const MEMORY_BYTES_PER_LEASE: u64 = 4096;
        let auth = self.node.state.auth();
        let leases_max = || self.node.resources.memory_bytes / MEMORY_BYTES_PER_LEASE;
        let is_crowded = auth.is_enabled() && self.node.state.lessor.lock().len() as u64 >= leases_max();
        if is_crowded && auth.writable(&caller.username).is_empty() {
            return Err(Rejection::PermissionDenied.into());
        }
        Ok(())
    }

    /// Revokes a lease and deletes its keys.
    pub async fn revoke(self, id: LeaseId, caller: &Caller) -> Result<pb::LeaseRevokeResponse> {
        self.node.authorize_user(caller)?;
        let request = pb::LeaseRevokeRequest { id: id.0 };
        let result = self.node.propose(Request::LeaseRevoke(request), caller).await;
        self.wait_for_earlier_leaders().await;
        match result? {
            Response::LeaseRevoke(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    /// Renews a lease through the leader. Returns its TTL in seconds, or 0 for an unknown or expired lease.
    pub async fn renew_one(self, id: LeaseId, caller: &Caller) -> Result<i64> {
        Ok(self.renew(&[id], caller).await?.into_iter().sum())
    }

    /// Renews leases in order, through the leader. Returns the TTLs of the first ones, at least of one; call again for
    /// the others. Fails only if the first lease cannot be renewed.
    pub async fn renew(self, ids: &[LeaseId], caller: &Caller) -> Result<Vec<i64>> {
        let (ids, renewals) = (self.renewable(ids, caller)?, &self.state.renewals);
        let (_counted, is_alone) = renewals.begin();
        let batches = (!is_alone).then_some((&renewals.urgent, Pace::AfterAnswer(URGENT_WAIT_MAX)));
        self.renew_in_batch(ids, batches).await
    }

    /// Like [`Leases::renew`], but may wait for a fraction of a heartbeat interval, to share a request to the leader.
    pub async fn renew_periodic(self, ids: &[LeaseId], caller: &Caller) -> Result<Vec<i64>> {
        let batches = (
            &self.state.renewals.periodic,
            Pace::Every(self.node.options.heartbeat / 2),
        );
        self.renew_in_batch(self.renewable(ids, caller)?, Some(batches))
            .await
    }

    async fn renew_in_batch(
        self,
        ids: &[LeaseId],
        batches: Option<(&RenewalBatches, Pace)>,
    ) -> Result<Vec<i64>> {
        let node = self.node;
        let leader = node.leader().filter(|leader| *leader != node.member);
        // Boxed, because the state of all renewals would grow.
        let alone = || Box::pin(self.renew_at_leader(ids));
        let Some((leader, (batches, pace))) = leader.zip(batches) else {
            return alone().await;
        };
        let peers = node.resources.peers.clone();
        let send =
            async move |batch: Vec<LeaseId>| peers.renew_leases(leader, &batch).await.unwrap_or_default();
        let mut batched = std::pin::pin!(batches.renew(ids, pace, send));
        // Another client's lease can hold a batch up, if it has expired or is unknown. Each client then also asks alone.
        match tokio::time::timeout(node.options.election_timeout / 4, &mut batched).await {
            Ok(ttls) if !ttls.is_empty() => Ok(ttls),
            Ok(_) => alone().await,
            Err(_) => tokio::select! {
                biased;
                Some(ttls) = async { Some(batched.await).filter(|ttls| !ttls.is_empty()) } => Ok(ttls),
                result = alone() => result,
            },
        }
    }

    /// Returns the leases before the first one that the caller may not renew. Fails if that is the very first.
    fn renewable<'a>(self, ids: &'a [LeaseId], caller: &Caller) -> Result<&'a [LeaseId]> {
        self.node.require_voter_or_replica()?;
        let leases = LeaseKeys(&self.node.state.lessor);
        let auth = self.node.state.auth();
        let mut allowed = 0;
        for id in ids {
            match auth.authorize_keep_alive(caller.principal_in(&auth), *id, &leases) {
                Ok(()) => allowed += 1,
                Err(rejection) if allowed == 0 => return Err(rejection.into()),
                Err(_) => break,
            }
        }
        Ok(&ids[..allowed])
    }

    async fn renew_at_leader(self, ids: &[LeaseId]) -> Result<Vec<i64>> {
        let ttls = self
            .node
            .forward_to_leader(
                || self.renew_as_leader(ids),
                |leader| self.hedge(move || self.node.resources.peers.renew_leases(leader, ids)),
            )
            .await?;
        match ttls.is_empty() && !ids.is_empty() {
            true => Err(crate::Error::Fault("the leader renewed no lease".to_owned())),
            false => Ok(ttls),
        }
    }

    /// Returns the approximate memory for a list of the keys of a lease.
    pub fn key_bytes(self, id: LeaseId) -> usize {
        let mut bytes = 0;
        self.node.state.lessor.lock().all_keys(id, |key| {
            bytes += 2 * (size_of::<bytes::Bytes>() + key.len());
            true
        });
        bytes
    }

    /// Returns the time to live known to the leader; TTL -1 for an unknown lease.
    pub async fn time_to_live(
        self,
        request: pb::LeaseTimeToLiveRequest,
        caller: &Caller,
    ) -> Result<pb::LeaseTimeToLiveResponse> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_user(caller)?;
        let (id, with_keys) = (LeaseId(request.id), request.keys);
        let response = self
            .node
            .forward_to_leader(
                || self.time_to_live_as_leader(request),
                |leader| self.hedge(move || self.node.resources.peers.time_to_live(leader, request)),
            )
            .await?;
        if with_keys && self.node.state.auth().is_enabled() {
            // Check permissions after the leader has returned the keys, against rules at least as new as its response.
            self.node.read_barrier().await?;
            let (auth, leases) = (self.node.state.auth(), LeaseKeys(&self.node.state.lessor));
            auth.authorize_lease_keys(caller.principal_in(&auth), id, &leases)?;
            for key in &response.keys {
                auth.require_read(caller.principal_in(&auth), &KeyRange::Single(key.clone()))?;
            }
        }
        Ok(response)
    }

    /// Returns the ids of all leases, ordered by remaining time if this member is leader. The caller must be allowed to
    /// read every key of every lease.
    pub fn list(self, caller: &Caller) -> Result<Vec<LeaseId>> {
        self.node.authorize_user(caller)?;
        let now = self.node.clock.now();
        let leases = self.node.state.lessor.lock().leases(now);
        let auth = self.node.state.auth();
        if auth.is_enabled() {
            for lease in &leases {
                let keys = LeaseKeys(&self.node.state.lessor);
                auth.authorize_lease_keys(caller.principal_in(&auth), *lease, &keys)?;
            }
        }
        Ok(leases)
    }

    /// Renews leases as leader, also for a forwarded [`Leases::renew`]. Stops before one that must wait, unless it
    /// is the first. Fails with `not a primary lessor` on other members.
    #[seeded_bug(RoundTripBug::RenewalAtCommitIndex, self.state.revocations.last_granted(..) => None)]
    #[seeded_bug(LongLeaseBug::CheckpointNotCleared, self.clear_checkpoints(..).await? => ttls.push(1))]
    pub async fn renew_as_leader(self, ids: &[LeaseId]) -> Result<Vec<i64>> {
        let term = self.node.engine.term();
        self.confirm_leadership(ids).await?;
        support::failpoint::point_async!("beforeCheckpointInLeaseRenew");
        let ids = self
            .state
            .revocations
            .before_unapplied(ids, self.node.applied_index.get().0);
        let granted = self.state.revocations.last_granted(ids, term);
        let committed = self.node.engine.committed();
        let is_behind = self.node.applied_index.get().0 < committed;
        let mut caught_up = false;
        let mut ttls = Vec::with_capacity(ids.len());
        while let Some(id) = ids.get(ttls.len()).copied() {
            let renewal = {
                let now = self.node.clock.now();
                self.node.state.lessor.lock().renew(id, now)
            };
            match renewal {
                // The client is promised the full TTL, so the next leader must not continue from the checkpoint.
                Renewal::Renewed {
                    clear_checkpoint: true,
                    ..
                } => self.clear_checkpoints(&ids[ttls.len()..]).await?,
                Renewal::Renewed { ttl, .. } => {
                    self.node.metrics.leases_renewed.inc();
                    ttls.push(ttl);
                }
                Renewal::NotFound if is_behind && !caught_up && !ttls.is_empty() => break,
                // The lease may have been granted by an entry that is committed but not applied here yet.
                Renewal::NotFound if !caught_up => {
                    self.node.confirm_leader_and_applied().await?;
                    self.wait_for_earlier_leaders().await;
                    caught_up = true;
                }
                Renewal::NotFound => ttls.push(0),
                Renewal::NotPrimary => return Err(Rejection::NotPrimaryLessor.into()),
                Renewal::Expired if !ttls.is_empty() => break,
                Renewal::Expired if self.node.is_stopping() => return Err(Rejection::Stopped.into()),
                Renewal::Expired => tokio::time::sleep(RETRY).await,
            }
        }
        if let Some(index) = granted {
            self.wait_applied_in_term(index, term).await?;
        }
        if is_behind || granted.is_some() {
            self.wait_for_revocations(ids, committed).await?;
            let lessor = &self.node.state.lessor;
            let mut has_ended = false;
            for (id, ttl) in ids.iter().zip(&mut ttls) {
                if *ttl > 0 && !lessor.lock().contains(*id) {
                    (*ttl, has_ended) = (0, true);
                }
            }
            if has_ended {
                self.wait_for_earlier_leaders().await;
            }
        }
        Ok(ttls)
    }

    /// Returns the time to live as leader, also for a forwarded [`Leases::time_to_live`].
    pub async fn time_to_live_as_leader(
        self,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse> {
        self.node.confirm_leader_and_applied().await?;
        let id = LeaseId(request.id);
        let is_gone = self
            .node
            .state
            .lessor
            .lock()
            .time_to_live(id, Duration::ZERO)
            .is_none();
        if is_gone {
            self.wait_for_earlier_leaders().await;
        }
        let now = self.node.clock.now();
        let lessor = self.node.state.lessor.lock();
        let Some(found) = lessor.time_to_live(id, now) else {
            return Ok(pb::LeaseTimeToLiveResponse {
                id: id.0,
                ttl: -1,
                ..Default::default()
            });
        };
        let Some(remaining) = found.remaining else {
            return Err(Rejection::LeaderChanged.into());
        };
        Ok(pb::LeaseTimeToLiveResponse {
            id: id.0,
            ttl: remaining.as_secs() as i64,
            granted_ttl: found.granted,
            keys: match request.keys {
                true => lessor.keys(id).unwrap_or_default(),
                false => Vec::new(),
            },
            ..Default::default()
        })
    }

    /// Says that clients can reach this member. Until they can, a sole voter lets no lease expire.
    pub fn open_to_clients(self) {
        self.state
            .is_closed_to_clients
            .store(false, std::sync::atomic::Ordering::Relaxed);
        self.node.wakeups.leases.wake();
    }

    /// Shortens leases to the times that the previous leader has promised. Returns false unless this member has taken up
    /// the leases as its direct successor.
    pub fn inherit(self, handover: &lease::Handover) -> bool {
        let accepted = self
            .node
            .state
            .lessor
            .lock()
            .inherit(handover, self.node.clock.now());
        self.node.wakeups.leases.wake();
        accepted
    }

    /// Reads the leases. The apply thread waits meanwhile, so `read` must be brief.
    pub fn read<T>(self, read: impl FnOnce(&Lessor) -> T) -> T {
        read(&self.node.state.lessor.lock())
    }

    /// Returns the keys that have expired with their leases since the last call, while this member was leader.
    pub fn take_expired_keys(self) -> Vec<bytes::Bytes> {
        self.node.state.lessor.lock().take_expired_keys()
    }

    /// Returns the TTL of a lease without asking another member. Only a leader knows the remaining time.
    pub fn local_time_to_live(self, id: LeaseId) -> Option<lease::TimeToLive> {
        self.read(|leases| leases.time_to_live(id, self.node.clock.now()))
    }

    /// Waits until the leader lease of every earlier leader has ended: a leader that was wrongly taken for dead renews
    /// leases until then. Call before a client learns that a lease is gone.
    #[seeded_bug(SeededBug::LeaseEndKnownEarly, return)]
    async fn wait_for_earlier_leaders(self) {
        /// Term of a cluster's first leader.
        const FIRST_TERM: u64 = 2;
        let Some(elected) = self.node.leadership.elected_at() else {
            return;
        };
        let left = (elected + self.node.options.election_timeout / 2).saturating_sub(self.node.clock.now());
        let has_rivals =
            || self.node.engine.term() > FIRST_TERM && self.node.state.cluster().voters().count() > 1;
        if !left.is_zero() && has_rivals() {
            tokio::time::sleep(left).await;
        }
    }

    /// Confirms that a quorum follows this member, because only the deadlines of the current leader are valid. Cheap
    /// while the leader lease lasts. Otherwise extends `leases` first, so that they do not end during the wait.
    #[seeded_bug(SeededBug::RenewedWithoutLeadership, return Ok(()))]
    async fn confirm_leadership(self, leases: &[LeaseId]) -> Result<()> {
        let node = self.node;
        if !node.leads() {
            return Err(Rejection::NotPrimaryLessor.into());
        }
        if node.has_leader_lease() {
            return Ok(());
        }
        let started = node.clock.now();
        for lease in leases {
            node.state.lessor.lock().renew(*lease, started);
        }
        let (sender, receiver) = tokio::sync::oneshot::channel();
        node.engine.confirm_leader(Box::new(move |result| {
            let _ = sender.send(result);
        }));
        let result = tokio::time::timeout(node.request_timeout(), receiver).await.ok();
        node.end_read_barrier(
            started,
            result.map(|it| it.unwrap_or(Err(raft_engine::ReadError::Stopped))),
        )?;
        node.leads()
            .then_some(())
            .ok_or(Rejection::NotPrimaryLessor.into())
    }

    /// Waits until the revocations of `leases` up to the index `committed` are applied. Only the response of a renewal
    /// waits, so no lease ends meanwhile.
    #[seeded_bug(OverlapBug::RenewalWaitsForStore, self.state.revocations.index_to_apply(..) => committed)]
    async fn wait_for_revocations(self, leases: &[LeaseId], committed: u64) -> Result<()> {
        loop {
            let index = self.state.revocations.index_to_apply(leases, committed);
            // The index falls once the engine has handed out all committed entries.
            if let Ok(applied) = tokio::time::timeout(RETRY, self.node.wait_applied(index)).await {
                return Ok(applied?);
            }
        }
    }

    /// Waits until an entry of this leader is applied. Fails if its term ends first: the entry may never be committed.
    async fn wait_applied_in_term(self, index: u64, term: u64) -> Result<()> {
        while self.node.leadership.leading_term() == Some(term) {
            if let Ok(applied) = tokio::time::timeout(RETRY, self.node.wait_applied(index)).await {
                return Ok(applied?);
            }
        }
        Err(Rejection::NotPrimaryLessor.into())
    }

    /// Clears the checkpoints of leases in one entry, so that the next leader starts them with their full TTL.
    async fn clear_checkpoints(self, ids: &[LeaseId]) -> Result<()> {
        let checkpoints = {
            let (now, mut lessor) = (self.node.clock.now(), self.node.state.lessor.lock());
            // Renewed now, so that none ends during the wait.
            let needs_clearing = |id: &&LeaseId| {
                matches!(
                    lessor.renew(**id, now),
                    Renewal::Renewed {
                        clear_checkpoint: true,
                        ..
                    }
                )
            };
            let cleared = |id: &LeaseId| pb::LeaseCheckpoint {
                id: id.0,
                remaining_ttl: 0,
            };
            ids.iter()
                .take(CLEARED_MAX)
                .filter(needs_clearing)
                .map(cleared)
                .collect()
        };
        let request = Request::LeaseCheckpoint(pb::LeaseCheckpointRequest { checkpoints });
        self.node.as_voter()?.propose(request).await?;
        Ok(())
    }

    /// Sends an idempotent request again after each election timeout, because a connection can lose it without an error.
    /// The first attempt continues, because the leader may only be slow.
    async fn hedge<T>(self, send: impl Fn() -> BoxFuture<T>) -> T {
        let interval = self.node.options.election_timeout;
        let further_attempts = async {
            tokio::time::sleep(interval).await;
            loop {
                if let Ok(response) = tokio::time::timeout(interval, send()).await {
                    return response;
                }
            }
        };
        tokio::select! {
            biased;
            response = send() => response,
            response = further_attempts => response,
        }
    }
}
