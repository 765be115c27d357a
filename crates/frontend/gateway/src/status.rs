//! Maps errors to the gRPC codes and messages that clients see. No other module defines them.

use model::Rejection;
use tonic::{Code, Status};

/// Returns the gRPC status for an error. The messages are byte for byte etcd's: clients match on them.
pub fn status(error: node::Error) -> Status {
    match error {
        node::Error::Rejected(rejection) => rejected(rejection),
        node::Error::QuotaExceeded(text) => Status::resource_exhausted(text),
        node::Error::DeadlineExceeded => Status::deadline_exceeded("context deadline exceeded"),
        node::Error::Fault(text) => Status::unknown(text),
    }
}

/// Returns the gRPC status for a rejection.
pub fn rejected(rejection: Rejection) -> Status {
    Status::new(Code::from_i32(rejection.code() as i32), rejection.message())
}

/// Formats a status like Go, as used in the cancel reasons of watches.
pub(crate) fn go_text(status: &Status) -> String {
    format!(
        "rpc error: code = {} desc = {}",
        code_name(status.code()),
        status.message()
    )
}

/// Returns grpc-go's name of a code, which is also its metrics label.
pub(crate) fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "Canceled",
        Code::Unknown => "Unknown",
        Code::InvalidArgument => "InvalidArgument",
        Code::DeadlineExceeded => "DeadlineExceeded",
        Code::NotFound => "NotFound",
        Code::AlreadyExists => "AlreadyExists",
        Code::PermissionDenied => "PermissionDenied",
        Code::ResourceExhausted => "ResourceExhausted",
        Code::FailedPrecondition => "FailedPrecondition",
        Code::Aborted => "Aborted",
        Code::OutOfRange => "OutOfRange",
        Code::Unimplemented => "Unimplemented",
        Code::Internal => "Internal",
        Code::Unavailable => "Unavailable",
        Code::DataLoss => "DataLoss",
        Code::Unauthenticated => "Unauthenticated",
    }
}

/// Returns gRPC's own name of a code, as OpenTelemetry uses it.
pub(crate) fn canonical_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

/// Number of gRPC status codes.
pub(crate) const CODES: usize = 17;

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from the errors of etcd 3.7.1. Clients notice any change here.
    #[test]
    fn codes_and_messages_are_etcds() {
        let mut table = String::new();
        for rejection in Rejection::ALL {
            let status = rejected(*rejection);
            table += &format!("{:<18} {}\n", code_name(status.code()), status.message());
        }
        let fault = status(node::Error::Fault("disk on fire".into()));
        let late = status(node::Error::DeadlineExceeded);
        for status in [fault, late] {
            table += &format!("{:<18} {}\n", code_name(status.code()), status.message());
        }
        golden::check(concat!(env!("CARGO_MANIFEST_DIR"), "/src/status.golden"), &table);
    }

    #[test]
    fn cancel_reasons_are_formatted_like_gos() {
        assert_eq!(
            go_text(&rejected(Rejection::PermissionDenied)),
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        );
    }
}
