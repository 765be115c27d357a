//! Revokes expired leases on the leader, through the log. This job owns the lessor's role, so that a promotion, which
//! visits every lease, does not delay the raft thread.

use super::LeaseState;
use crate::jobs::job::{Job, NEVER};
use crate::state::core::Core;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, Request};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use support::seeded_bugs::{SeededBug, seeded_bug};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

/// Maximum leases revoked in one batch. The next batch follows when most of this one is applied, because etcd's 500 per
/// interval would take minutes if many leases expire at once. Far below the apply lag at which client requests are
/// rejected ([`Core::check_apply_lag`]).
const REVOKE_BATCH_MAX: usize = 300;
/// Maximum leases revoked per millisecond since the last batch. A put waits for the batch before it, so many small
/// batches do less harm than few large ones. A hundred thousand leases still take less than two seconds.
const REVOKES_PER_MS: usize = 60;
/// Minimum interval between two batches.
const BATCH_INTERVAL_MIN: Duration = Duration::from_millis(3);

/// Promotes and demotes the lessor, and revokes expired leases.
pub(crate) struct LeaseExpiry {
    node: Core,
    state: Arc<LeaseState>,
    /// Term in which this member promoted its lessor; `None` if it is not leader.
    primary_term: Option<u64>,
    /// Term that this member has begun to lead in, and whether it has applied the entries of all earlier terms.
    promotion: Option<(u64, oneshot::Receiver<bool>)>,
    /// Time of the last proposed batch.
    last_batch: Duration,
    pending: Option<PendingRevocations>,
    /// Since when the time of the leases has run although no client could renew them.
    closed_since: Option<Duration>,
}

/// Revocations to propose once a quorum has confirmed that this member is leader.
struct PendingRevocations {
    expired: Vec<LeaseId>,
    term: u64,
    requested_at: Duration,
    /// Receives whether a quorum confirmed it.
    confirmation: oneshot::Receiver<bool>,
}

impl Job for LeaseExpiry {
    fn turn(&mut self, now: Duration) -> Duration {
        if let Some(mut pending) = self.pending.take() {
            let deadline = pending.requested_at + self.node.options.election_timeout;
            let confirmation = pending.confirmation.try_recv();
            if confirmation == Err(TryRecvError::Empty) && now < deadline {
                self.pending = Some(pending);
                return deadline;
            }
            self.propose(pending, confirmation == Ok(true));
        }
        self.expire(self.node.clock.now())
    }
}

impl LeaseExpiry {
    pub(crate) fn new(node: Core, state: Arc<LeaseState>) -> LeaseExpiry {
        LeaseExpiry {
            node,
            state,
            primary_term: None,
            promotion: None,
            last_batch: Duration::ZERO,
            pending: None,
            closed_since: None,
        }
    }

