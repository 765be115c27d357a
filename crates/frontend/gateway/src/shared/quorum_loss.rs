//! Sends clients to other members while this one has no leader, or lags far behind it.
//!
//! A member that is cut off from the others still has connections to its clients. A request that needs a quorum would
//! wait there for its timeout, although another member could serve it at once. After [`Options::leader_loss_timeout`],
//! such requests therefore fail at once, and in a way that clients can act on:
//!
//! - **gRPC:** the stream is reset with `REFUSED_STREAM`, which guarantees that the request was not processed
//!   (RFC 9113, section 8.7). gRPC clients repeat such a request, even a write. The connection gets a GOAWAY, so that
//!   the repetition goes to another member.
//! - **JSON:** status 503 with gRPC code 14 (`Unavailable`).
//!
//! Requests that already wait for a leader fail in the same way, unless they are in the log or on their way to a leader. So does
//! any request with a token that this member has not learned: its client has logged in at another member.
//!
//! A member that [lags](node::Handle::lag_watch) does the same, without a further delay. It still renews leases, because that
//! needs neither its log nor its store, and the lease of a client without another member would end.
//!
//! Only connections that send such requests are affected. Status, health, and serializable reads work as before.
//!
//! A client that was sent away connects again at once, to the same member first if it prefers that. This connection is
//! closed before it can be used, like one to a closed port, so that the client tries the next member. A client that has
//! no other member can connect after that. Clients in Rust send a request before they know that the connection works, and
//! would lose it, so they are served, and refused again. A client is recognized by its address and its HTTP/2 settings, so
//! that one in Rust does not lock out `etcdctl` on the same machine.
//!
//! [`Options::leader_loss_timeout`]: crate::Options::leader_loss_timeout

use super::Shared;
use crate::status::status;
use crate::transport::refusal::refusal;
use api::methods::{Method, Quorum};
use model::Rejection;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

/// Interval at which requests are withdrawn that wait for a leader.
const WITHDRAWAL_INTERVAL: Duration = Duration::from_millis(250);

/// Whether this member has lost the quorum for too long, or lags.
pub(crate) struct QuorumLoss {
    /// The same as the last value of `changes`. Read by every request.
    is_lost: AtomicBool,
    changes: watch::Sender<bool>,
    /// Whether the cause is the lack of a leader.
    is_cut_off: watch::Sender<bool>,
}

impl QuorumLoss {
    pub fn new() -> QuorumLoss {
        QuorumLoss {
            is_lost: AtomicBool::new(false),
            changes: watch::Sender::new(false),
            is_cut_off: watch::Sender::new(false),
        }
    }

    /// Returns whether requests that need a quorum are refused.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Refuses a request that needs a quorum, if there is none. Call before any part of the request has been proposed.
    pub fn check(&self) -> Result<(), Status> {
        match self.is_lost() {
            false => Ok(()),
            true => Err(refusal()),
        }
    }

    /// Returns whether all requests of a method are refused.
    pub fn refuses(&self, method: Method) -> bool {
        self.is_lost()
            && needs_quorum(method)
            && (!is_served_while_lagging(method) || *self.is_cut_off.borrow())
    }

    /// Subscribes to changes of [`refuses`](Self::refuses), for a method that needs a quorum.
    pub fn subscribe(&self, method: Method) -> watch::Receiver<bool> {
        match is_served_while_lagging(method) {
            true => self.is_cut_off.subscribe(),
            false => self.changes.subscribe(),
        }
    }

    /// Waits until this member is cut off, or until it lags if that can stop a request with this need.
    pub async fn wait_until_lost(&self, quorum: Quorum) {
        let changes = match quorum {
            Quorum::Always | Quorum::Request => &self.changes,
            _ => &self.is_cut_off,
        };
        // Fails only without the sender, which is borrowed.
        let _ = changes.subscribe().wait_for(|is_lost| *is_lost).await;
    }

    /// Returns whether [`is_lost`](Self::is_lost) has changed.
    fn set(&self, is_cut_off: bool, is_lagging: bool) -> bool {
        let is_lost = is_cut_off || is_lagging;
        self.is_cut_off
            .send_if_modified(|known| std::mem::replace(known, is_cut_off) != is_cut_off);
        self.is_lost.store(is_lost, Ordering::Relaxed);
        self.changes
            .send_if_modified(|known| std::mem::replace(known, is_lost) != is_lost)
    }
}

