//! All sockets that a member listens on, with their TLS settings, and the connector to its peers.

use crate::sockets::chosen_ports::ChosenPorts;
use crate::sockets::listen::{self, bind};
use crate::sockets::tls_sockets::{ClientTlsAcceptor, PeerConnector, PeerTlsAcceptor, accept_peers};
use anyhow::{Context, bail};
use config::Config;
use config::address::Address;
use config::tls_config::TlsEndpointConfig;
use futures::stream::BoxStream;
use gateway::{AllowedProtocols, Listener, Secure};
use peer::IncomingConnection;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;
use tracing::{info, warn};

/// Listening sockets. They are bound before anything else, so that an occupied port fails the start early.
pub(crate) struct Listeners {
    /// Incoming connections from peers.
    pub(crate) peers: Vec<BoxStream<'static, io::Result<IncomingConnection>>>,
    /// Client listeners.
    pub(crate) clients: ClientListeners,
}

pub(crate) struct ClientListeners {
    /// Empty once the gateway serves them.
    pub(crate) sockets: Vec<Listener>,
    pub(crate) chosen_ports: ChosenPorts,
}

impl ClientListeners {
    /// Returns the URLs for the list of members.
    pub(crate) fn advertised_urls(&self, config: &Config) -> Vec<String> {
        let urls = config.advertise_client.iter();
        urls.map(|url| self.chosen_ports.advertised(url, &config.listen_client))
            .collect()
    }
}

/// Binds the URLs of peers or of metrics, and logs the ports that they have got.
fn bind_all<'a>(
    urls: &'a [Address],
    options: listen::Options,
    traffic: &str,
) -> anyhow::Result<Vec<(&'a Address, gateway::Accept)>> {
    let mut urls: Vec<_> = urls.iter().collect();
    urls.sort_by_key(|address| is_wildcard(address));
    let (mut sockets, mut chosen_ports) = (Vec::new(), ChosenPorts::default());
    for address in urls {
        let socket = bind(address, options)?;
        chosen_ports.record(address, &socket)?;
        info!(
            address = chosen_ports.url(address),
            "listening for {traffic} traffic"
        );
        sockets.push((address, socket));
    }
    Ok(sockets)
}

impl Listeners {
    /// Binds all sockets and loads all certificates.
    pub(crate) fn open(config: &Config) -> anyhow::Result<Listeners> {
        let options = listen::Options {
            reuse_port: config.reuse_port,
        };
        check_overlaps(config)?;
        let sockets = bind_all(&config.listen_peer, options, "peer").context("--listen-peer-urls")?;
        let mut addresses = BindAddresses::default();
        let protocols = match config.listen_client_http.is_empty() {
            true => AllowedProtocols::All,
            false => AllowedProtocols::Grpc,
        };
        for (list, protocols) in [
            (&config.listen_client, protocols),
            (&config.listen_client_http, AllowedProtocols::Http),
        ] {
            list.iter().for_each(|address| addresses.add(address, protocols));
        }
        let mut chosen_ports = ChosenPorts::default();
        let mut bound = addresses
            .bind(options, &mut chosen_ports)
            .context("--listen-client-urls")?;
        let metrics =
            bind_all(&config.listen_metrics, options, "metrics").context("--listen-metrics-urls")?;
        for (address, socket) in metrics {
            bound.push((BindAddress::new(address, AllowedProtocols::Metrics), socket));
        }

        let (clients, peer_tls) = (client_tls(config)?, peer_tls(config)?);
        let tls_acceptor = match &peer_tls.certificate {
            Some(_) if config.listen_peer.iter().any(|address| address.scheme.is_tls()) => {
                Some(Arc::new(PeerTlsAcceptor {
                    tls: net::tls::Server::new(peer_tls.clone()).context("peer TLS")?,
                    skip_san_verification: config.security.peer.skip_san_verification,
                }))
            }
            _ => None,
        };
        Ok(Listeners {
            peers: sockets
                .into_iter()
                .map(|(address, socket)| {
                    accept_peers(socket, tls_acceptor.clone().filter(|_| address.scheme.is_tls()))
                })
                .collect(),
            clients: ClientListeners {
                chosen_ports,
                sockets: bound
                    .into_iter()
                    .map(|(bind_address, socket)| {
                        match (clients.clone(), bind_address.secure, bind_address.plain) {
                            (Some(clients), true, true) => {
                                Listener::either(socket, bind_address.protocols, clients)
                            }
                            (Some(clients), true, false) => {
                                Listener::secure(socket, bind_address.protocols, clients)
                            }
                            _ => Listener::plain(socket, bind_address.protocols),
                        }
                    })
                    .collect(),
            },
        })
    }
}

