//! Errors of certificates, keys and signatures.

/// The reason why a certificate, a key or a signature cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    pub(crate) fn new(reason: impl Into<String>) -> Error {
        Error(reason.into())
    }

    pub(crate) fn malformed(part: &str) -> Error {
        Error(format!("malformed {part}"))
    }
}
