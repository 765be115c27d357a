//! TLS configuration from certificate files.

use crate::{Error, Result, Tls};
use net::tls::{KeyPairPaths, Options};
use rustls::ClientConfig;
use std::sync::Arc;

/// Loads the files of `tls`. `protocols` are for ALPN (`h2`, `http/1.1`).
pub fn tls_config(tls: &Tls, protocols: &[&str]) -> Result<Arc<ClientConfig>> {
    open(tls, protocols)?.config().map_err(file_error)
}

/// Like [`tls_config`], but follows changes of the files.
pub(crate) fn open(tls: &Tls, protocols: &[&str]) -> Result<net::tls::Client> {
    let options = Options {
        client_certificate: tls
            .identity
            .clone()
            .map(|(certificate, key)| KeyPairPaths { certificate, key }),
        trusted_ca: tls.trusted_ca.clone(),
        insecure_skip_verify: tls.insecure_skip_verify,
        ..Options::default()
    };
    let client = net::tls::Client::with_protocols(options, protocols).map_err(file_error)?;
    client.check_trusted_ca().map_err(file_error)?;
    Ok(client)
}

fn file_error(error: net::tls::Error) -> Error {
    let (path, reason) = match error {
        net::tls::Error::Read { path, source } => (path, source.to_string()),
        net::tls::Error::Content { path, reason, .. } => (path, reason),
        net::tls::Error::Mismatch { certificate, key } => (
            certificate,
            format!("the key in {} does not belong to the certificate", key.display()),
        ),
        other => ("the TLS settings".into(), other.to_string()),
    };
    Error::Certificate { path, reason }
}
