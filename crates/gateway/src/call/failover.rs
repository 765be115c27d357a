//! Decides whether the client of a connection may be sent to another member. The module `quorum_loss` decides when.
//!
//! Many libraries report a refused request to their application, and never resume a watch. So a client must be known to
//! cope, and there must be hope that it finds a better member.

use crate::shared::library::Library;
use crate::shared::quorum_loss::{Cause, QuorumLoss};
use crate::shared::refused_calls::CallSignature;
use api::methods::Rpc;
use node::Patience;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Time after its start in which a connection delivers the calls that have waited for it. Includes a client's round trip.
const BACKLOG_TIME: Duration = Duration::from_millis(500);

/// Time after the first of these calls in which the others arrive.
const BURST_TIME: Duration = Duration::from_millis(100);

/// Returns the time after which a client that has returned gets another chance. All its members may have been cut off at
/// first. A chance costs a client with one address a second, which matters only while this member still serves.
fn stay_time(cause: Option<Cause>) -> Duration {
    Duration::from_secs(if cause == Some(Cause::Lag) { 30 } else { 5 })
}

/// The knowledge about the client of one connection.
pub(crate) struct Failover {
    opened: Instant,
    /// From the first gRPC call.
    library: OnceLock<Library>,
    /// Until then, calls wait for one that shows a return.
    burst_end: OnceLock<Instant>,
    /// When the client has repeated a refused call here.
    returned: OnceLock<Instant>,
}

impl Failover {
    pub(crate) fn new() -> Failover {
        Failover {
            opened: Instant::now(),
            library: OnceLock::new(),
            burst_end: OnceLock::new(),
            returned: OnceLock::new(),
        }
    }

    pub(crate) fn identify(&self, library: impl FnOnce() -> Library) {
        self.library.get_or_init(library);
    }

    pub(crate) fn library(&self) -> Library {
        self.library.get().copied().unwrap_or(Library::Unknown)
    }

    /// Returns whether refused calls must be remembered, because the client does not tell whether it has other endpoints.
    pub(crate) fn may_return(&self) -> bool {
        matches!(self.library.get(), Some(Library::Go | Library::Java))
    }

    /// Returns the patience of a call that begins now.
    pub(crate) fn patience(&self, cause: Option<Cause>) -> Patience {
        let (can_help, returned) = (cause != Some(Cause::Outage), self.returned.get());
        let leaves = match self.library.get() {
            Some(Library::Go | Library::Java) => {
                can_help && returned.is_none_or(|time| time.elapsed() >= stay_time(cause))
            }
            Some(Library::Quorate { has_other_endpoints }) => {
                *has_other_endpoints || !cause.is_some_and(Cause::has_leader)
            }
            Some(Library::Any) => true,
            Some(Library::Node | Library::Python | Library::Unknown) | None => false,
        };
        if leaves { Patience::Leaves } else { Patience::Waits }
    }

    /// Finds out whether the client has returned with a refused call. That need not be the first call of its connection.
    /// Returns whether this call must wait, whatever becomes of the others.
    pub(crate) async fn notice_return(&self, loss: &QuorumLoss, call: CallSignature) -> bool {
        let now = Instant::now();
        if self.returned.get().is_some() || now - self.opened > BACKLOG_TIME {
            return false;
        }
        let has_returned = loss.refused.lock().has_returned(&call, self.opened, now);
        // Without a deadline, a new request with the same contents looks like a repetition. Both libraries repeat reads
        // as often as needed, and a write that has waited for this connection comes at once.
        let is_certain = call.deadline.is_some() || call.method.kind().is_long_lived();
        match has_returned {
            Some(true) if is_certain => {
                self.returned.get_or_init(|| now);
            }
            Some(true) if call.method != Rpc::Range && now - self.opened <= BURST_TIME => return true,
            Some(_) => tokio::time::sleep_until(*self.burst_end.get_or_init(|| now + BURST_TIME)).await,
            None => {}
        }
        false
    }

