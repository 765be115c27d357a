//! The cause of a failed connection.
//!
//! The public fields of [`Error`] hold only texts, so this is the one place that reads those of rustls, hyper and the
//! operating system. The texts that this crate adds are defined here too.

use crate::{Error, is_resumable};

/// The addition to the error of a request that a member has refused before.
pub(crate) const AFTER_REFUSAL: &str = "a member refuses requests, probably because it has no leader or lags";
/// The message for a response that is an alert of a TLS server.
pub(crate) const EXPECTS_TLS: &str = "the server does not use HTTP/2 without TLS: try https://";
/// Go's text for a timeout, which scripts search for.
pub(crate) const DEADLINE_EXCEEDED: &str = "context deadline exceeded";

/// The reason why a connection could not be opened, or has broken. More telling ones come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ConnectionFailure {
    /// The member has refused the request, and closed the connection, because it has no leader or lags.
    RequestRefused,
    /// The client uses TLS, but the server does not.
    ServerLacksTls,
    /// The server uses TLS, but the client does not.
    ServerExpectsTls,
    /// The server requires a client certificate, and got none.
    CertificateRequired,
    /// The server has rejected the client's certificate or its handshake.
    CertificateRejected,
    /// The client has rejected the server's certificate.
    UntrustedServer,
    /// The host name does not resolve.
    UnknownHost,
    /// The TLS handshake has failed for another reason.
    Handshake,
    /// The connection was not established in time.
    TimedOut,
    /// Nothing listens at the address.
    Refused,
    /// The server has stopped answering pings.
    Unresponsive,
    /// The connection has broken for another reason.
    Broken,
}

/// Parts of messages, in lower case. The first match counts.
const SIGNS: &[(&str, ConnectionFailure)] = &[
    ("invalidcontenttype", ConnectionFailure::ServerLacksTls),
    (
        "received fatal alert: certificaterequired",
        ConnectionFailure::CertificateRequired,
    ),
    ("received fatal alert", ConnectionFailure::CertificateRejected),
    ("certificate", ConnectionFailure::UntrustedServer),
    ("failed to lookup", ConnectionFailure::UnknownHost),
    ("handshake", ConnectionFailure::Handshake),
    ("connection refused", ConnectionFailure::Refused),
    ("keep-alive timed out", ConnectionFailure::Unresponsive),
    ("transport error", ConnectionFailure::Broken),
    ("h2 protocol error", ConnectionFailure::Broken),
    ("http2 error", ConnectionFailure::Broken),
    ("operation was canceled", ConnectionFailure::Broken),
];

impl Error {
    /// Returns the cause, if a connection has failed and the cause is known. Of several endpoints, the most telling counts.
    #[doc(hidden)]
    pub fn connection_failure(&self) -> Option<ConnectionFailure> {
        match self {
            Error::Unreachable(endpoints) => endpoints.iter().filter_map(|it| classify(&it.reason)).min(),
            // Other codes come from the server, whose message may quote a key or a name.
            Error::Rejected { code, message } if is_resumable(*code) => classify(message),
            _ => None,
        }
    }
}

fn classify(text: &str) -> Option<ConnectionFailure> {
    if text.ends_with(AFTER_REFUSAL) {
        return Some(ConnectionFailure::RequestRefused);
    }
    if text.ends_with(EXPECTS_TLS) {
        return Some(ConnectionFailure::ServerExpectsTls);
    }
    if text.starts_with(DEADLINE_EXCEEDED) {
        return Some(ConnectionFailure::TimedOut);
    }
    let text = text.to_lowercase();
    SIGNS
        .iter()
        .find(|(sign, _)| text.contains(sign))
        .map(|(_, failure)| *failure)
}

#[cfg(test)]
mod tests {
    use super::ConnectionFailure::*;
    use super::*;
    use crate::Unreachable;
    use rustls::pki_types::ServerName;
    use rustls::{AlertDescription, CertificateError, InvalidMessage};
    use std::io;
    use tonic::{Code, Status};

    fn unreachable(reasons: &[&str]) -> Option<ConnectionFailure> {
        let endpoint = |reason: &&str| Unreachable {
            endpoint: "certificate.example:2379".to_owned(),
            reason: (*reason).to_owned(),
        };
        Error::Unreachable(reasons.iter().map(endpoint).collect()).connection_failure()
    }

    #[test]
    fn the_errors_of_rustls_have_the_expected_format() {
        let other_name = CertificateError::NotValidForNameContext {
            expected: ServerName::try_from("alert.lookup.example").unwrap(),
            presented: Vec::new(),
        };
        let other = CertificateError::Other(rustls::OtherError(std::sync::Arc::new(io::Error::other(
            "refused",
        ))));
        for (error, expected) in [
            (InvalidMessage::InvalidContentType.into(), ServerLacksTls),
            (
                rustls::Error::AlertReceived(AlertDescription::CertificateRequired),
                CertificateRequired,
            ),
            (
                rustls::Error::AlertReceived(AlertDescription::BadCertificate),
                CertificateRejected,
            ),
            (CertificateError::UnknownIssuer.into(), UntrustedServer),
            (other_name.into(), UntrustedServer),
            (other.into(), UntrustedServer),
        ] {
            let text = net::tls::explain_rejection(io::Error::other(error)).to_string();
            assert_eq!(unreachable(&[&text]), Some(expected), "{text}");
            let nested = Error::unavailable(&format!("transport error: {text}"));
            assert_eq!(nested.connection_failure(), Some(expected), "{text}");
        }
    }

    #[test]
    fn the_most_telling_endpoint_counts() {
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused).to_string();
        assert_eq!(unreachable(&[&refused]), Some(Refused));
        assert_eq!(
            unreachable(&[&refused, "failed to lookup address information"]),
            Some(UnknownHost)
        );
        assert_eq!(unreachable(&["no route to host"]), None);
    }

    #[test]
    fn the_own_messages_of_the_client_are_recognized() {
        let broken = Error::unavailable("h2 protocol error");
        assert_eq!(broken.connection_failure(), Some(Broken));
        assert_eq!(broken.after_refusal().connection_failure(), Some(RequestRefused));
        let alert = Error::from(Status::unknown("h2 protocol error: frame with invalid size"));
        assert_eq!(alert.connection_failure(), Some(ServerExpectsTls));
    }

    #[test]
    fn a_name_in_the_rejection_of_a_server_is_no_cause() {
        let quota = Status::new(
            Code::ResourceExhausted,
            "prefix /certificates/ uses 10 of 10 keys",
        );
        assert_eq!(Error::from(quota).connection_failure(), None);
    }
}
