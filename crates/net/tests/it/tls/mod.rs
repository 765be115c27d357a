//! TLS handshakes in memory, with certificates generated for each test.

mod handshakes;
mod pki;
#[cfg(feature = "aws-lc-rs")]
mod post_quantum;
mod reload;
mod revocation;
mod self_signed;
