//! `quorate grpc-proxy start`: reads the flags, and starts the proxy of the crate `proxy`.

mod flags;
mod protection;

use crate::commands::gateway_command;
use crate::commands::gateway_command::Search;
use crate::{Connections, Content, Listener, Proxy, Registration, Resources, serve_all};
use config::command_line;
use config::value;
use flags::Values;
use member::fd_budget::FdBudget;
use member::metrics;
use member::notify::ServiceManager;
use net::tls::{AllowedNames, KeyPairPaths, Protocol};
use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use support::UnsafeAllow;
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
    let level = if values.debug { "debug" } else { "info" };
    if let Ok(log) = telemetry::logging::Options::new(level, "json", vec!["default".into()]) {
        let _ = telemetry::logging::init(&log);
    }
    let runtime = crate::commands::runtime::new();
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
    let user = protection::user(values)?;
    let tls = listener_tls(values, protection::allowed_clients(values, user.clone())?)?;
    let mut cluster = cluster(values).await?;
    let mut allowed = UnsafeAllow::default();
    allowed.add_variable(&std::env::var(UnsafeAllow::VARIABLE).unwrap_or_default())?;
    protection::enforce(values, &mut cluster, &allowed)?;
    let options = crate::Options {
        cluster,
        sync_interval: values.endpoints_auto_sync_interval,
        namespace: values.namespace.clone(),
        registration,
        connections: Connections {
            streams_max: values.max_concurrent_streams.try_into().unwrap_or(u32::MAX),
            ping_interval: values.grpc_keepalive_interval,
            ping_timeout: ping_timeout(values.grpc_keepalive_timeout),
        },
        log_calls: values.experimental_enable_grpc_logging,
        ordered_reads: values.experimental_serializable_ordering,
        registry: metrics::process_registry().map_err(text)?,
    };
    let address = &values.listen_addr;
    let resources = resources(values)?;
    let mut listeners = vec![Listener::new(bind(address).await?, tls.clone(), Content::All)];
    let proxy = Proxy::new(options)?;
    proxy.start();
    let metrics_address = &values.metrics_addr;
    if !metrics_address.is_empty() {
        let (scheme, address) = metrics_address
            .split_once("://")
            .ok_or_else(|| format!("cannot parse {metrics_address:?}: use http://HOST:PORT"))?;
        let tls = match scheme {
            "http" => None,
            // The pages give no access to keys, and a scraper has a name of its own.
            _ if tls.is_some() => listener_tls(values, AllowedNames::Any)?,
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
    tokio::select! {
        result = serve_all(proxy, listeners, resources) => result.map_err(text),
        error = protection::change_of_user(values, user) => Err(error),
    }
}

/// Returns the limits of a member. The file descriptors that it keeps for its store serve connections to the cluster.
fn resources(values: &Values) -> Result<Resources, String> {
    Ok(Resources {
        connections_max: FdBudget::allocate().map_err(text)?.clients,
        memory_max: match values.client_memory_bytes {
            0 => member::system_memory::share_of_clients(1),
            bytes => usize::try_from(bytes).unwrap_or(usize::MAX),
        },
    })
}

async fn bind(address: &str) -> Result<TcpListener, String> {
    member::listen::bind_host_port(address).map_err(|error| format!("listen tcp {address}: {error}"))
}

/// Reads the flags for the member list. The errors are etcd's.
fn registration(values: &Values) -> Result<Registration, String> {
    let registration = Registration {
        advertised: values.advertise_client_url.clone(),
        prefix: values.resolver_prefix.clone(),
        ttl: values.resolver_ttl,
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
async fn cluster(values: &Values) -> Result<rpc_client::Options, String> {
    let search = Search {
        domain: values.discovery_srv.clone(),
        suffix: values.discovery_srv_name.clone(),
        insecure: values.insecure_discovery,
        trusted_ca: value::path(&values.cacert),
    };
    let found = match search.domain.is_empty() {
        true => Vec::new(),
        false => gateway_command::discover(&search).await?,
    };
    let endpoints = match found.is_empty() {
        true => values.endpoints.clone(),
        false => found.iter().map(rpc_client::discovery::Record::url).collect(),
    };
    if endpoints.is_empty() {
        return Err("no endpoints found; set --endpoints".to_owned());
    }
    let identity = pair(&values.cert, &values.key, "--cert and --key")?;
    let insecure_skip_verify = values.insecure_skip_tls_verify;
    if insecure_skip_verify {
        warn!("--insecure-skip-tls-verify: accepting any certificate of a member; use this only for tests");
    }
    let tls = rpc_client::Tls {
        trusted_ca: value::path(&values.cacert),
        identity: identity.map(|pair| (pair.certificate, pair.key)),
        server_name: None,
        insecure_skip_verify,
    };
    let has_tls = tls.trusted_ca.is_some() || tls.identity.is_some() || insecure_skip_verify;
    let bytes = |given: i64, default: usize| match usize::try_from(given) {
        Ok(0) | Err(_) => default,
        Ok(bytes) => bytes,
    };
    let defaults = rpc_client::Options::default();
    let ping_interval = values.dial_keepalive_time;
    Ok(rpc_client::Options {
        endpoints,
        dial_timeout: DIAL_TIMEOUT,
        keep_alive: (!ping_interval.is_zero())
            .then(|| (ping_interval, ping_timeout(values.dial_keepalive_timeout))),
        keep_alive_while_idle: values.permit_without_stream,
        request_bytes_max: bytes(values.max_send_bytes, defaults.request_bytes_max),
        response_bytes_max: bytes(values.max_recv_bytes, defaults.response_bytes_max),
        tls: has_tls.then_some(tls),
        ..defaults
    })
}

/// Reads the flags for TLS with clients. `None` without TLS.
fn listener_tls(values: &Values, allowed: AllowedNames) -> Result<Option<Arc<net::tls::Server>>, String> {
    let suites = values.listen_cipher_suites.clone();
    let protocol = Protocol::new(&values.tls_min_version, &values.tls_max_version, &suites);
    let protocol = protocol.map_err(text)?;
    let certificate = pair(&values.cert_file, &values.key_file, "--cert-file and --key-file")?;
    let trusted_ca = value::path(&values.trusted_ca_file);
    let mut options = match certificate {
        None if values.auto_tls => {
            let years = values.self_signed_cert_validity.try_into().unwrap_or(u32::MAX);
            if years == 0 {
                return Err("--self-signed-cert-validity must be at least 1 year".to_owned());
            }
            let dir = Path::new(&values.data_dir).join("fixtures/proxy");
            let address = values.listen_addr.as_str();
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            let host = host.trim_matches(['[', ']']).to_owned();
            net::tls::self_signed(&dir, &[host], years, now()).map_err(text)?
        }
        None if trusted_ca.is_none() => return Ok(None),
        certificate => net::tls::Options {
            certificate,
            ..net::tls::Options::default()
        },
    };
    options.trusted_ca = trusted_ca;
    options.crl = value::path(&values.client_crl_file);
    options.allowed = allowed;
    options.protocol = protocol;
    Ok(Some(Arc::new(net::tls::Server::new(options).map_err(text)?)))
}

/// Reads the timeout of a ping. 0 stands for the default, as in Go.
fn ping_timeout(given: Duration) -> Duration {
    Some(given)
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

fn pair(certificate: &str, key: &str, flags: &str) -> Result<Option<KeyPairPaths>, String> {
    match (value::path(certificate), value::path(key)) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(KeyPairPaths { certificate, key })),
        _ => Err(format!("{flags} must both be set")),
    }
}
