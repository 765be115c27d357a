//! Maps errors to the gRPC codes and messages that clients see.

use crate::transport::error_text::bounded;
use api::status::code_name;
use tonic::Status;

pub use api::status::rejected;

/// Returns the gRPC status for an error. The messages are byte for byte etcd's: clients match on them.
pub(crate) fn status(error: node::Error) -> Status {
    match error {
        node::Error::Rejected(rejection) => rejected(rejection),
        node::Error::QuotaExceeded(text) => Status::resource_exhausted(text),
        node::Error::DeadlineExceeded => Status::deadline_exceeded("context deadline exceeded"),
        node::Error::Fault(text) => Status::unknown(text),
    }
}

/// Formats a status like Go, as used in the cancel reasons of watches.
pub(crate) fn go_text(status: &Status) -> String {
    model::sentences::status(code_name(status.code()), &bounded(status.message()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Rejection;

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
        test_support::golden::check(concat!(env!("CARGO_MANIFEST_DIR"), "/src/status.golden"), &table);
    }

    #[test]
    fn cancel_reasons_are_formatted_like_gos() {
        assert_eq!(
            go_text(&rejected(Rejection::PermissionDenied)),
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        );
    }
}
