//! Certificates, keys and PEM files, accepted and rejected by the rules of Go's `crypto/x509`, which etcd uses.
//!
//! A cluster that moves from etcd keeps its certificates, so each difference from Go locks a client out or lets one in.
//! webpki, the verifier of rustls, follows the rules of browsers instead. For example, it rejects certificates of
//! version 1 and leaves with `CA:TRUE`, and it ignores the validity period of a CA. It has no options for this.
//!
//! Release 5c7bd85 used webpki, and its users keep their certificates too. So the functions that end in `_tolerantly` also
//! accept what it accepted, unless that admits a client that the operator has not chosen to trust.
//!
//! This crate decides what is checked. The cryptography is that of ring or AWS-LC, and of RustCrypto where ring lacks an
//! algorithm or a key size. It reads neither files nor the clock. `crates/testing/start-diff` compares it with etcd.

mod der;
pub mod pem;

mod curve;
mod library;
mod private_key;
mod public_key;
mod scheme;

mod alternative_names;
mod certificate;
mod date;
mod extensions;
mod name;
mod revocation_list;
mod syntax;

mod chain;
mod name_constraints;
mod policies;

pub use certificate::Certificate;
pub use chain::{Purpose, TrustedRoots, VerifyError};
pub use curve::Curve;
pub use date::Date;
pub use private_key::PrivateKey;
pub use public_key::{KeyType, PublicKey};
pub use revocation_list::revoked_serials;
pub use scheme::{Hash, Scheme};

/// The reason why a certificate, a key or a signature cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    fn new(reason: impl Into<String>) -> Error {
        Error(reason.into())
    }

    fn malformed(part: &str) -> Error {
        Error(format!("malformed {part}"))
    }
}