    /// Promotes or demotes the lessor after a change of role, and collects expired leases.
    #[seeded_bug(
        SeededBug::RevokeByFollower,
        leading_term != self.primary_term => _ && leading_term.is_some()
    )]
    fn expire(&mut self, now: Duration) -> Duration {
        let leading_term = self.node.leadership.leading_term();
        let is_closed = self.state.is_closed_to_clients.load(Ordering::Relaxed)
            && self.node.state.cluster().voters().count() == 1;
        // After a start that took longer than the grace of a promotion, all leases begin again.
        if !is_closed
            && self
                .closed_since
                .take()
                .is_some_and(|since| now > since + self.node.options.election_timeout)
            && leading_term.is_some()
        {
            self.primary_term = None;
        }
        if leading_term != self.primary_term {
            self.node.state.lessor.lock().demote();
            self.primary_term = leading_term.filter(|term| self.promote(*term));
        }
        match self.primary_term {
            Some(_) if is_closed => {
                self.closed_since.get_or_insert(now);
                now + self.node.options.heartbeat
            }
            Some(term) => self.collect(now, term),
            None if leading_term.is_some() => now + self.node.options.heartbeat,
            None => NEVER,
        }
    }

    /// Promotes the lessor once the entries of earlier terms are applied, so that every lease that the previous leader
    /// may still renew gets the extra time. Returns whether it has.
    #[seeded_bug(SeededBug::PromotedWithoutGrace, node.options.election_timeout => Duration::ZERO)]
    fn promote(&mut self, term: u64) -> bool {
        let node = &self.node;
        let requested = self.promotion.take().filter(|(known, _)| *known == term);
        let (_, mut barrier) = requested.unwrap_or_else(|| (term, request_barrier(node)));
        match barrier.try_recv() {
            Ok(true) => {}
            Err(TryRecvError::Empty) => {
                self.promotion = Some((term, barrier));
                return false;
            }
            Ok(false) | Err(TryRecvError::Closed) => return false,
        }
        support::failpoint::point!("leaseBeforePromote");
        let grace = node.options.election_timeout;
        node.state.lessor.lock().promote_in(term, node.clock.now(), grace);
        self.state.request_checkpoint();
        true
    }

    /// Collects the leases to revoke, and requests the confirmation of leadership that this needs.
    fn collect(&mut self, now: Duration, term: u64) -> Duration {
        let node = &self.node;
        let elapsed = now.saturating_sub(self.last_batch);
        let batch = REVOKE_BATCH_MAX.min(REVOKES_PER_MS.saturating_mul(elapsed.as_millis() as usize));
        if elapsed < BATCH_INTERVAL_MIN || node.apply_lag() > batch as u64 {
            return now
                + BATCH_INTERVAL_MIN
                    .saturating_sub(elapsed)
                    .max(Duration::from_millis(1));
        }
        let (expired, next) = {
            let mut lessor = node.state.lessor.lock();
            let now = node.clock.now();
            (lessor.expired(now, batch), lessor.next_wakeup(now))
        };
        if expired.is_empty() {
            return next.unwrap_or(NEVER).max(now + BATCH_INTERVAL_MIN);
        }
        // A leader that was paused or partitioned may have been replaced long ago, and the new leader may have renewed
        // these leases (etcd #15247). Therefore a quorum must confirm leadership first. Leases that are not revoked now
        // are returned again later.
        let requested_at = node.clock.now();
        let confirmation = request_barrier(node);
        self.pending = Some(PendingRevocations {
            expired,
            term,
            requested_at,
            confirmation,
        });
        requested_at + node.options.election_timeout
    }

    /// Proposes the revocations if a quorum has confirmed that this member is still leader.
    #[seeded_bug(SeededBug::RevokeByFollower, !leads => false)]
    #[seeded_bug(
        SeededBug::RevokeByFollower,
        voter.submit_as_leader(..) => return voter.submit(requests).unwrap_or(())
    )]
    #[seeded_bug(
        SeededBug::RevokeForwarded,
        voter.submit_as_leader(..) => return voter.submit(requests).unwrap_or(())
    )]
    fn propose(&mut self, pending: PendingRevocations, confirmed: bool) {
        let node = &self.node;
        self.last_batch = node.clock.now();
        let leads = confirmed && node.leads();
        if leads {
            node.extend_leader_lease(pending.requested_at);
        }
        let leads = leads && node.leadership.leading_term() == Some(pending.term);
        if !leads {
            return;
        }
        let Ok(voter) = node.as_voter() else { return };
        let expired_count = pending.expired.len() as u64;
        let requests: Vec<Request> = pending
            .expired
            .into_iter()
            .map(|lease| Request::LeaseRevoke(pb::LeaseRevokeRequest { id: lease.0 }))
            .collect();
        // If this thread is paused here, the next leader may renew the leases: the commands must not be forwarded to
        // it.
        support::failpoint::point!("leaseBeforeRevoke");
        if let Err(error) = voter.submit_as_leader(pending.term, requests) {
            tracing::warn!(%error, leases = expired_count, "failed to revoke expired leases; will retry");
        }
    }
}

/// Requests a read barrier. The receiver gets whether it has succeeded.
fn request_barrier(node: &Core) -> oneshot::Receiver<bool> {
    let (sender, receiver) = oneshot::channel();
    let wakeup = node.wakeups.leases.clone();
    node.engine.read_index(Box::new(move |result| {
        let _ = sender.send(result.is_ok());
        // After a failure, the job's timer keeps it from asking in a loop.
        if result.is_ok() {
            wakeup.wake();
        }
    }));
    receiver
}
