//! TLS handshakes in memory, with certificates generated for each test.

mod handshakes;
mod pki;
mod reload;
mod self_signed;
