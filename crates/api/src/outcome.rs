//! Whether a request has changed anything. Its client needs to know this before it repeats the request.

use crate::methods::Effect;
use crate::status::rejected;
use model::Rejection;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// Whether a request has changed anything.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It has not, and never will. The client can repeat it.
    NotApplied,
    /// It has, even if the client gets an error instead of the response.
    Applied,
    /// It may have, or may do so later.
    Unknown,
}

impl Outcome {
    /// Name of the metadata that contains the outcome of a failed write.
    pub const HEADER: &str = "quorate-outcome";

    /// Returns the name in metadata and in the audit log.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::NotApplied => "not-applied",
            Outcome::Applied => "applied",
            Outcome::Unknown => "unknown",
        }
    }

    /// Returns the outcome in the metadata of an error, if its server has added one.
    pub fn in_metadata(status: &Status) -> Option<Outcome> {
        let name = status.metadata().get(Outcome::HEADER)?;
        let all = [Outcome::NotApplied, Outcome::Applied, Outcome::Unknown];
        all.into_iter().find(|outcome| name == outcome.name())
    }

    /// Adds the outcome to the metadata of an error.
    pub fn add_to(self, mut status: Status) -> Status {
        let name = MetadataValue::from_static(self.name());
        status.metadata_mut().insert(Outcome::HEADER, name);
        status
    }

    /// Returns the outcome of a request whose handler has failed. An error that this function does not know has an
    /// unknown outcome, unless its code blames the request.
    pub fn of_error(effect: Effect, status: &Status) -> Outcome {
        if let Some(outcome) = Outcome::in_metadata(status) {
            return outcome;
        }
        // By the message, because locks and elections replace the code, as in etcd.
        let mut rejections = Rejection::ALL.iter().copied();
        let rejection = rejections.find(|rejection| rejection.message() == status.message());
        match (effect, rejection) {
            (Effect::None, _) => Outcome::NotApplied,
            (Effect::Steps, _) => Outcome::Unknown,
            (Effect::Atomic, Some(rejection)) => Outcome::of_rejection(rejection),
            (Effect::Atomic, None) => Outcome::of_code(status.code()),
        }
    }

    /// Like [`Outcome::of_error`], for an error of this member, which reports an applied write as a success even if it has
    /// filled the store.
    pub fn of_own_error(effect: Effect, status: &Status) -> Outcome {
        match effect == Effect::Atomic && status.message() == Rejection::NoSpace.message() {
            true => Outcome::NotApplied,
            false => Outcome::of_error(effect, status),
        }
    }

    fn of_rejection(rejection: Rejection) -> Outcome {
        match rejection {
            Rejection::ResponseDropped => Outcome::Applied,
            // etcd also reports this for a write that it has applied. A member adds its outcome, see `of_own_error`.
            Rejection::NoSpace => Outcome::Unknown,
            // The request was never in a log.
            Rejection::TooManyRequests
            | Rejection::NoLeader
            | Rejection::ProposalDropped
            | Rejection::UnhealthyCluster
            | Rejection::MemberNotEnoughStarted
            | Rejection::PasswordTooLong => Outcome::NotApplied,
            rejection => Outcome::of_code(Code::from_i32(rejection.code() as i32)),
        }
    }

    fn of_code(code: Code) -> Outcome {
        match code {
            Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::ResourceExhausted
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::Unimplemented
            | Code::Unauthenticated => Outcome::NotApplied,
            _ => Outcome::Unknown,
        }
    }

    /// Returns the error for a client whose response cannot be delivered because of `cause`. An applied request must not
    /// get an error that asks for a repetition, such as `too many requests`.
    pub fn undelivered(self, cause: Status) -> Status {
        match self {
            Outcome::Applied => self.add_to(rejected(Rejection::ResponseDropped)),
            Outcome::NotApplied | Outcome::Unknown => cause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a client repeats a write that was applied, or that can still be.
    #[test]
    fn only_certain_rejections_count_as_not_applied() {
        use Outcome::{Applied, NotApplied, Unknown};
        for (rejection, outcome) in [
            (Rejection::PermissionDenied, NotApplied),
            (Rejection::LeaseNotFound, NotApplied),
            (Rejection::TooManyRequests, NotApplied),
            (Rejection::NoLeader, NotApplied),
            (Rejection::ResponseDropped, Applied),
            (Rejection::NoSpace, Unknown),
            (Rejection::Timeout, Unknown),
            (Rejection::TimeoutLeaderFailure, Unknown),
            (Rejection::LeaderChanged, Unknown),
            (Rejection::Stopped, Unknown),
        ] {
            for status in [rejected(rejection), Status::unknown(rejection.message())] {
                assert_eq!(Outcome::of_error(Effect::Atomic, &status), outcome, "{rejection}");
                assert_eq!(Outcome::of_error(Effect::Steps, &status), Unknown);
                assert_eq!(Outcome::of_error(Effect::None, &status), NotApplied);
            }
        }
        for status in [
            Status::deadline_exceeded("late"),
            Status::unknown("disk"),
            Status::cancelled(""),
        ] {
            assert_eq!(Outcome::of_error(Effect::Atomic, &status), Unknown);
            assert_eq!(
                Outcome::of_error(Effect::Steps, &NotApplied.add_to(status)),
                NotApplied
            );
        }
    }

    /// Fault: a client repeats a write that has filled the store of etcd, or doubts one that Quorate has rejected.
    #[test]
    fn a_full_store_means_not_applied_only_if_the_member_says_so() {
        let status = rejected(Rejection::NoSpace);
        assert_eq!(Outcome::of_error(Effect::Atomic, &status), Outcome::Unknown);
        let sent = Outcome::of_own_error(Effect::Atomic, &status).add_to(status);
        assert_eq!(Outcome::of_error(Effect::Atomic, &sent), Outcome::NotApplied);
    }

    #[test]
    fn an_applied_request_is_never_told_to_repeat() {
        let overloaded = || rejected(Rejection::TooManyRequests);
        let status = Outcome::Applied.undelivered(overloaded());
        assert_eq!(status.message(), Rejection::ResponseDropped.message());
        assert_eq!(Outcome::in_metadata(&status), Some(Outcome::Applied));
        assert_eq!(
            Outcome::NotApplied.undelivered(overloaded()).message(),
            overloaded().message()
        );
    }
}