/// Returns whether no request of a method can be served without a quorum. If this depends on the request, the handler calls
/// [`QuorumLoss::check`].
pub(crate) fn needs_quorum(method: Method) -> bool {
    matches!(method.rules().quorum, Quorum::Always | Quorum::Leader)
}

/// Returns whether a member that lags serves a method although it needs a quorum.
pub(crate) fn is_served_while_lagging(method: Method) -> bool {
    method.rules().quorum == Quorum::Leader
}

/// Returns the status of a failed request that makes at most one proposal. The node fails it with `no leader` only if that
/// was never in a log. Must not be used for requests of several steps, such as locks.
pub(crate) fn single_proposal_status(error: node::Error) -> Status {
    match error {
        node::Error::Rejected(Rejection::NoLeader) => refusal(),
        error => status(error),
    }
}

/// Returns the status with which long-lived streams end. etcd's clients give up a watch that ends with `no leader`, and
/// resume it on another member after any other error of this code.
pub(crate) fn stream_status() -> Status {
    Status::unavailable("etcdserver: member has lost its leader")
}

/// Refuses requests while this member lags, or has had no leader for `timeout`. Returns when the node is dropped.
pub(crate) async fn monitor(shared: Arc<Shared>, timeout: Duration) {
    let started = Instant::now();
    let mut leader = shared.node.leader_watch();
    let mut lag = shared.node.lag_watch();
    let mut detector = Detector::new(timeout);
    loop {
        let has_leader = leader.borrow_and_update().is_some();
        let is_lagging = *lag.borrow_and_update();
        let decision = detector.update(has_leader, started.elapsed());
        if shared.quorum_loss.set(decision == Decision::Refuse, is_lagging) {
            match decision {
                _ if is_lagging => {
                    tracing::warn!(
                        "member lags; refusing requests that need a quorum, so that clients use other members"
                    );
                }
                Decision::Refuse => tracing::warn!(
                    timeout = ?timeout,
                    "no leader for too long; refusing requests that need a quorum, so that clients use other members"
                ),
                _ => tracing::info!("leader found; serving all requests again"),
            }
        }
        let wake_at = match decision {
            Decision::Serve if !is_lagging => None,
            Decision::ServeUntil(deadline) if !is_lagging => Some(started + deadline),
            _ => {
                // Again and again, because requests that were admitted earlier can still be on their way.
                shared.node.withdraw_waiting();
                Some(Instant::now() + WITHDRAWAL_INTERVAL)
            }
        };
        let changed = async {
            tokio::select! {
                changed = leader.changed() => changed,
                changed = lag.changed() => changed,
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
    use api::methods::Service;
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
        assert!(!is_refusal(&stream_status()));
    }

    /// Catches: operators cannot examine a member that is cut off.
    /// Catches: the slow writes of one client end the lease of another one at the same member.
    #[test]
    fn only_a_member_without_a_leader_refuses_renewals() {
        let loss = QuorumLoss::new();
        for (is_cut_off, is_lagging) in [(false, true), (true, true), (true, false), (false, false)] {
            loss.set(is_cut_off, is_lagging);
            for (method, expected) in [
                (Method::LeaseKeepAlive, is_cut_off),
                (Method::Watch, is_cut_off || is_lagging),
            ] {
                assert_eq!(
                    (loss.refuses(method), *loss.subscribe(method).borrow()),
                    (expected, expected)
                );
            }
        }
    }

    /// Catches: a member that only lags refuses the status or a renewal to a client that has just logged in.
    #[test]
    fn a_lag_ends_the_wait_only_for_requests_that_it_can_stop() {
        let loss = QuorumLoss::new();
        for (is_cut_off, is_lagging, expected) in [
            (false, false, [false; 4]),
            (false, true, [false, false, true, true]),
            (true, false, [true; 4]),
        ] {
            loss.set(is_cut_off, is_lagging);
            let has_ended = [Quorum::None, Quorum::Leader, Quorum::Request, Quorum::Always]
                .map(|quorum| loss.wait_until_lost(quorum).now_or_never().is_some());
            assert_eq!(has_ended, expected);
        }
    }

    #[test]
    fn diagnosis_needs_no_quorum() {
        let served: Vec<&str> = Method::ALL
            .iter()
            .filter(|method| method.service() != Service::Console && !needs_quorum(**method))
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
            "Check",
            "List",
            "Watch",
            "ServerReflectionInfo",
            "ServerReflectionInfo",
        ];
        assert_eq!(served, expected);
    }
}
