//! TLS configuration of servers.

use crate::tls::reload::reloading_config::{Material, ReloadingConfig, Sources};
use crate::tls::verify::ClientVerifier;
use crate::tls::{Error, Options, Protocol, Revocations};
use rustls::ServerConfig;
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use std::sync::Arc;

/// TLS configuration for incoming connections.
#[derive(Debug)]
pub struct Server {
    config: Arc<ReloadingConfig<ServerConfig>>,
    revocations: Revocations,
}

impl Server {
    /// Creates the configuration. Loads all files, so that errors are reported at startup.
    pub fn new(options: Options) -> Result<Server, Error> {
        let sources = Sources {
            pair: Some(options.certificate.clone().ok_or(Error::NoCertificate)?),
            verifies: options.requests_certificate(),
            trusted_ca: options.trusted_ca.clone(),
        };
        options.protocol.log_ignored_suites();
        let (protocol, has_ca_file) = (options.protocol.clone(), options.trusted_ca.is_some());
        let build = Box::new(move |material| build(material, &protocol, has_ca_file));
        let config = ReloadingConfig::new(&options, sources, build)?;
        if let Err(error) = config.check_roots() {
            tracing::warn!(
                error = error.to_string(),
                "no CA is trusted; rejecting all client certificates"
            );
        }
        let revocations = config.watch_revocations(x509::Purpose::Client)?;
        Ok(Server { config, revocations })
    }

    /// Returns the configuration for the next handshake. Falls back to the last valid one if changed files cannot be
    /// loaded, e.g. because only one file of a pair has been replaced yet.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.current()
    }

    /// Returns the means to end connections whose client certificate loses its trust after the handshake.
    pub fn revocations(&self) -> Revocations {
        self.revocations.clone()
    }
}

fn build(material: Material, protocol: &Protocol, has_ca_file: bool) -> Result<ServerConfig, Error> {
    let Material { key, roots, policy } = material;
    let requests_certificate = roots.is_some();
    let builder = ServerConfig::builder_with_provider(protocol.provider())
        .with_protocol_versions(&protocol.versions())
        .map_err(|error| protocol.no_handshake(&error))?;
    let builder = match roots {
        Some(roots) => {
            // Like Go, does not list the many CAs of the system.
            let listed = roots.certificates().iter().filter(|_| has_ca_file);
            let hints = listed.map(|ca| ca.subject_der().to_vec().into()).collect();
            builder.with_client_cert_verifier(Arc::new(ClientVerifier { roots, hints, policy }))
        }
        None => builder.with_no_client_auth(),
    };
    let key = SingleCertAndKey::from(key.ok_or(Error::NoCertificate)?);
    let mut config = builder.with_cert_resolver(Arc::new(key));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    if requests_certificate {
        // A resumed session presents no certificate, so it would outlive the certificate's revocation.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(config)
}
