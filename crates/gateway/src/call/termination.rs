//! Decides when the server ends a stream.

use super::connection::Connection;
use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::shared::library::Library;
use crate::shared::quorum_loss::{self, Cause};
use crate::transport::client::Phase;
use crate::transport::refusal;
use api::methods::{Permission, Rpc};
use model::Rejection;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Resolves to the status with which the server ends the stream.
pub(crate) type Termination = Pin<Box<dyn Future<Output = Status> + Send>>;

/// The more clients move at once, the longer they take to log in elsewhere. So a draining server keeps its streams for a
/// while. A keep-alive stream ends itself after its next renewal, when its client has a whole TTL to move and no watches
/// compete with it. A server with few clients stops at once.
const GRACE_PER_CONNECTION: Duration = Duration::from_millis(2);

/// Ends a stream at its deadline, when the leader is lost, when its password changes, and when the server drains.
/// Clients of long-lived streams reconnect to another member, so draining ends those early. Other streams can finish
/// until the drain timeout expires.
pub(crate) fn stream_termination(
    connection: &Connection,
    method: Rpc,
    needs_leader: bool,
    timeout: Option<Duration>,
    credentials: Option<Credentials>,
) -> Termination {
    let shared = &connection.rpc_thread.shared;
    let mut phase = shared.phase.clone();
    let is_moved = method.kind().is_long_lived() && quorum_loss::needs_quorum(method);
    let (failover, mut causes) = (Arc::clone(&connection.failover), shared.quorum_loss.subscribe());
    let shared = Arc::clone(shared);
    Box::pin(async move {
        let shared = &*shared;
        let last_phase = if method.kind().is_long_lived() {
            Phase::Draining
        } else {
            Phase::Closed
        };
        let drained = async move {
            // An error means that the sender was dropped, and the server with it.
            let _ = phase
                .wait_for(|phase| *phase == last_phase || *phase == Phase::Closed)
                .await;
            if is_moved {
                let wait = GRACE_PER_CONNECTION * shared.memory.connections() as u32;
                Box::pin(tokio::time::sleep(wait.min(shared.options.drain_timeout / 4 * 3))).await;
            }
            crate::status::rejected(Rejection::Stopped)
        };
        // Without this, a client that does not ask for a leader would get no events, and its leases would expire.
        let moved = async move {
            // Node then picks a member at random. Its watches stay, because they back off for up to 30 seconds.
            if method == Rpc::LeaseKeepAlive
                && failover.library() == Library::Node
                && causes
                    .wait_for(|cause| matches!(cause, Some(Cause::CutOff | Cause::UnreachableLeader)))
                    .await
                    .is_ok()
            {
                // `Unavailable` would open its circuit breaker, even for a load balancer in front of healthy members.
                return refusal::with_reconnection(Status::failed_precondition(
                    Cause::CutOff.status().message(),
                ));
            }
            // Without a leader, the streams that need one end with etcd's error.
            let matters = |cause: Cause| {
                is_moved && cause.stops(method.rules().quorum) && (cause.has_leader() || !needs_leader)
            };
            failover.departure(causes, matters).await.status()
        };
        let late = async move {
            match timeout {
                Some(timeout) => tokio::time::sleep(timeout).await,
                None => std::future::pending().await,
            }
            crate::status::status(node::Error::DeadlineExceeded)
        };
        let revoked = async move {
            let needs_user = method.rules().permission != Permission::Anyone;
            match credentials.filter(|credentials| needs_user && matches!(credentials, Credentials::Token(_)))
            {
                // Boxed, because the state of all other streams would grow.
                Some(token) => Box::pin(revocation(shared, token)).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            status = revoked => status,
            status = drained => status,
            () = shared.leader_lost(), if needs_leader => crate::status::rejected(Rejection::NoLeader),
            status = moved => status,
            status = late => status,
        }
    })
}

/// Resolves when the password behind a token changes.
async fn revocation(shared: &Shared, token: Credentials) -> Status {
    match shared.identify(&token).await {
        Ok(caller) => shared.password_changed(&token, &caller).await,
        // The handler rejects an invalid token, in the way that the client's library needs.
        Err(_) => std::future::pending().await,
    }
}

/// Returns the status that ends a watch stream for `cause`.
///
/// These libraries give up their watches after any error but `Unavailable`. After that one, they log in again and resume
/// them, or report that their password is wrong. The gRPC proxy passes it on.
pub(super) fn end_of_watches(library: Library, cause: Status) -> Status {
    let resumes = matches!(library, Library::Go | Library::Java | Library::Quorate { .. });
    if resumes && cause.message() == Rejection::InvalidAuthToken.message() {
        return Status::unavailable("the auth token of this stream was revoked");
    }
    cause
}
