//! Sends clients to other members while this one has no leader, or lags far behind it.
//!
//! A member that is cut off from the others still has connections to its clients. A request that needs a quorum would
//! wait there for its timeout, although another member could serve it at once. After [`Options::leader_loss_timeout`],
//! the member therefore refuses such requests, but only those of clients that [can move](crate::call::failover). All others
//! wait, as with etcd.
//!
//! A refusal resets the stream with `REFUSED_STREAM`, which guarantees that the request was not processed (RFC 9113, section
//! 8.7). gRPC clients repeat such a request, even a write. The connection gets a GOAWAY, so that the repetition goes to
//! another member.
//!
//! Requests that already wait for a leader are refused too, unless they are in the log or on their way to a leader. So is
//! any request with a token that this member has not learned: its client has logged in at another member.
//!
//! A member that [lags](node::Handle::lag_watch) does the same, without a further delay. It still renews leases, because that
//! needs neither its log nor its store.
//!
//! A member that [cannot call its leader](node::Handle::unreachable_leader_watch) refuses renewals too, also without a delay.
//!
//! Only connections that send such requests are affected. Status, health, and serializable reads work as before.
//!
//! A client that was sent away connects again at once, to the same member first if it prefers that. This connection is
//! closed before it can be used, like one to a closed port, so that the client tries the next member. A client that has
//! no other member can connect after that. Clients in Rust send a request before they know that the connection works, and
//! would lose it, so their connection stays. A client is recognized by its address and its HTTP/2 settings, so that one in
//! Rust does not lock out `etcdctl` on the same machine.
//!
//! [`Options::leader_loss_timeout`]: crate::Options::leader_loss_timeout

use super::Shared;
use super::refused_calls::RefusedCalls;
use crate::status::status;
use crate::transport::refusal::refusal;
use api::methods::{Quorum, Rpc};
use model::Rejection;
use node::Patience;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

/// Interval at which requests are withdrawn that wait for a leader.
const WITHDRAWAL_INTERVAL: Duration = Duration::from_millis(250);

/// The reason why this member cannot serve requests that need a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    /// It is far behind its leader.
    Lag,
    /// It follows a leader that it cannot call.
    UnreachableLeader,
    /// It has no leader, but the others may have one.
    CutOff,
    /// So many members are down that none can have a leader.
    Outage,
}

impl Cause {
    /// Returns whether a request with this need cannot be served.
    pub(crate) fn stops(self, quorum: Quorum) -> bool {
        self != Cause::Lag || matches!(quorum, Quorum::Always | Quorum::Request)
    }

    /// Returns whether the member knows a leader.
    pub(crate) fn has_leader(self) -> bool {
        matches!(self, Cause::Lag | Cause::UnreachableLeader)
    }

    /// Returns a status after which etcd's clients resume a watch. They give up after the errors that they know by their
    /// text, such as `no leader`.
    pub(crate) fn status(self) -> Status {
        Status::unavailable(match self {
            Cause::Lag => "etcdserver: member lags behind the others",
            Cause::UnreachableLeader => "etcdserver: member cannot connect to the leader",
            Cause::CutOff | Cause::Outage => "etcdserver: member has lost its leader",
        })
    }
}

/// Whether this member has lost the quorum for too long, or lags.
pub(crate) struct QuorumLoss {
    /// Whether there is a cause. Read by every request.
    is_lost: AtomicBool,
    cause: watch::Sender<Option<Cause>>,
    pub(crate) refused: Mutex<RefusedCalls>,
}

