//! Translation of TLS errors into the messages of Go's `crypto/tls`, which operators know and search for.

use crate::tls::verify::{VerificationFailure, rejected};
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};
use std::io;

/// Replaces the message of a rustls error by Go's. Returns other errors unchanged.
pub fn to_go_error(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) else {
        return error;
    };
    io::Error::new(error.kind(), Translated(cause.clone()))
}

/// Runs the handshake of a server. Its error has Go's message, followed by the client's certificate if that was rejected.
pub async fn explain_handshake<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let (result, certificate) = rejected::collect(handshake).await;
    result.map_err(to_go_error).map_err(|error| match certificate {
        Some(certificate) => io::Error::new(error.kind(), format!("{error} ({certificate})")),
        None => error,
    })
}

/// An error of rustls with Go's message.
#[derive(Debug, thiserror::Error)]
#[error("{}", text(.0))]
struct Translated(Error);

/// Returns whether a connection has failed because of a certificate: the own one, or that of the other side.
pub fn is_certificate_error(error: &io::Error) -> bool {
    use AlertDescription::{
        BadCertificate, CertificateExpired, CertificateRequired, CertificateRevoked, CertificateUnknown,
        UnknownCA, UnsupportedCertificate,
    };
    let Some(cause) = error.get_ref() else {
        return false;
    };
    let translated = cause.downcast_ref::<Translated>().map(|translated| &translated.0);
    match translated.or(cause.downcast_ref()) {
        Some(Error::InvalidCertificate(_) | Error::NoCertificatesPresented) => true,
        Some(Error::AlertReceived(alert)) => matches!(
            alert,
            BadCertificate
                | CertificateExpired
                | CertificateRequired
                | CertificateRevoked
                | CertificateUnknown
                | UnknownCA
                | UnsupportedCertificate
        ),
        Some(_) => false,
        None => cause.is::<crate::tls::Error>(),
    }
}

/// Like [`to_go_error`], but only for the reasons to reject a certificate for which rustls has no message of its own.
pub fn explain_rejection(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(CertificateError::Other(_))) => to_go_error(error),
        _ => error,
    }
}

fn text(error: &Error) -> String {
    match error {
        Error::AlertReceived(alert) => format!("remote error: tls: {}", alert_text(*alert)),
        Error::NoCertificatesPresented => "tls: client didn't provide a certificate".to_owned(),
        Error::InvalidCertificate(fault) => certificate_text(fault),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "tls: first record does not look like a TLS handshake".to_owned()
        }
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "tls: no cipher suite supported by both client and server".to_owned()
        }
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::Tls13RequiredForQuic
            | PeerIncompatible::SupportedVersionsExtensionRequired,
        ) => "tls: client offered only unsupported versions".to_owned(),
        other => format!("tls: {other}"),
    }
}

fn certificate_text(fault: &CertificateError) -> String {
    let x509 = match fault {
        // Returned by `VerifyPolicy` for a name that is not allowed. Names that do not match the URL have a context.
        CertificateError::NotValidForName => return "client certificate authentication failed".to_owned(),
        CertificateError::Other(other) => match other.0.downcast_ref::<VerificationFailure>() {
            Some(refused) => return refused.0.clone(),
            None => other.0.to_string(),
        },
        CertificateError::NotValidForNameContext { expected, presented } => {
            let valid_for = presented.join(", ");
            let expected = expected.to_str();
            match valid_for.is_empty() {
                true => format!("certificate is not valid for any names, but wanted to match {expected}"),
                false => format!("certificate is valid for {valid_for}, not {expected}"),
            }
        }
        CertificateError::Revoked => return "transport: certificate revoked".to_owned(),
        CertificateError::UnknownIssuer => "certificate signed by unknown authority".to_owned(),
        CertificateError::ExpiredContext { time, not_after } => format!(
            "certificate has expired or is not yet valid: expired {} seconds ago",
            time.as_secs().saturating_sub(not_after.as_secs())
        ),
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "certificate has expired or is not yet valid: valid in {} seconds",
            not_before.as_secs().saturating_sub(time.as_secs())
        ),
        CertificateError::Expired | CertificateError::NotValidYet => {
            "certificate has expired or is not yet valid".to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "certificate specifies an incompatible key usage".to_owned()
        }
        // Usually caused by a CA that was replaced by another one of the same name.
        CertificateError::BadSignature => {
            "certificate signed by unknown authority (the signature does not match the CA of that name)"
                .to_owned()
        }
        CertificateError::BadEncoding => "malformed certificate".to_owned(),
        other => other.to_string(),
    };
    format!("tls: failed to verify certificate: x509: {x509}")
}

fn alert_text(alert: AlertDescription) -> String {
    let text = match alert {
        AlertDescription::CloseNotify => "close notify",
        AlertDescription::UnexpectedMessage => "unexpected message",
        AlertDescription::BadRecordMac => "bad record MAC",
        AlertDescription::RecordOverflow => "record overflow",
        AlertDescription::HandshakeFailure => "handshake failure",
        AlertDescription::BadCertificate => "bad certificate",
        AlertDescription::UnsupportedCertificate => "unsupported certificate",
        AlertDescription::CertificateRevoked => "revoked certificate",
        AlertDescription::CertificateExpired => "expired certificate",
        AlertDescription::CertificateUnknown => "unknown certificate",
        AlertDescription::IllegalParameter => "illegal parameter",
        AlertDescription::UnknownCA => "unknown certificate authority",
        AlertDescription::AccessDenied => "access denied",
        AlertDescription::DecodeError => "error decoding message",
        AlertDescription::DecryptError => "error decrypting message",
        AlertDescription::ProtocolVersion => "protocol version not supported",
        AlertDescription::InsufficientSecurity => "insufficient security level",
        AlertDescription::InternalError => "internal error",
        AlertDescription::UserCanceled => "user canceled",
        AlertDescription::MissingExtension => "missing extension",
        AlertDescription::UnsupportedExtension => "unsupported extension",
        AlertDescription::UnrecognisedName => "unrecognized name",
        AlertDescription::CertificateRequired => "certificate required",
        AlertDescription::NoApplicationProtocol => "no application protocol",
        other => return format!("{other:?}"),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_certificates_are_recognized_by_their_type() {
        let translated = |error: Error| to_go_error(io::Error::other(error));
        assert!(is_certificate_error(&translated(
            CertificateError::UnknownIssuer.into()
        )));
        assert!(is_certificate_error(&translated(Error::AlertReceived(
            AlertDescription::UnknownCA
        ))));
        assert!(!is_certificate_error(&translated(
            InvalidMessage::InvalidContentType.into()
        )));
        assert!(!is_certificate_error(&io::Error::other(
            "no route to certificates.example"
        )));
    }
}
