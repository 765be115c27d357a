//! The library for key exchanges, ciphers and random numbers. The features of this module choose it for the whole program,
//! because every configuration of rustls is made here. They also choose that of `x509`, which makes the signatures.

#[cfg(feature = "aws-lc-rs")]
pub(crate) use rustls::crypto::aws_lc_rs::default_provider;

#[cfg(not(feature = "aws-lc-rs"))]
#[expect(
    deprecated,
    reason = "for its lack of ML-KEM, which the feature `aws-lc-rs` adds"
)]
pub(crate) fn default_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Returns the name of the library: `ring`, `aws-lc-rs`, or `aws-lc-rs-fips` if that reports its FIPS mode.
pub fn library() -> &'static str {
    match (cfg!(feature = "aws-lc-rs"), default_provider().fips()) {
        (false, _) => "ring",
        (true, false) => "aws-lc-rs",
        (true, true) => "aws-lc-rs-fips",
    }
}
