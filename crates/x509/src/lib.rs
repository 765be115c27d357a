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
//! algorithm or a key size. It reads neither files nor the clock. `crates/testing/compare/src/start_diff` compares it with etcd.

mod certificate;
mod chain;
mod date;
mod der;
mod error;
mod keys;
pub mod pem;
mod revocation_list;

pub use certificate::Certificate;
pub use chain::{Purpose, TrustedRoots, VerifyError};
pub use date::Date;
pub use error::Error;
pub use keys::curve::Curve;
pub use keys::private_key::PrivateKey;
pub use keys::public_key::{KeyType, PublicKey};
pub use keys::scheme::{Hash, Scheme};
pub use revocation_list::{RevocationList, revoked_serials};
