//! The texts by which members that run etcd recognize each other's refusals.

use http::StatusCode;
use model::Rejection;

/// etcd stops for good if it reads this text with status 403, or gets status 410 for a stream. Only removed members may
/// get them.
pub(crate) const REMOVED: &str = "cannot process message from removed member";

const NOT_LEARNER: &str = "membership: can only promote a learner member";

/// Returns whether a response says that this member was removed. The status alone also stands for a message to another
/// member, such as after an address was reassigned.
pub(crate) fn is_removal(status: StatusCode, reason: &str) -> bool {
    status == StatusCode::FORBIDDEN && reason.contains(REMOVED)
}

/// Returns the response for a rejected promotion.
pub(crate) fn refuse_promotion(rejection: Rejection) -> (StatusCode, &'static str) {
    match rejection {
        Rejection::MemberNotFound => (StatusCode::NOT_FOUND, "membership: ID not found"),
        Rejection::MemberNotLearner => (StatusCode::PRECONDITION_FAILED, NOT_LEARNER),
        Rejection::LearnerNotReady => (StatusCode::PRECONDITION_FAILED, rejection.message()),
        Rejection::Timeout => (StatusCode::REQUEST_TIMEOUT, rejection.message()),
        _ => (StatusCode::INTERNAL_SERVER_ERROR, rejection.message()),
    }
}

/// Returns the rejection in the response to a promotion.
pub(crate) fn rejection_of_promotion(status: StatusCode, reason: &str) -> Option<Rejection> {
    if status == StatusCode::NOT_FOUND {
        return Some(Rejection::MemberNotFound);
    }
    // The second message is the beginning of the first, and etcd has other prefixes here than for clients.
    let of_learners = [Rejection::LearnerNotReady, Rejection::MemberNotLearner];
    let any = || {
        Rejection::ALL
            .iter()
            .copied()
            .find(|known| reason.contains(known.message()))
    };
    named_in(reason, of_learners).or_else(any)
}

/// Returns the rejection in the response to a request for a hash.
pub(crate) fn rejection_of_hash(reason: &str) -> Option<Rejection> {
    named_in(reason, [Rejection::Compacted, Rejection::FutureRevision])
}

fn named_in(reason: &str, candidates: [Rejection; 2]) -> Option<Rejection> {
    candidates
        .into_iter()
        .find(|known| reason.contains(known.bare_message()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_refusals_is_that_of_etcd() {
        let not_ready = "etcdserver: can only promote a learner member which is in sync with leader";
        for (rejection, status, reason) in [
            (Rejection::MemberNotFound, 404, "membership: ID not found"),
            (
                Rejection::MemberNotLearner,
                412,
                "membership: can only promote a learner member",
            ),
            (Rejection::LearnerNotReady, 412, not_ready),
            (Rejection::Timeout, 408, "etcdserver: request timed out"),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(refuse_promotion(rejection), (status, reason));
            assert_eq!(rejection_of_promotion(status, reason), Some(rejection));
        }
        let compacted = rejection_of_hash("mvcc: required revision has been compacted");
        assert_eq!(compacted, Some(Rejection::Compacted));
        assert!(is_removal(
            StatusCode::FORBIDDEN,
            "cannot process message from removed member"
        ));
        assert!(!is_removal(
            StatusCode::FORBIDDEN,
            "cannot process message to mismatch member"
        ));
    }
}
