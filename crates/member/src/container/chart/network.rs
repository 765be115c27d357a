//! Asks other pods for their state, and reports that of this one.

use super::rules::release::Release;
use super::rules::reply::{Answer, Lookup, State, VolumeProbe, are_all_pods};
use super::rules::start::FOUNDER;
use super::rules::stop::PeerProbe;
use bytes::Bytes;
use dns_lookup::LookupErrorKind;
use futures::future::join_all;
use http::header::HOST;
use http::{Request, Response};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;
use tracing::warn;

/// Time limit of a lookup, a connection attempt, or a request.
const PATIENCE: Duration = Duration::from_secs(3);
/// Size of a response in bytes: far above that of the metrics.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// The limit of the chart's `replicaCount`.
const REPLICAS_MAX: u32 = 9;
const METRICS_PORT: u16 = 2381;
/// Lookups in a row that must deny a name. They can reach different DNS servers.
const DENIALS: usize = 3;

/// Asks the resolver once. The error is never [`Lookup::Found`].
async fn resolve(name: String) -> Result<Vec<IpAddr>, Lookup> {
    let lookup = spawn_blocking(move || dns_lookup::lookup_host(&name).map(Vec::from_iter));
    match timeout(PATIENCE, lookup).await {
        Ok(Ok(Ok(addresses))) => Ok(addresses),
        Ok(Ok(Err(error))) if matches!(error.kind(), LookupErrorKind::NoName) => Err(Lookup::Missing),
        _ => Err(Lookup::Failed),
    }
}

async fn address_of(host: &str) -> Option<IpAddr> {
    resolve(host.into()).await.ok()?.first().copied()
}

/// Looks up a name without the search domains, whose servers may fail or deny it for reasons of their own.
async fn look_up_absolute(host: &str) -> Lookup {
    resolve(format!("{host}.")).await.err().unwrap_or(Lookup::Found)
}

/// Returns whether the DNS has a name that exists in every Kubernetes cluster.
pub(super) async fn knows_kubernetes(release: &Release) -> bool {
    let cluster_domain = release.domain.splitn(4, '.').last().unwrap_or_default();
    let name = format!("kubernetes.default.svc.{cluster_domain}");
    look_up_absolute(&name).await == Lookup::Found || address_of(&name).await.is_some()
}

/// Looks up a name of the release.
pub(super) async fn look_up(release: &Release, host: &str) -> Lookup {
    if address_of(host).await.is_some() {
        return Lookup::Found;
    }
    let mut attempts = Vec::new();
    while attempts.len() < DENIALS && attempts.iter().all(|attempt| *attempt == Lookup::Missing) {
        attempts.push(look_up_absolute(host).await);
    }
    // A pod finds its own name in /etc/hosts, so the founder needs no more than the denials.
    let knows_cluster = address_of(&release.host(FOUNDER)).await.is_some() || knows_kubernetes(release).await;
    let control = if knows_cluster {
        Lookup::Found
    } else {
        Lookup::Failed
    };
    Lookup::conclude(&attempts, control)
}

/// Returns the first `count` pods, and those that follow them in the DNS.
pub(super) async fn pods(release: &Release, mut count: u32) -> std::ops::Range<u32> {
    // Bounded, because a search domain with a wildcard has an address for every name.
    let limit = count.saturating_add(4 * REPLICAS_MAX);
    while count < limit && address_of(&release.host(count)).await.is_some() {
        count += 1;
    }
    0..count
}

async fn get(address: Option<IpAddr>, host: &str, port: u16, path: &str) -> Answer {
    let request = Request::get(path).header(HOST, format!("{host}:{port}"));
    let (Some(address), Ok(request)) = (address, request.body(Bytes::new())) else {
        return Answer::Unreachable;
    };
    let socket = match timeout(PATIENCE, TcpStream::connect((address, port))).await {
        Ok(Ok(socket)) => socket,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return Answer::Refused,
        _ => return Answer::Unreachable,
    };
    match timeout(
        PATIENCE,
        net::http1::exchange(socket, request, RESPONSE_BYTES_MAX),
    )
    .await
    {
        Ok(Ok(response)) => Answer::Response {
            status: response.status().as_u16(),
            body: String::from_utf8_lossy(response.body()).into_owned(),
        },
        _ => Answer::Silent,
    }
}

