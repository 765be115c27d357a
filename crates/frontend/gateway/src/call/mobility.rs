//! Decides whether the client of a connection may be sent to another member. The module `quorum_loss` decides when.
//!
//! Many libraries report a refused request to their application, and never resume a watch. So a client must be known to
//! cope, and there must be hope that it finds a better member.

use crate::shared::quorum_loss::{Cause, QuorumLoss};
use crate::shared::refused_calls::CallSignature;
use node::Patience;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Time after its start in which a connection delivers the calls that have waited for it. Includes a client's round trip.
const BACKLOG_TIME: Duration = Duration::from_millis(500);

/// Time after the first of these calls in which the others arrive.
const BURST_TIME: Duration = Duration::from_millis(100);

/// Time after which a Go client that has returned gets another chance. All its members may have been cut off at first.
const STAY_TIME: Duration = Duration::from_secs(30);

/// The library of a client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Library {
    /// etcd's own client.
    Go,
    /// jetcd. It reports each end of a watch to its application, so a client that has returned stays for good.
    Java,
    /// The crate `client`, which repeats refused requests and then reports that the member has no leader.
    Quorate {
        has_other_endpoints: bool,
    },
    Unknown,
}

impl Library {
    /// `has_version` tells whether the call has the header `client-api-version`.
    pub fn of(user_agent: Option<&[u8]>, has_version: bool) -> Library {
        let products = user_agent.unwrap_or_default().split(|byte| *byte == b' ');
        let mut known = products.filter_map(|product| match product {
            b"quorate-client/single" => Some(Library::Quorate {
                has_other_endpoints: false,
            }),
            b"quorate-client/failover" => Some(Library::Quorate {
                has_other_endpoints: true,
            }),
            _ if product.starts_with(b"grpc-go/") && has_version => Some(Library::Go),
            _ if product.starts_with(b"grpc-java") => Some(Library::Java),
            _ => None,
        });
        known.next().unwrap_or(Library::Unknown)
    }
}

/// The knowledge about the client of one connection.
pub(crate) struct Mobility {
    opened: Instant,
    /// From the first gRPC call.
    library: OnceLock<Library>,
    /// Until then, calls wait for one that shows a return.
    burst_end: OnceLock<Instant>,
    /// When the client has repeated a refused call here.
    returned: OnceLock<Instant>,
}

impl Mobility {
    pub fn new() -> Mobility {
        Mobility {
            opened: Instant::now(),
            library: OnceLock::new(),
            burst_end: OnceLock::new(),
            returned: OnceLock::new(),
        }
    }

    pub fn identify(&self, library: impl FnOnce() -> Library) {
        self.library.get_or_init(library);
    }

    /// Returns whether refused calls must be remembered, because the client does not tell whether it has other endpoints.
    pub fn may_return(&self) -> bool {
        matches!(self.library.get(), Some(Library::Go | Library::Java))
    }

    /// Returns the patience of a call that begins now.
    pub fn patience(&self, cause: Option<Cause>) -> Patience {
        let (can_help, returned) = (cause != Some(Cause::Outage), self.returned.get());
        let leaves = match self.library.get() {
            Some(Library::Go) => can_help && returned.is_none_or(|time| time.elapsed() >= STAY_TIME),
            Some(Library::Java) => can_help && returned.is_none(),
            Some(Library::Quorate { has_other_endpoints }) => {
                *has_other_endpoints || cause != Some(Cause::Lag)
            }
            Some(Library::Unknown) | None => false,
        };
        if leaves { Patience::Leaves } else { Patience::Waits }
    }

    /// Finds out whether the client has returned with a refused call. That need not be the first call of its connection.
    pub async fn notice_return(&self, loss: &QuorumLoss, call: CallSignature) {
        let now = Instant::now();
        if self.returned.get().is_some() || now - self.opened > BACKLOG_TIME {
            return;
        }
        let has_returned = loss.refused.lock().has_returned(&call, self.opened, now);
        match has_returned {
            Some(true) => {
                self.returned.get_or_init(|| now);
            }
            Some(false) => tokio::time::sleep_until(*self.burst_end.get_or_init(|| now + BURST_TIME)).await,
            None => {}
        }
    }

    /// Waits until a stream should move to another member, for a cause that `matters` to it.
    pub async fn departure(
        &self,
        mut causes: watch::Receiver<Option<Cause>>,
        matters: impl Fn(Cause) -> bool,
    ) -> Cause {
        if let Some(returned) = self.returned.get() {
            // Boxed, because the state of all streams would grow.
            Box::pin(tokio::time::sleep_until(*returned + STAY_TIME)).await;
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
            ("tonic/0.14.2", false, [false; 3]),
            ("grpc-python-asyncio/1.60.0 grpc-c/37.0.0", false, [false; 3]),
        ] {
            let client = Mobility::new();
            client.identify(|| Library::of(Some(user_agent.as_bytes()), has_version));
            let leaves = [Cause::Lag, Cause::CutOff, Cause::Outage]
                .map(|cause| client.patience(Some(cause)) == Patience::Leaves);
            assert_eq!(leaves, expected, "{user_agent}");
        }
    }
}
