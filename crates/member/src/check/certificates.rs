//! Checks of the TLS files: they are loaded as at a start, and the member connects to itself in memory.

use super::Report;
use anyhow::{Context, anyhow};
use config::Config;
use config::address::Address;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// A certificate that expires within this time gets a warning.
const EXPIRY_WARNING_DAYS: i64 = 14;
/// Holds every flight of a handshake, so that neither side waits for the other to read.
const PIPE_BYTES: usize = 1 << 20;

pub(crate) fn check(config: &Config, report: &mut Report) {
    let (client, peer) = (&config.security.client.tls, &config.security.peer.tls);
    let client_urls = [
        &config.listen_client,
        &config.listen_client_http,
        &config.listen_metrics,
    ];
    let any_tls = |urls: &[Address]| urls.iter().any(|url| url.scheme.is_tls());
    // The start reads only the files that a URL needs. It generates those of auto TLS.
    let mut server = |name: &str, options: &net::tls::Options, is_used: bool| {
        if !is_used {
            return None;
        }
        if options.certificate.is_none() {
            let ca = net::tls::Client::new(options.clone()).context(format!("{name} TLS"));
            report.require(ca);
            return None;
        }
        let server = report.require(net::tls::Server::new(options.clone()).context(format!("{name} TLS")))?;
        report.ok(format!("certificate and key for {name}s"));
        let ca = net::tls::Options {
            trusted_ca: options.trusted_ca.clone(),
            ..net::tls::Options::default()
        };
        if let Err(error) = net::tls::Client::new(ca).and_then(|ca| ca.check_trusted_ca()) {
            report.warn(format!("{name} TLS rejects all certificates: {error}"));
        }
        if let Some(Err(error)) = options.crl.as_deref().map(net::tls::check_crl) {
            report.warn(format!(
                "{name} TLS rejects all certificates, because its CRL cannot be read: {error}"
            ));
        }
        Some(server)
    };
    let clients = server("client", client, client_urls.iter().any(|urls| any_tls(urls)));
    let peers = server("peer", peer, any_tls(&config.listen_peer));
    check_client_urls(
        config,
        client.certificate.as_ref().filter(|_| clients.is_some()),
        report,
    );
    // The same error would be reported twice.
    let has_failed = peers.is_none() && peer.certificate.is_some() && any_tls(&config.listen_peer);
    let is_generated = config.security.peer.auto && peer.certificate.is_none();
    let connector =
        (!has_failed && !is_generated).then(|| net::tls::Client::new(peer.clone()).context("peer TLS"));
    let connector = connector.and_then(|connector| report.require(connector));
    if let (Some(server), Some(connector)) = (&peers, &connector) {
        for url in config.advertise_peer.iter().filter(|url| url.scheme.is_tls()) {
            // Only a warning: the other members may trust other CAs than this one does.
            match handshake(server, connector, &url.host) {
                Ok(()) => report.ok(format!("a member with the same CA accepts this one at {url}")),
                Err(error) => report.warn(format!(
                    "a member with the same CA rejects this one at {url}: {error:#}"
                )),
            }
        }
    }
    check_dates(report);
}

/// Warns of advertised URLs at which a client that verifies this member fails. A proxy in front of it may make them work.
fn check_client_urls(config: &Config, certificate: Option<&net::tls::KeyPairPaths>, report: &mut Report) {
    for url in &config.advertise_client {
        let listeners = config.listen_client.iter().chain(&config.listen_client_http);
        let at_port = Vec::from_iter(listeners.filter(|listener| listener.port == url.port));
        if at_port.is_empty() || url.port == 0 || !at_port.iter().all(|it| it.scheme.is_tls()) {
            continue;
        }
        if !url.scheme.is_tls() {
            report.warn(format!(
                "clients are told to use {url}, but that port needs TLS; advertise it with https"
            ));
        } else if let Some(Err(error)) = certificate.map(|pair| verify_as_client(pair, &url.host)) {
            report.warn(format!(
                "a client that trusts this member's CA rejects it at {url}: {error:#}"
            ));
        }
    }
}

/// Trusts the certificate itself, because only clients know its CA. That leaves its names and purposes.
fn verify_as_client(pair: &net::tls::KeyPairPaths, host: &str) -> anyhow::Result<()> {
    let server = net::tls::Server::new(net::tls::Options {
        certificate: Some(pair.clone()),
        ..net::tls::Options::default()
    })?;
    let client = net::tls::Client::new(net::tls::Options {
        trusted_ca: Some(pair.certificate.clone()),
        ..net::tls::Options::default()
    })?;
    handshake(&server, &client, host)
}

/// Connects the member's outgoing side to its incoming one, so that both certificates are verified.
fn handshake(server: &net::tls::Server, client: &net::tls::Client, host: &str) -> anyhow::Result<()> {
    let (near, far) = tokio::io::duplex(PIPE_BYTES);
    let connect = TlsConnector::from(client.config()?).connect(ServerName::try_from(host.to_owned())?, near);
    let accept = TlsAcceptor::from(server.config()).accept(far);
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    match runtime.block_on(futures::future::join(connect, accept)) {
        (Ok(_), Ok(_)) => Ok(()),
        (Err(error), Ok(_)) | (Ok(_), Err(error)) => Err(net::tls::to_go_error(error).into()),
        (Err(outgoing), Err(incoming)) => Err(anyhow!(
            "{} (the accepting side reports: {})",
            net::tls::to_go_error(outgoing),
            net::tls::to_go_error(incoming)
        )),
    }
}

/// Looks at all certificates that are loaded at the moment.
fn check_dates(report: &mut Report) {
    #[expect(
        clippy::disallowed_methods,
        reason = "an edge: certificates are valid for a time"
    )]
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs() as i64;
    for certificate in net::tls::certificates_in_use() {
        let state = match (certificate.not_after - now).div_euclid(86_400) {
            _ if now < certificate.not_before => "is not valid yet".to_owned(),
            ..0 => "has expired".to_owned(),
            days @ 0..EXPIRY_WARNING_DAYS => format!("expires within {} days", days + 1),
            _ => continue,
        };
        report.warn(format!(
            "the certificate {:?} in {} {state}",
            certificate.subject,
            certificate.file.display()
        ));
    }
}