/// Returns the connector to peers. It needs no open port, because a member in repair has none.
pub(crate) fn connector(config: &Config) -> anyhow::Result<Arc<dyn peer::Connector>> {
    Ok(Arc::new(PeerConnector {
        tls: net::tls::Client::new(peer_tls(config)?).context("peer TLS")?,
        local: local_address(config),
        pool: peer::Pool::default(),
    }))
}

/// Checks the URLs without listening. With `is_local`, also checks that this machine has their addresses.
pub(crate) fn check(config: &Config, is_local: bool) -> anyhow::Result<()> {
    check_overlaps(config)?;
    let mut urls = tcp_urls(config).filter(|_| is_local);
    urls.try_for_each(|(flag, url)| listen::check_local(url).context(flag))
}

/// Returns all URLs with a TCP port, and their flags.
fn tcp_urls(config: &Config) -> impl Iterator<Item = (&'static str, &Address)> {
    let lists = [
        ("--listen-peer-urls", &config.listen_peer),
        ("--listen-client-urls", &config.listen_client),
        ("--listen-client-http-urls", &config.listen_client_http),
        ("--listen-metrics-urls", &config.listen_metrics),
    ];
    let urls = (lists.into_iter()).flat_map(|(flag, urls)| urls.iter().map(move |url| (flag, url)));
    urls.filter(|(_, url)| !url.is_unix())
}

/// Rejects two URLs that need the same port. The kernel's error would blame this process as if it were another one.
fn check_overlaps(config: &Config) -> anyhow::Result<()> {
    let mut earlier: Vec<(&str, &Address, IpAddr)> = Vec::new();
    for (flag, url) in tcp_urls(config).filter(|(_, url)| url.port != 0 && !config.reuse_port) {
        let ip = listen::resolve(url).context(flag)?.ip();
        // 0.0.0.0 gives up IPv6 if another socket needs it.
        let covers = |a: IpAddr, b: IpAddr| a == b || (a.is_unspecified() && (a.is_ipv6() || b.is_ipv4()));
        for &(other_flag, other, other_ip) in earlier.iter().filter(|(_, other, _)| other.port == url.port) {
            let shares_socket =
                flag == other_flag && flag.contains("client") && url.socket() == other.socket();
            if !shares_socket && (covers(ip, other_ip) || covers(other_ip, ip)) {
                bail!(
                    "{other_flag} {other} and {flag} {url} need the same port on the same address; remove one of them, or \
                     choose another port"
                );
            }
        }
        earlier.push((flag, url, ip));
    }
    Ok(())
}

/// Returns whether a URL means all addresses. Such a URL is bound last, so that `[::1]` can have the same port.
fn is_wildcard(address: &Address) -> bool {
    ["", "0.0.0.0"].contains(&&*address.host)
}

/// Addresses to bind. An `http` and an `https` URL with the same port share one socket.
#[derive(Default)]
struct BindAddresses(BTreeMap<String, (Address, BindAddress)>);

#[derive(Clone, Copy)]
struct BindAddress {
    protocols: AllowedProtocols,
    secure: bool,
    plain: bool,
}

impl BindAddress {
    fn new(address: &Address, protocols: AllowedProtocols) -> BindAddress {
        BindAddress {
            protocols,
            secure: address.scheme.is_tls(),
            plain: !address.scheme.is_tls(),
        }
    }
}

impl BindAddresses {
    fn add(&mut self, address: &Address, protocols: AllowedProtocols) {
        let new = BindAddress::new(address, protocols);
        let entry = self
            .0
            .entry(address.bind_target())
            .or_insert_with(|| (address.clone(), new));
        entry.1.secure |= new.secure;
        entry.1.plain |= new.plain;
    }

    fn bind(
        self,
        options: listen::Options,
        chosen_ports: &mut ChosenPorts,
    ) -> anyhow::Result<Vec<(BindAddress, gateway::Accept)>> {
        let mut addresses: Vec<_> = self.0.into_values().collect();
        addresses.sort_by_key(|(address, _)| is_wildcard(address));
        addresses
            .into_iter()
            .map(|(address, bind_address)| {
                let socket = bind(&address, options)?;
                chosen_ports.record(&address, &socket)?;
                Ok((bind_address, socket))
            })
            .collect()
    }
}

