//! TLS configuration from etcd's flags: certificates, trusted CAs, protocol versions and cipher suites.
//!
//! Builds rustls configurations from files and reloads them when the files change. Reports handshake errors with the
//! messages of Go, which operators' alerts and etcd's own tests search for. Knows neither sockets nor the protocols
//! above TLS.
//!
//! [`Server`] and [`Client`] return a configuration for each new connection, made from [`Options`]. The crate `x509`
//! decides which certificates and keys are accepted.

#![forbid(unsafe_code)]

mod certificate;
mod client;
mod error;
mod expiry;
mod files;
mod go_errors;
mod options;
mod protocol;
mod provider;
mod reload;
mod revocation;
mod self_signed;
mod server;
mod verify;

pub use certificate::{Certificate, Resolver};
pub use client::Client;
pub use error::Error;
pub use expiry::{CertificateInUse, certificates_in_use};
pub use go_errors::{explain_handshake, explain_rejection, is_certificate_error, to_go_error};
pub use options::{AllowedNames, KeyPairPaths, Options};
pub use protocol::Protocol;
pub use provider::library;
pub use revocation::{RevocableStream, Revocations};
pub use self_signed::self_signed;
pub use server::Server;
pub use verify::crl::check_crl;