/// Sends a request to the metrics port of this pod's member.
pub(super) async fn get_own(path: &str) -> Answer {
    get(Some(Ipv4Addr::LOCALHOST.into()), "localhost", METRICS_PORT, path).await
}

/// Asks every pod that the release can have whether its volume is empty.
pub(super) async fn probe_volumes(release: &Release) -> Vec<VolumeProbe> {
    let probe = async |pod| {
        let host = release.host(pod);
        let lookup = look_up(release, &host).await;
        let addresses = match lookup {
            Lookup::Found => resolve(host.clone()).await.unwrap_or_default(),
            Lookup::Missing | Lookup::Failed => Vec::new(),
        };
        let answer = get(addresses.first().copied(), &host, State::Empty.port(), "/").await;
        (VolumeProbe { pod, lookup, answer }, addresses)
    };
    // Including the first pod without an address, because its lookup may only have failed.
    let last = pods(release, release.replicas.max(REPLICAS_MAX)).await.end;
    let (results, service) = tokio::join!(join_all((0..=last).map(probe)), resolve(release.domain.clone()));
    let (mut probes, found): (Vec<VolumeProbe>, Vec<Vec<IpAddr>>) = results.into_iter().unzip();
    if are_all_pods(&found.concat(), &service.unwrap_or_default()) {
        for probe in probes.iter_mut().filter(|probe| probe.lookup == Lookup::Failed) {
            probe.lookup = Lookup::Missing;
        }
    }
    probes
}

/// Asks a pod about its member and its deletion. The name is resolved once, so that all answers come from the same pod.
pub(super) async fn probe_peer(host: String) -> PeerProbe {
    let address = address_of(&host).await;
    let ask = |port, path| get(address, &host, port, path);
    let (ready, metrics) = tokio::join!(ask(METRICS_PORT, "/readyz"), ask(METRICS_PORT, "/metrics"));
    let (staying, terminating) = tokio::join!(
        ask(State::Staying.port(), "/"),
        ask(State::Terminating.port(), "/")
    );
    PeerProbe {
        ready,
        metrics,
        staying,
        terminating,
    }
}

/// Reports a state on its port. Dropping the future closes the port and all its connections.
pub(super) async fn report(host: &str, state: State) -> Infallible {
    let port = state.port();
    match crate::listen::bind_host_port(&format!("0.0.0.0:{port}")) {
        Ok(listener) => serve(listener, state.report(host)).await,
        Err(error) => {
            warn!(port, %error, "cannot report the state of this pod; other pods may wait for it");
            std::future::pending().await
        }
    }
}

async fn serve(listener: TcpListener, body: String) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        let (socket, _) = net::accept("state", || listener.accept()).await;
        while connections.try_join_next().is_some() {}
        let body = body.clone();
        let reply = service_fn(move |_| std::future::ready(Ok::<_, Infallible>(Response::new(body.clone()))));
        let mut server = hyper::server::conn::http1::Builder::new();
        let connection = server
            .keep_alive(false)
            .serve_connection(TokioIo::new(socket), reply);
        connections.spawn(timeout(PATIENCE, connection));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the rules get an accepted connection as a reply, or as a closed port.
    #[tokio::test]
    async fn a_sidecar_differs_from_a_reply_and_from_a_closed_port() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let ask = || get(Some(address.ip()), "pod", address.port(), "/");
        let (answer, ()) = tokio::join!(ask(), async { drop(listener.accept().await) });
        assert_eq!(answer, Answer::Silent);
        tokio::select! {
            answer = ask() => assert_eq!(answer.body(), Some("reply")),
            never = serve(listener, "reply".into()) => match never {},
        }
        assert_eq!(ask().await, Answer::Refused);
    }
}