    /// Waits until a stream should move to another member, for a cause that `matters` to it.
    pub(crate) async fn departure(
        &self,
        mut causes: watch::Receiver<Option<Cause>>,
        matters: impl Fn(Cause) -> bool,
    ) -> Cause {
        if let Some(returned) = self.returned.get() {
            if self.library.get() == Some(&Library::Java) {
                return std::future::pending().await;
            }
            let stay = stay_time(*causes.borrow());
            // Boxed, because the state of all streams would grow.
            Box::pin(tokio::time::sleep_until(*returned + stay)).await;
        }
        let leaves =
            |cause: &Option<Cause>| cause.is_some_and(&matters) && self.patience(*cause) == Patience::Leaves;
        let cause = causes.wait_for(leaves).await.ok().and_then(|cause| *cause);
        match cause {
            Some(cause) => cause,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_only_if_they_cope_and_it_can_help() {
        for (user_agent, has_version, expected) in [
            ("grpc-go/1.72.1", true, [true, true, false]),
            ("grpc-go/1.72.1", false, [false; 3]),
            ("app grpc-java-netty/1.51.0", false, [true, true, false]),
            ("quorate-client/failover tonic/0.14.2", false, [true; 3]),
            ("quorate-client/single tonic/0.14.2", false, [false, true, true]),
            // Through a gRPC proxy.
            ("grpc-python/1.60.0 quorate-client/failover", false, [true; 3]),
            ("grpc-go/1.72.1 quorate-client/single", true, [false, true, true]),
            ("tonic/0.14.2", false, [false; 3]),
            ("grpc-python-asyncio/1.60.0 grpc-c/37.0.0", false, [false; 3]),
        ] {
            let client = Failover::new();
            client.identify(|| Library::of_connection(Some(user_agent.as_bytes()), has_version));
            let leaves = [Cause::Lag, Cause::CutOff, Cause::Outage]
                .map(|cause| client.patience(Some(cause)) == Patience::Leaves);
            assert_eq!(leaves, expected, "{user_agent}");
            let leaves = client.patience(Some(Cause::UnreachableLeader)) == Patience::Leaves;
            assert_eq!(leaves, expected[0], "{user_agent}");
        }
    }

    /// Catches: a client with several addresses is kept at a member that is cut off.
    #[tokio::test(start_paused = true)]
    async fn only_a_certain_return_keeps_a_connection_and_not_for_long() {
        for (method, has_deadline, call_waits, patience) in [
            (Rpc::Range, false, false, Patience::Leaves),
            (Rpc::Put, false, true, Patience::Leaves),
            (Rpc::Put, true, false, Patience::Waits),
            (Rpc::Watch, false, false, Patience::Waits),
        ] {
            let call = CallSignature {
                address: None,
                method,
                deadline: has_deadline.then(Instant::now),
                digest: Some(1),
            };
            let (loss, client) = (QuorumLoss::new(), Failover::new());
            loss.refused.lock().add(call, Instant::now());
            client.identify(|| Library::Java);
            assert_eq!(client.notice_return(&loss, call).await, call_waits);
            assert_eq!(client.patience(Some(Cause::CutOff)), patience);
            tokio::time::advance(Duration::from_secs(5)).await;
            assert_eq!(client.patience(Some(Cause::CutOff)), Patience::Leaves);
        }
    }

    /// Catches: the stream of a client that has returned ends at once, or jetcd reports its end to the application.
    #[tokio::test(start_paused = true)]
    async fn a_stream_that_has_returned_stays_for_a_while_and_for_ever_in_java() {
        for (library, leaves) in [(Library::Go, true), (Library::Java, false)] {
            let (client, causes) = (Failover::new(), watch::Sender::new(Some(Cause::CutOff)));
            client.identify(|| library);
            client.returned.get_or_init(Instant::now);
            let departure = client.departure(causes.subscribe(), |_| true);
            let cause = tokio::time::timeout(Duration::from_secs(60), departure).await;
            assert_eq!(cause.is_ok(), leaves, "{library:?}");
        }
    }
}