impl QuorumLoss {
    pub(crate) fn new() -> QuorumLoss {
        QuorumLoss {
            is_lost: AtomicBool::new(false),
            cause: watch::Sender::new(None),
            refused: Mutex::default(),
        }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    pub(crate) fn cause(&self) -> Option<Cause> {
        self.is_lost().then(|| *self.cause.borrow()).flatten()
    }

    /// Refuses the current call, which needs a quorum, if there is none. Call before any part of it has been proposed.
    pub(crate) fn check(&self) -> Result<(), Status> {
        match self.is_lost() && may_leave() {
            false => Ok(()),
            true => Err(refusal()),
        }
    }

    /// Returns whether the current call is refused, whatever its request.
    pub(crate) fn refuses(&self, method: Rpc) -> bool {
        self.cause()
            .is_some_and(|cause| cause.stops(method.rules().quorum))
            && needs_quorum(method)
            && may_leave()
    }

    /// Returns the status of a failed read. One that has waited for a leader in vain says so.
    pub(crate) fn read_status(&self, error: node::Error) -> Status {
        match (error, self.cause()) {
            (node::Error::Rejected(Rejection::Timeout), Some(Cause::CutOff | Cause::Outage)) => {
                status(Rejection::NoLeader.into())
            }
            (error, _) => single_proposal_status(error),
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Cause>> {
        self.cause.subscribe()
    }

    /// Waits until the current call must be refused instead of waiting for this member's state.
    pub(crate) async fn wait_until_lost(&self, quorum: Quorum) {
        let is_refused =
            |cause: &Option<Cause>| may_leave() && cause.is_some_and(|cause| cause.stops(quorum));
        // Fails only without the sender, which is borrowed.
        let _ = self.subscribe().wait_for(is_refused).await;
    }

    /// Returns whether the cause has changed.
    fn set(&self, cause: Option<Cause>) -> bool {
        self.is_lost.store(cause.is_some(), Ordering::Relaxed);
        self.cause
            .send_if_modified(|known| std::mem::replace(known, cause) != cause)
    }
}

impl Shared {
    /// Returns whether a call that begins now may be refused, at once or while it waits for a leader.
    pub(crate) fn may_refuse(&self) -> bool {
        self.quorum_loss.is_lost() || self.node.leader().is_none() || !self.opening.is_open()
    }
}

/// Returns whether the client of the current call may be sent away.
fn may_leave() -> bool {
    Patience::current() == Some(Patience::Leaves)
}

/// Returns whether no request of a method can be served without a quorum. If this depends on the request, the handler calls
/// [`QuorumLoss::check`].
pub(crate) fn needs_quorum(method: Rpc) -> bool {
    matches!(method.rules().quorum, Quorum::Always | Quorum::Leader)
}

/// Returns the status of a failed request that makes at most one proposal. The node fails it with `no leader` only if that
/// was never in a log. Must not be used for requests of several steps, such as locks.
pub(crate) fn single_proposal_status(error: node::Error) -> Status {
    match error {
        node::Error::Rejected(Rejection::NoLeader) => refusal(),
        error => status(error),
    }
}

/// Returns the status of a failed login. etcd's Go client logs in before it resumes a watch that this member has ended, and
/// gives the watch up if that fails with an error of etcd. Other clients get etcd's errors.
pub(crate) fn login_status(shared: &Shared, error: node::Error, is_go_client: bool) -> Status {
    let is_transient = matches!(
        error,
        node::Error::DeadlineExceeded
            | node::Error::Rejected(
                Rejection::Timeout | Rejection::TimeoutLeaderFailure | Rejection::TimeoutConnectionLost
            )
    );
    if !(is_transient && is_go_client && shared.options.leader_loss_timeout.is_some()) {
        return single_proposal_status(error);
    }
    let timed_out = || Status::unavailable("etcdserver: request timed out during the login");
    shared.quorum_loss.cause().map_or_else(timed_out, Cause::status)
}

/// Refuses requests while this member lags, cannot call its leader, or has had no leader for `timeout`. Returns when the node is dropped.
pub(crate) async fn monitor(shared: Arc<Shared>, timeout: Duration) {
    let started = Instant::now();
    let mut leader = shared.node.leader_watch();
    let mut lag = shared.node.lag_watch();
    let mut unreachable = shared.node.unreachable_leader_watch();
    let mut detector = Detector::new(timeout);
    loop {
        let has_leader = leader.borrow_and_update().is_some();
        let is_lagging = *lag.borrow_and_update();
        let is_unreachable = *unreachable.borrow_and_update();
        let decision = detector.update(has_leader, started.elapsed());
        let cause = match decision {
            Decision::Refuse
                if !shared.options.leader_loss_all_clients
                    && shared.node.raft().health().others_lack_quorum =>
            {
                Some(Cause::Outage)
            }
            Decision::Refuse => Some(Cause::CutOff),
            _ if is_unreachable => Some(Cause::UnreachableLeader),
            _ => is_lagging.then_some(Cause::Lag),
        };
        if shared.quorum_loss.set(cause) {
            match cause {
                Some(Cause::Lag) => {
                    tracing::warn!("member lags; refusing requests of clients that can use other members")
                }
                Some(Cause::UnreachableLeader) => tracing::warn!(
                    "cannot connect to the leader; refusing requests of clients that can use other members"
                ),
                Some(Cause::CutOff) => tracing::warn!(
                    timeout = ?timeout,
                    "no leader for too long; refusing requests of clients that can use other members"
                ),
                Some(Cause::Outage) => tracing::warn!(
                    timeout = ?timeout,
                    "no leader for too long; too many members are down, so clients wait here"
                ),
                None => tracing::info!("leader found; serving all requests again"),
            }
        }
        let wake_at = match decision {
            Decision::Serve if cause.is_none() => None,
            Decision::ServeUntil(deadline) if cause.is_none() => Some(started + deadline),
            _ => {
                // Again and again, because requests that were admitted earlier can still be on their way.
                if cause != Some(Cause::Outage) {
                    shared.node.withdraw_waiting();
                }
                Some(Instant::now() + WITHDRAWAL_INTERVAL)
            }
        };
        let changed = async {
            tokio::select! {
                changed = leader.changed() => changed,
                changed = lag.changed() => changed,
                changed = unreachable.changed() => changed,
            }
        };
        let changed = match wake_at {
            None => changed.await,
            Some(at) => tokio::time::timeout_at(at, changed).await.unwrap_or(Ok(())),
        };
        // The node has been dropped.
        if changed.is_err() {
            return;
        }
    }
}

/// Treatment of requests that need a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Decision {
    Serve,
    /// Serve them up to this time, unless the leader changes earlier.
    ServeUntil(Duration),
    Refuse,
}

/// Decides when requests are refused. Has no clock.
struct Detector {
    timeout: Duration,
    leaderless_since: Option<Duration>,
}

impl Detector {
    fn new(timeout: Duration) -> Detector {
        Detector {
            timeout,
            leaderless_since: None,
        }
    }

    /// Returns the decision at `now`, which must not decrease from call to call.
    fn update(&mut self, has_leader: bool, now: Duration) -> Decision {
        if has_leader {
            self.leaderless_since = None;
            return Decision::Serve;
        }
        let since = *self.leaderless_since.get_or_insert(now);
        let deadline = since.saturating_add(self.timeout);
        match now < deadline {
            true => Decision::ServeUntil(deadline),
            false => Decision::Refuse,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::rejected;
    use crate::transport::refusal::is_refusal;
    use futures::FutureExt;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Catches: an ordinary election makes clients reconnect, or short elections add up to a long loss.
    #[test]
    fn requests_are_refused_only_after_the_whole_timeout() {
        let mut detector = Detector::new(secs(3));
        assert_eq!(detector.update(true, secs(1)), Decision::Serve);
        assert_eq!(detector.update(false, secs(2)), Decision::ServeUntil(secs(5)));
        assert_eq!(detector.update(true, secs(4)), Decision::Serve);
        assert_eq!(detector.update(false, secs(5)), Decision::ServeUntil(secs(8)));
        assert_eq!(detector.update(false, secs(7)), Decision::ServeUntil(secs(8)));
        assert_eq!(detector.update(false, secs(8)), Decision::Refuse);
        assert_eq!(detector.update(false, secs(900)), Decision::Refuse);
        assert_eq!(detector.update(true, secs(901)), Decision::Serve);
    }

    /// Catches: a write that was proposed fails with `no leader`, is refused, and is executed twice.
    #[test]
    fn only_refusals_count_as_not_processed() {
        assert!(is_refusal(&refusal()));
        assert!(!is_refusal(&rejected(Rejection::NoLeader)));
        assert!(!is_refusal(&Cause::CutOff.status()));
    }

    #[test]
    fn a_read_that_times_out_names_a_missing_leader() {
        let loss = QuorumLoss::new();
        for (cause, expected) in [
            (Cause::Lag, Rejection::Timeout),
            (Cause::CutOff, Rejection::NoLeader),
        ] {
            loss.set(Some(cause));
            let status = loss.read_status(Rejection::Timeout.into());
            assert!(status.message() == expected.message() && !is_refusal(&status));
        }
    }

    /// Catches: the slow writes of one client end the lease of another one at the same member.
    #[test]
    fn only_a_member_that_cannot_call_a_leader_refuses_renewals() {
        let loss = QuorumLoss::new();
        for (cause, patience, expected) in [
            (None, Patience::Leaves, [false, false]),
            (Some(Cause::Lag), Patience::Leaves, [false, true]),
            (Some(Cause::UnreachableLeader), Patience::Leaves, [true, true]),
            (Some(Cause::CutOff), Patience::Leaves, [true, true]),
            (Some(Cause::CutOff), Patience::Waits, [false, false]),
        ] {
            loss.set(cause);
            let refused = async { [Rpc::LeaseKeepAlive, Rpc::Watch].map(|method| loss.refuses(method)) };
            assert_eq!(patience.scope(refused).now_or_never(), Some(expected));
            let refuses_read = patience.scope(async { loss.check().is_err() });
            assert_eq!(refuses_read.now_or_never(), Some(expected[1]));
        }
    }

    /// Catches: a member that only lags refuses the status or a renewal to a client that has just logged in.
    #[test]
    fn a_lag_ends_the_wait_only_for_requests_that_it_can_stop() {
        let loss = QuorumLoss::new();
        for (cause, expected) in [
            (None, [false; 4]),
            (Some(Cause::Lag), [false, false, true, true]),
            (Some(Cause::CutOff), [true; 4]),
        ] {
            loss.set(cause);
            let has_ended = [Quorum::None, Quorum::Leader, Quorum::Request, Quorum::Always].map(|quorum| {
                Patience::Leaves
                    .scope(loss.wait_until_lost(quorum))
                    .now_or_never()
                    .is_some()
            });
            assert_eq!(has_ended, expected);
        }
    }

    /// Catches: operators cannot examine a member that is cut off.
    #[test]
    fn diagnosis_needs_no_quorum() {
        let served: Vec<&str> = Rpc::ALL
            .iter()
            .filter(|method| !method.service().belongs_to_console() && !needs_quorum(**method))
            .map(|method| method.name())
            .collect();
        let expected = [
            "Range",
            "Txn",
            "RangeStream",
            "LeaseLeases",
            "MemberList",
            "Status",
            "Defragment",
            "Hash",
            "HashKV",
            "Snapshot",
            "MoveLeader",
            "State",
            "Switch",
            "Promote",
            "Check",
            "List",
            "Watch",
            "ServerReflectionInfo",
            "ServerReflectionInfo",
        ];
        assert_eq!(served, expected);
    }
}
