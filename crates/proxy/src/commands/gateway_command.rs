//! `quorate gateway start`: a TCP proxy in front of a cluster, for clients that know only one address.

use crate::commands::tcp_proxy::TcpProxy;
use config::arguments::start_command;
use config::command_line;
use config::flag::Flag;
use config::value;
use member::notify::ServiceManager;
use rpc_client::discovery::{Record, Resolver};
use rpc_client::{Tls, tls_config};
use std::collections::HashSet;
use std::fmt::Display;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tracing::{info, warn};

const HELP: &str = "\
Forward TCP connections to the members of a cluster, for clients that know only one address.

Usage:
  quorate gateway start [FLAGS]

Example:
  quorate gateway start --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379

";

config::flags! {
    pub(crate) struct Values;

    "Flags" {
        "listen-addr" Text, "HOST:PORT", "127.0.0.1:23790" => Full, "Address to listen on";
        "endpoints" List, "URLS", "127.0.0.1:2379" => Full, "Client URLs of the members";
        "retry-delay" Duration, "TIME", "1m0s" => Full, "How long to wait before retrying a failed member";
        "discovery-srv" Text, "DOMAIN", "" => Full, "Find the members in this domain's DNS SRV records";
        "discovery-srv-name" Text, "TEXT", "" => Full, "Suffix for the SRV service name, as in _etcd-client-TEXT._tcp";
        "trusted-ca-file" Text, "FILE", "" => Full, "CA certificates for verifying discovered members";
        "insecure-discovery" Bool, "", "false" => Full, "Accept discovered members that lack TLS or a trusted certificate";
    }
}

/// Parsed command line.
#[derive(Clone, PartialEq, Debug)]
struct Options {
    listen: String,
    endpoints: Vec<String>,
    search: Search,
    retry_delay: Duration,
}

/// Search for the members of a cluster in DNS.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Search {
    /// Domain with SRV records; empty for no search.
    pub(crate) domain: String,
    /// Suffix of the service's name.
    pub(crate) suffix: String,
    /// Accept members without TLS or with an unknown certificate.
    pub(crate) insecure: bool,
    /// CA certificates that must have signed those of the members.
    pub(crate) trusted_ca: Option<PathBuf>,
}

/// Runs the command; `args` are the arguments after `gateway`.
pub fn run(args: impl IntoIterator<Item = String>) -> ExitCode {
    let options = match parse(args) {
        Ok(Some(options)) => options,
        Ok(None) => return command_line::print(&help()),
        Err(error) => {
            eprintln!("Error: {error}\nAll flags: quorate gateway --help");
            return ExitCode::FAILURE;
        }
    };
    if let Ok(log) = telemetry::logging::Options::new("info", "json", vec!["default".into()]) {
        let _ = telemetry::logging::init(&log);
    }
    let runtime = match crate::commands::runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return fail(error),
    };
    match runtime.block_on(serve(options)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(error),
    }
}

fn fail(error: impl Display) -> ExitCode {
    eprintln!("{error}");
    ExitCode::FAILURE
}

fn help() -> String {
    let line = |flag: &Flag| {
        format!(
            "  {:<27} {}\n",
            format!("--{} {}", flag.name, flag.value),
            flag.description()
        )
    };
    format!(
        "{HELP}{}:\n{}",
        FLAGS[0].group,
        FLAGS.iter().map(line).collect::<String>()
    )
}

/// Parses the arguments; returns `None` if help is requested.
fn parse(args: impl IntoIterator<Item = String>) -> Result<Option<Options>, String> {
    let Some(given) = start_command("gateway", FLAGS, args)? else {
        return Ok(None);
    };
    let values = Values::new(|name| given.get(name).map(String::as_str));
    if !values.trusted_ca_file.is_empty() && (values.discovery_srv.is_empty() || values.insecure_discovery) {
        return Err(
            "--trusted-ca-file would have no effect, because it only verifies the members that --discovery-srv finds \
             without --insecure-discovery; remove it. The gateway passes TLS through, so clients and members verify each other"
                .to_owned(),
        );
    }
    Ok(Some(Options {
        listen: values.listen_addr,
        endpoints: values.endpoints,
        search: Search {
            domain: values.discovery_srv,
            suffix: values.discovery_srv_name,
            insecure: values.insecure_discovery,
            trusted_ca: value::path(&values.trusted_ca_file),
        },
        retry_delay: values.retry_delay,
    }))
}

async fn serve(options: Options) -> Result<(), String> {
    // Raises the limit of open files, as Go's runtime does for etcd. The gateway also works with a low one.
    let _ = member::fd_budget::FdBudget::allocate();
    let endpoints = endpoints(&options).await?;
    reject_own_address(&options.listen, &endpoints).await?;
    let listener = member::listen::bind_host_port(&options.listen)
        .map_err(|error| format!("listen tcp {}: {error}", options.listen))?;
    let delay = match options.retry_delay.is_zero() {
        true => Duration::from_secs(300),
        false => options.retry_delay,
    };
    ServiceManager::from_environment().ready(&format!("forwarding {}", options.listen));
    Arc::new(TcpProxy::new(endpoints, delay))
        .run(listener, member::system_memory::available())
        .await;
    Ok(())
}

async fn endpoints(options: &Options) -> Result<Vec<Record>, String> {
    let found = match options.search.domain.is_empty() {
        true => Vec::new(),
        false => discover(&options.search).await?,
    };
    if !found.is_empty() {
        return Ok(found);
    }
    if options.search.trusted_ca.is_some() {
        return Err("no discovered member has a certificate that --trusted-ca-file verifies".to_owned());
    }
    let given: Result<Vec<_>, _> = options
        .endpoints
        .iter()
        .map(|endpoint| record(endpoint))
        .collect();
    match given? {
        given if given.is_empty() => Err("no endpoints found".to_owned()),
        given => Ok(given),
    }
}