/// Returns the TLS acceptor for clients, or `None` if no URL uses TLS.
fn client_tls(config: &Config) -> anyhow::Result<Option<Arc<dyn Secure>>> {
    let endpoint = &config.security.client;
    let client = config.listen_client.iter().chain(&config.listen_client_http);
    let secure = client
        .clone()
        .chain(&config.listen_metrics)
        .any(|address| address.scheme.is_tls());
    let hosts: Vec<_> = client.map(|address| address.host.clone()).collect();
    let tls = with_certificate(endpoint, "client", config, &hosts)?;
    if !secure || tls.certificate.is_none() {
        return Ok(None);
    }
    log_start(endpoint, "starting with client TLS");
    let server = net::tls::Server::new(tls).context("client TLS")?;
    Ok(Some(Arc::new(ClientTlsAcceptor(server))))
}

fn peer_tls(config: &Config) -> anyhow::Result<net::tls::Options> {
    let endpoint = &config.security.peer;
    if endpoint.has_certificate() {
        log_start(endpoint, "starting with peer TLS");
    }
    let hosts: Vec<_> = config
        .listen_peer
        .iter()
        .map(|address| address.host.clone())
        .collect();
    with_certificate(endpoint, "peer", config, &hosts)
}

fn log_start(endpoint: &TlsEndpointConfig, message: &'static str) {
    info!(
        "tls-info" = endpoint.summary(),
        "auto-tls" = endpoint.auto,
        "{message}"
    );
}

/// Returns the TLS options with a generated certificate if auto TLS is enabled and no certificate is given.
fn with_certificate(
    endpoint: &TlsEndpointConfig,
    name: &str,
    config: &Config,
    hosts: &[String],
) -> anyhow::Result<net::tls::Options> {
    if !endpoint.auto {
        return Ok(endpoint.tls.clone());
    }
    if endpoint.tls.certificate.is_some() {
        warn!("ignoring {name} auto TLS since certs given");
        return Ok(endpoint.tls.clone());
    }
    #[expect(
        clippy::disallowed_methods,
        reason = "a certificate says from when on it is valid"
    )]
    let now = SystemTime::now();
    let dir = config.data_dir.join("fixtures").join(name);
    let made = net::tls::self_signed(&dir, hosts, config.security.self_signed_years, now)
        .with_context(|| format!("failed to get {name} self-signed certs"))?;
    Ok(net::tls::Options {
        certificate: made.certificate,
        insecure_skip_verify: made.insecure_skip_verify,
        // Unlike in etcd, clients are still checked against the CA, the allowed names and the CRL.
        ..endpoint.tls.clone()
    })
}

/// Implements the feature SetMemberLocalAddr: connects to peers from an address that this member advertises, and that
/// its certificate therefore names.
fn local_address(config: &Config) -> Option<IpAddr> {
    if !config.features.is_enabled("SetMemberLocalAddr") {
        return None;
    }
    let found = config
        .advertise_peer
        .iter()
        .filter_map(|address| address.host.parse::<IpAddr>().ok())
        .find(|address| !address.is_loopback() && !address.is_unspecified());
    match found {
        Some(address) => info!(LocalAddr = address.to_string(), "setting member local address"),
        None => warn!("unable to set a member local address due to lack of suitable local addresses"),
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_that_need_the_same_port_are_named() {
        for (urls, overlap) in [
            ("http://127.0.0.1:7,http://localhost:7", true),
            ("http://0.0.0.0:7,http://127.0.0.1:7", true),
            ("http://0.0.0.0:7,http://[::]:7", true),
            ("http://127.0.0.1:2380", true),
            ("http://0.0.0.0:7,http://[::1]:7", false),
            ("http://127.0.0.1:7,http://127.0.0.2:7", false),
            ("http://127.0.0.1:7,https://127.0.0.1:7", false),
            ("http://127.0.0.1:0,http://localhost:0", false),
        ] {
            let flags = [
                "--auto-tls",
                "--unsafe-allow=plain-listener",
                "--advertise-client-urls=http://a:1",
                "--listen-client-urls",
                urls,
            ];
            let result = check_overlaps(&crate::configure(flags).unwrap().0);
            assert_eq!(
                result.is_err_and(|error| error.to_string().contains("same port")),
                overlap,
                "{urls}"
            );
        }
    }
}
