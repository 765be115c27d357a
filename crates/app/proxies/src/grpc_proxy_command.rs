//! `quorate grpc-proxy start`: reads the flags, and starts the proxy of the crate `grpc-proxy`.

mod flags;

use crate::gateway_command;
use crate::gateway_command::Search;
use config::command_line;
use config::value;
use flags::Values;
use grpc_proxy::{Connections, Content, Listener, Proxy, Registration, Resources, serve_all};
use member::fd_budget::FdBudget;
use member::metrics;
use member::notify::ServiceManager;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tls::{Certificate, KeyPairPaths, Protocol};
use tokio::net::TcpListener;
use tracing::{info, warn};

/// Timeout of a connection attempt to the cluster, as in etcd.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command; `args` are the arguments after `grpc-proxy`.
pub fn run(args: impl IntoIterator<Item = String>) -> ExitCode {
    let values = match flags::parse(args) {
        Ok(Some(values)) => values,
        Ok(None) => return command_line::print(&flags::help()),
        Err(error) => {
            eprintln!("Error: {error}\nAll flags: quorate grpc-proxy --help");
            return ExitCode::FAILURE;
        }
    };
    let level = if values.is_set("debug") { "debug" } else { "info" };
    if let Ok(log) = logging::Options::new(level, "json", vec!["default".into()]) {
        let _ = logging::init(&log);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let result = runtime
        .map_err(text)
        .and_then(|runtime| runtime.block_on(start(&values)));
    if let Err(error) = result {
        eprintln!("{error}");
    }
    ExitCode::FAILURE
}

fn text(error: impl Display) -> String {
    error.to_string()
}

/// Starts the proxy. Returns only after an error.
async fn start(values: &Values) -> Result<(), String> {
    let registration = registration(values)?;
    let tls = listener_tls(values)?;
    let options = grpc_proxy::Options {
        cluster: cluster(values).await?,
        sync_interval: values.duration("endpoints-auto-sync-interval"),
        namespace: values.text("namespace").to_owned(),
        registration,
        connections: Connections {
            streams_max: values
                .number("max-concurrent-streams")
                .try_into()
                .unwrap_or(u32::MAX),
            ping_interval: values.duration("grpc-keepalive-interval"),
            ping_timeout: ping_timeout(values, "grpc-keepalive-timeout"),
        },
        log_calls: values.is_set("experimental-enable-grpc-logging"),
        ordered_reads: values.is_set("experimental-serializable-ordering"),
        registry: metrics::process_registry().map_err(text)?,
    };
    let address = values.text("listen-addr");
    let resources = resources(values)?;
    let mut listeners = vec![Listener::new(bind(address).await?, tls.clone(), Content::All)];
    let proxy = Proxy::new(options)?;
    proxy.start();
    let metrics_address = values.text("metrics-addr");
    if !metrics_address.is_empty() {
        let (scheme, address) = metrics_address
            .split_once("://")
            .ok_or_else(|| format!("cannot parse {metrics_address:?}: use http://HOST:PORT"))?;
        let tls = match scheme {
            "http" => None,
            _ if tls.is_some() => tls.clone(),
            _ => {
                return Err(format!(
                    "cannot listen on {metrics_address} without --cert-file and --key-file"
                ));
            }
        };
        let listener = bind(address.trim_end_matches('/')).await?;
        info!(address = metrics_address, "gRPC proxy listening for metrics");
        listeners.push(Listener::new(listener, tls, Content::Pages));
    }
    info!(address, "started gRPC proxy");
    ServiceManager::from_environment().ready(&format!("serving {address}"));
    serve_all(proxy, listeners, resources).await.map_err(text)
}

/// Returns the limits of a member. The file descriptors that it keeps for its store serve connections to the cluster.
fn resources(values: &Values) -> Result<Resources, String> {
    let mut resources = Resources::default();
    resources.connections_max = FdBudget::allocate(1).map_err(text)?.clients;
    resources.memory_max = match values.number("client-memory-bytes") {
        0 => member::system_memory::share_of_clients(1),
        bytes => usize::try_from(bytes).unwrap_or(usize::MAX),
    };
    Ok(resources)
}

async fn bind(address: &str) -> Result<TcpListener, String> {
    // Go listens on all interfaces if the host is missing.
    let full = match address.starts_with(':') {
        true => format!("[::]{address}"),
        false => address.to_owned(),
    };
    let found = tokio::net::lookup_host(full)
        .await
        .map(Iterator::collect::<Vec<SocketAddr>>);
    // `localhost` resolves to ::1 first on some machines, but its clients try 127.0.0.1 as well.
    let target = found.map(|found| found.into_iter().min_by_key(SocketAddr::is_ipv6));
    match target {
        Ok(Some(target)) => TcpListener::bind(target).await,
        Ok(None) => Err(std::io::ErrorKind::AddrNotAvailable.into()),
        Err(error) => Err(error),
    }
    .map_err(|error| format!("listen tcp {address}: {error}"))
}

/// Reads the flags for the member list. The errors are etcd's.
fn registration(values: &Values) -> Result<Registration, String> {
    let registration = Registration {
        advertised: values.text("advertise-client-url").to_owned(),
        prefix: values.text("resolver-prefix").to_owned(),
        ttl: values.text("resolver-ttl").parse().unwrap_or_default(),
    };
    let Registration {
        advertised,
        prefix,
        ttl,
    } = &registration;
    if !prefix.is_empty() && *ttl < 1 {
        return Err(format!("invalid resolver-ttl {ttl}"));
    }
    if prefix.is_empty() && *ttl > 0 {
        return Err(format!("invalid resolver-prefix {prefix:?}"));
    }
    if !prefix.is_empty() && advertised.is_empty() {
        return Err(format!("invalid advertise-client-url {advertised:?}"));
    }
    Ok(registration)
}

/// Reads the flags for connections to the cluster, and finds the members if a domain is given.
async fn cluster(values: &Values) -> Result<client::Options, String> {
    let file = |name| file(values, name);
    let search = Search {
        domain: values.text("discovery-srv").to_owned(),
        suffix: values.text("discovery-srv-name").to_owned(),
        insecure: values.is_set("insecure-discovery"),
        trusted_ca: file("cacert"),
    };
    let found = match search.domain.is_empty() {
        true => Vec::new(),
        false => gateway_command::discover(&search).await?,
    };
    let endpoints = match found.is_empty() {
        true => value::list(values.text("endpoints")),
        false => found.iter().map(discovery::Record::url).collect(),
    };
    if endpoints.is_empty() {
        return Err("no endpoints found; set --endpoints".to_owned());
    }
    let identity = pair(values, "cert", "key")?;
    if let Some(identity) = &identity {
        check_common_name(&identity.certificate)?;
    }
    let insecure_skip_verify = values.is_set("insecure-skip-tls-verify");
    if insecure_skip_verify {
        warn!("--insecure-skip-tls-verify: accepting any certificate of a member; use this only for tests");
    }
    let tls = client::Tls {
        trusted_ca: file("cacert"),
        identity: identity.map(|pair| (pair.certificate, pair.key)),
        server_name: None,
        insecure_skip_verify,
    };
    let has_tls = tls.trusted_ca.is_some() || tls.identity.is_some() || insecure_skip_verify;
    let bytes = |name, default: usize| match usize::try_from(values.number(name)) {
        Ok(0) | Err(_) => default,
        Ok(bytes) => bytes,
    };
    let defaults = client::Options::default();
    let ping_interval = values.duration("dial-keepalive-time");
    Ok(client::Options {
        endpoints,
        dial_timeout: DIAL_TIMEOUT,
        keep_alive: (!ping_interval.is_zero())
            .then(|| (ping_interval, ping_timeout(values, "dial-keepalive-timeout"))),
        keep_alive_while_idle: values.is_set("permit-without-stream"),
        request_bytes_max: bytes("max-send-bytes", defaults.request_bytes_max),
        response_bytes_max: bytes("max-recv-bytes", defaults.response_bytes_max),
        tls: has_tls.then_some(tls),
        ..defaults
    })
}

/// Rejects a certificate with a common name. Members could take it for the user of all clients that have no token.
fn check_common_name(path: &Path) -> Result<(), String> {
    let name = Certificate::load(path).map_err(text)?.common_name;
    match name.filter(|name| !name.is_empty()) {
        Some(name) => Err(format!(
            "cert has non empty Common Name ({name}): {}",
            path.display()
        )),
        None => Ok(()),
    }
}

/// Reads the flags for TLS with clients. `None` without TLS.
fn listener_tls(values: &Values) -> Result<Option<Arc<tls::Server>>, String> {
    let file = |name| file(values, name);
    let suites = value::list(values.text("listen-cipher-suites"));
    let protocol = Protocol::new(
        values.text("tls-min-version"),
        values.text("tls-max-version"),
        &suites,
    );
    let protocol = protocol.map_err(text)?;
    let certificate = pair(values, "cert-file", "key-file")?;
    let trusted_ca = file("trusted-ca-file");
    let mut options = match certificate.is_none() && trusted_ca.is_none() {
        false => tls::Options {
            certificate,
            trusted_ca,
            ..tls::Options::default()
        },
        true if values.is_set("auto-tls") => {
            let years = values
                .number("self-signed-cert-validity")
                .try_into()
                .unwrap_or(u32::MAX);
            if years == 0 {
                return Err("--self-signed-cert-validity must be at least 1 year".to_owned());
            }
            let dir = Path::new(values.text("data-dir")).join("fixtures/proxy");
            let address = values.text("listen-addr");
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            let host = host.trim_matches(['[', ']']).to_owned();
            tls::self_signed(&dir, &[host], years, now()).map_err(text)?
        }
        true => return Ok(None),
    };
    options.crl = file("client-crl-file");
    options.protocol = protocol;
    Ok(Some(Arc::new(tls::Server::new(options).map_err(text)?)))
}

/// Reads the timeout of a ping. 0 stands for the default, as in Go.
fn ping_timeout(values: &Values, name: &str) -> Duration {
    Some(values.duration(name))
        .filter(|timeout| !timeout.is_zero())
        .unwrap_or(Duration::from_secs(20))
}

#[expect(
    clippy::disallowed_methods,
    reason = "an edge: certificates are valid from the current date"
)]
fn now() -> std::time::SystemTime {
    std::time::SystemTime::now()
}

fn file(values: &Values, name: &str) -> Option<PathBuf> {
    Some(values.text(name))
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

fn pair(values: &Values, certificate: &str, key: &str) -> Result<Option<KeyPairPaths>, String> {
    match (file(values, certificate), file(values, key)) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(KeyPairPaths { certificate, key })),
        _ => Err(format!("--{certificate} and --{key} must both be set")),
    }
}
