//! TLS configuration of clients.

use crate::tls::reload::reloading_config::{Material, ReloadingConfig, Sources};
use crate::tls::verify::ServerVerifier;
use crate::tls::{Error, Options, Protocol, Revocations};
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::sign::SingleCertAndKey;
use std::sync::{Arc, OnceLock};

/// TLS configuration for outgoing connections.
#[derive(Debug)]
pub struct Client {
    options: Options,
    /// Names for ALPN.
    protocols: Vec<Vec<u8>>,
    config: OnceLock<Arc<ReloadingConfig<ClientConfig>>>,
    /// Has a thread, which most clients do not need.
    revocations: OnceLock<Revocations>,
}

impl Client {
    /// Creates the configuration. Loads all files, so that errors are reported at startup.
    pub fn new(options: Options) -> Result<Client, Error> {
        Client::with_protocols(options, &[])
    }

    /// Like [`Client::new`], with protocols for ALPN, such as `h2`.
    pub fn with_protocols(options: Options, protocols: &[&str]) -> Result<Client, Error> {
        let client = Client {
            options,
            protocols: protocols.iter().map(|name| name.as_bytes().to_vec()).collect(),
            config: OnceLock::new(),
            revocations: OnceLock::new(),
        };
        // Without configured files, there is nothing to check, and the system's many CA certificates may never be
        // needed.
        let sources = client.sources();
        if sources.pair.is_some() || sources.trusted_ca.is_some() {
            client.loaded()?;
        }
        Ok(client)
    }

    /// Returns the configuration for the next connection. Falls back to the last valid one if changed files cannot be
    /// loaded.
    pub fn config(&self) -> Result<Arc<ClientConfig>, Error> {
        Ok(self.loaded()?.current())
    }

    /// Returns the means to end connections whose server certificate loses its trust after the handshake. Call before
    /// [`Client::config`], so that no change of a file is missed.
    pub fn revocations(&self) -> Result<Revocations, Error> {
        if let Some(revocations) = self.revocations.get() {
            return Ok(revocations.clone());
        }
        let made = self.loaded()?.watch_revocations(x509::Purpose::Server)?;
        Ok(self.revocations.get_or_init(|| made).clone())
    }

    /// Returns an error if the configured CA file has no certificate, so that every server would be rejected.
    pub fn check_trusted_ca(&self) -> Result<(), Error> {
        match self.options.trusted_ca {
            Some(_) => self.loaded()?.check_roots(),
            None => Ok(()),
        }
    }

    fn sources(&self) -> Sources {
        let options = &self.options;
        Sources {
            pair: options
                .client_certificate
                .clone()
                .or_else(|| options.certificate.clone()),
            verifies: !options.insecure_skip_verify,
            trusted_ca: options.trusted_ca.clone(),
        }
    }

    fn loaded(&self) -> Result<&ReloadingConfig<ClientConfig>, Error> {
        if let Some(config) = self.config.get() {
            return Ok(config);
        }
        let (protocol, protocols) = (self.options.protocol.clone(), self.protocols.clone());
        let build = Box::new(move |material| build(material, &protocol, &protocols));
        let made = ReloadingConfig::new(&self.options, self.sources(), build)?;
        Ok(self.config.get_or_init(|| made))
    }
}

fn build(material: Material, protocol: &Protocol, protocols: &[Vec<u8>]) -> Result<ClientConfig, Error> {
    let Material { key, roots, policy } = material;
    let builder = ClientConfig::builder_with_provider(protocol.provider())
        .with_protocol_versions(&protocol.versions())
        .map_err(|error| protocol.no_handshake(&error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier { roots, policy }));
    let mut config = match key {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = protocols.to_vec();
    // Connections are few and long-lived. Each one must be verified with the current files.
    config.resumption = Resumption::disabled();
    Ok(config)
}
