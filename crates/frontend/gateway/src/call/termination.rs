//! Decides when the server ends a stream.

use crate::shared::{Shared, quorum_loss};
use crate::transport::client::Phase;
use api::methods::Method;
use model::Rejection;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Resolves to the status with which the server ends the stream.
pub(crate) type Termination = Pin<Box<dyn Future<Output = Status> + Send>>;

/// Ends a stream at its deadline, when the leader is lost, and when the server drains.
/// Clients of long-lived streams reconnect to another member, so draining ends those at once. Other streams can finish
/// until the drain timeout expires.
pub(crate) fn stream_termination(
    shared: &Arc<Shared>,
    method: Method,
    needs_leader: bool,
    timeout: Option<Duration>,
) -> Termination {
    let mut phase = shared.phase.clone();
    let mut leaderless = shared.leaderless.clone();
    let is_moved = method.kind().is_long_lived() && quorum_loss::needs_quorum(method);
    let losses = match needs_leader {
        _ if !is_moved || shared.options.leader_loss_timeout.is_none() => None,
        // Without a leader, these streams end with etcd's error.
        true => (!quorum_loss::is_served_while_lagging(method)).then(|| shared.node.lag_watch()),
        false => Some(shared.quorum_loss.subscribe(method)),
    };
    Box::pin(async move {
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
            crate::status::rejected(Rejection::Stopped)
        };
        let lost = async move {
            match needs_leader && leaderless.wait_for(|leaderless| *leaderless).await.is_ok() {
                true => crate::status::rejected(Rejection::NoLeader),
                false => std::future::pending().await,
            }
        };
        // Without this, a client that does not ask for a leader would get no events, and its leases would expire.
        let moved = async move {
            if let Some(mut losses) = losses {
                let is_lost = losses.wait_for(|is_lost| *is_lost).await.is_ok();
                if is_lost {
                    return quorum_loss::stream_status();
                }
            }
            std::future::pending().await
        };
        let late = async move {
            match timeout {
                Some(timeout) => tokio::time::sleep(timeout).await,
                None => std::future::pending().await,
            }
            crate::status::status(node::Error::DeadlineExceeded)
        };
        tokio::select! {
            status = drained => status,
            status = lost => status,
            status = moved => status,
            status = late => status,
        }
    })
}