/// Returns the members that a domain lists, without those that have no valid certificate.
pub(crate) async fn discover(search: &Search) -> Result<Vec<Record>, String> {
    let resolver = Resolver::from_system_config().map_err(|error| error.to_string())?;
    let found = resolver
        .client_endpoints(&search.domain, &search.suffix)
        .await
        .map_err(|error| error.to_string())?;
    let urls: Vec<String> = found.iter().map(Record::url).collect();
    info!(domain = search.domain, endpoints = ?urls, "discovered cluster from SRV");
    if search.insecure {
        return Ok(found);
    }
    let mut trusted = Vec::new();
    for record in found {
        match validate(&record, search).await {
            Ok(()) => trusted.push(record),
            Err(error) => warn!(
                endpoint = record.url(),
                error, "failed to validate discovered endpoint"
            ),
        }
    }
    Ok(trusted)
}

/// Checks that an endpoint has a valid TLS certificate for the domain.
async fn validate(record: &Record, search: &Search) -> Result<(), String> {
    if record.scheme != "https" {
        return Err(format!("endpoint {:?} is insecure", record.url()));
    }
    let tls = Tls {
        trusted_ca: search.trusted_ca.clone(),
        ..Tls::default()
    };
    let config = tls_config(&tls, &["h2"]).map_err(|error| error.to_string())?;
    let name =
        rustls::pki_types::ServerName::try_from(search.domain.clone()).map_err(|error| error.to_string())?;
    let stream = TcpStream::connect((record.host.as_str(), record.port))
        .await
        .map_err(|error| error.to_string())?;
    let connected = tokio_rustls::TlsConnector::from(config)
        .connect(name, stream)
        .await;
    connected.map(drop).map_err(|error| error.to_string())
}

/// Parses `host:port`, with or without a scheme.
fn record(endpoint: &str) -> Result<Record, String> {
    let address = endpoint
        .split_once("://")
        .map_or(endpoint, |(_, address)| address);
    let parsed = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    let (host, port) = parsed.ok_or_else(|| format!("error parsing endpoint {endpoint:?}"))?;
    Ok(Record {
        scheme: "http",
        host: host.to_owned(),
        port,
        priority: 0,
        weight: 0,
    })
}

/// Rejects endpoints that are the gateway's own address: it would connect to itself until no resources are left.
async fn reject_own_address(listen: &str, endpoints: &[Record]) -> Result<(), String> {
    let (host, port) = listen
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse::<u16>().ok()?)))
        .ok_or_else(|| format!("failed to validate listen address: {listen}"))?;
    let own = match host.is_empty() {
        true => HashSet::new(),
        false => addresses(host)
            .await
            .map_err(|_| format!("failed to resolve listen host: {host}"))?,
    };
    for endpoint in endpoints {
        let theirs = addresses(&endpoint.host)
            .await
            .map_err(|_| format!("failed to resolve endpoint host: {}", endpoint.host))?;
        if endpoint.port == port && !own.is_disjoint(&theirs) {
            return Err(format!(
                "SRV or endpoint ({}) should not resolve to the gateway listen addr ({listen})",
                endpoint.address()
            ));
        }
    }
    Ok(())
}

async fn addresses(host: &str) -> std::io::Result<HashSet<IpAddr>> {
    let found = tokio::net::lookup_host((host, 0)).await?;
    Ok(found.map(|address| address.ip()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(line: &str) -> Result<Option<Options>, String> {
        parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn flags_are_accepted_before_and_after_the_command() {
        let parsed = options("--endpoints=http://a:1,b:2 start --retry-delay 5s")
            .unwrap()
            .unwrap();
        assert_eq!(parsed.endpoints, ["http://a:1", "b:2"]);
        assert_eq!(parsed.retry_delay, Duration::from_secs(5));
        assert_eq!(parsed.listen, "127.0.0.1:23790");
        assert_eq!(options("").unwrap(), None);
        assert_eq!(options("start --help").unwrap(), None);
        assert!(options("stop").unwrap_err().contains("unknown command"));
        assert!(options("start --nonsense").unwrap_err().contains("unknown flag"));
    }

    /// Fault: the operator believes that the gateway checks certificates.
    #[test]
    fn a_ca_that_would_verify_nothing_is_an_error() {
        for line in ["", "--discovery-srv=a --insecure-discovery"] {
            let error = options(&format!("start --trusted-ca-file=ca {line}")).unwrap_err();
            assert!(error.contains("would have no effect"), "{error}");
        }
        assert!(options("start --trusted-ca-file=ca --discovery-srv=a").is_ok());
    }

    #[test]
    fn endpoints_may_have_a_scheme() {
        let address = |endpoint| record(endpoint).unwrap().address();
        assert_eq!(address("http://10.0.0.1:2379"), "10.0.0.1:2379");
        assert_eq!(address("localhost:2379"), "localhost:2379");
        assert_eq!(address("[::1]:2379"), "[::1]:2379");
        assert!(record("localhost").is_err());
    }

    #[tokio::test]
    async fn the_gateways_own_address_is_rejected_as_endpoint() {
        let endpoints = [record("127.0.0.1:23790").unwrap()];
        assert!(reject_own_address("localhost:23790", &endpoints).await.is_err());
        assert!(reject_own_address("127.0.0.1:23791", &endpoints).await.is_ok());
    }
}
