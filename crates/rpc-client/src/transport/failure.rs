//! The meaning of a failed attempt: whether the request was executed, and whether another attempt may succeed.

use api::methods::Effect;
use api::outcome::Outcome;
use model::Rejection;
use std::error::Error;
use std::sync::Arc;
use tonic::{Code, Status};

/// Returns what a failed attempt tells about the outcome of a write.
pub(crate) fn outcome(status: &Status) -> Outcome {
    // The limit for responses has these codes too, and applies after the write.
    let may_be_own_limit = matches!(status.code(), Code::ResourceExhausted | Code::OutOfRange)
        && !status.message().starts_with(Rejection::PREFIX);
    if is_unprocessed(status) {
        Outcome::NotApplied
    } else if is_broken(status) || may_be_own_limit {
        Outcome::in_metadata(status).unwrap_or(Outcome::Unknown)
    } else {
        Outcome::of_error(Effect::Atomic, status)
    }
}

/// Marks the status of a connection whose server has rejected the TLS handshake.
#[derive(Debug, thiserror::Error)]
#[error("authentication handshake failed")]
struct Handshake;

pub(crate) fn handshake_failure(alert: rustls::AlertDescription) -> Status {
    let alert = rustls::Error::AlertReceived(alert);
    let message = format!("connection error: desc = \"transport: authentication handshake failed: {alert}\"");
    let mut status = Status::unavailable(message);
    status.set_source(Arc::new(Handshake));
    status
}

/// Returns whether the same endpoint would fail in the same way again, while another one may serve the request.
pub(crate) fn is_wrong_endpoint(status: &Status) -> bool {
    has_source(status, |error| error.is::<Handshake>())
        || status.message() == Rejection::NotSupportedForLearner.message()
}

/// Returns whether the request was certainly not processed, so that even a write can be repeated: the server has refused
/// it, or the connection failed before anything was sent.
pub(crate) fn is_unprocessed(status: &Status) -> bool {
    is_refused(status)
        || has_source(status, |error| {
            error.is::<tonic::ConnectError>() || error.is::<Handshake>()
        })
}

/// Returns whether a member has said that it has no leader.
pub fn is_leaderless(status: &Status) -> bool {
    is_refused(status) || status.message() == Rejection::NoLeader.message()
}

/// Returns whether the server has refused the request without processing it. Members do that while they have no leader.
pub(crate) fn is_refused(status: &Status) -> bool {
    has_source(status, |error| {
        let reason = error.downcast_ref().and_then(h2::Error::reason);
        reason == Some(h2::Reason::REFUSED_STREAM)
    })
}

/// Returns whether the status reports a failed connection, and does not come from a server or a deadline.
pub(crate) fn is_broken(status: &Status) -> bool {
    status.source().is_some() && !has_source(status, |error| error.is::<tonic::TimeoutExpired>())
}

/// Returns whether a stream that ended with this code can be opened again. A server that dies while it sends causes
/// Unknown and Internal, and one that shuts down Cancelled.
pub fn is_resumable(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled
    )
}

fn has_source(status: &Status, is_sought: impl Fn(&(dyn Error + 'static)) -> bool) -> bool {
    std::iter::successors(status.source(), |error| (*error).source()).any(is_sought)
}
