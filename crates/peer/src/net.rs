//! Connections between members; the extension point for TLS.

use crate::Pool;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixStream};
use url::Url;

/// Time after which an unanswered attempt to connect is replaced. The kernel would repeat it at growing intervals, and the
/// host may have another address by now.
const REDIAL_INTERVAL: Duration = Duration::from_secs(2);
/// Time after which the next address of a host is tried too, as in RFC 8305.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);

/// A connection, plain or encrypted.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// Boxed connection.
pub type BoxIo = Box<dyn Io>;

/// An accepted connection.
pub struct IncomingConnection {
    /// Remote address for log messages; empty if there is none.
    pub remote_addr: String,
    /// Completes with the connection after the TLS handshake, if any.
    pub handshake: BoxFuture<'static, io::Result<BoxIo>>,
}

/// Opens connections to peer URLs.
pub trait Connector: Send + Sync + 'static {
    /// Connects and completes any handshake that precedes HTTP. TLS must not negotiate a protocol (ALPN): the same URLs
    /// serve HTTP/1 and HTTP/2, and the listener distinguishes them by their first bytes.
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>>;

    /// Like [`Connector::connect`], but fails if the handshake alone takes longer than this.
    fn connect_within(
        &self,
        url: Url,
        _handshake_timeout: Duration,
    ) -> BoxFuture<'static, io::Result<BoxIo>> {
        self.connect(url)
    }

    /// Returns the place for connections between two HTTP/1 requests. Without one, each request opens its own.
    fn pool(&self) -> Option<&Pool> {
        None
    }
}

/// Unencrypted connections: `http://host:port` and `unix://path`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plain;

impl Connector for Plain {
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(async move {
            match url.scheme() {
                "http" => {
                    let stream = connect_tcp(&url, None).await?;
                    Ok(Box::new(stream) as BoxIo)
                }
                "unix" => Ok(Box::new(UnixStream::connect(unix_path(&url)).await?) as BoxIo),
                scheme => Err(io::Error::other(format!(
                    "URL scheme {scheme} needs a TLS configuration"
                ))),
            }
        })
    }
}

/// Opens a TCP connection to the URL's host and port, from the address `local` if given. Disables Nagle's algorithm,
/// because messages are small and must not wait for each other.
pub async fn connect_tcp(url: &Url, local: Option<IpAddr>) -> io::Result<TcpStream> {
    let host = url
        .host_str()
        .unwrap_or_default()
        .trim_start_matches('[')
        .trim_end_matches(']');
    let port = url
        .port_or_known_default()
        .ok_or_else(|| io::Error::other(format!("{url} has no port")))?;
    let stream = connect_resolved(|| resolve(host, port), host, local).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn connect_resolved<F: Future<Output = io::Result<Vec<SocketAddr>>>>(
    resolve: impl Fn() -> F,
    host: &str,
    local: Option<IpAddr>,
) -> io::Result<TcpStream> {
    loop {
        let addresses = resolve().await?;
        let attempt = first_to_accept(&addresses, host, local);
        if let Ok(result) = tokio::time::timeout(REDIAL_INTERVAL, attempt).await {
            return result;
        }
    }
}

async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(in_dialing_order(tokio::net::lookup_host((host, port)).await?))
}

/// A member binds only the IPv4 address of `localhost`, so any process can listen on `::1`. Other addresses keep the
/// resolver's order, because one that drops packets would delay every connection.
fn in_dialing_order(addresses: impl IntoIterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses = Vec::from_iter(addresses);
    addresses.sort_by_key(|address| !(address.is_ipv4() && address.ip().is_loopback()));
    addresses
}

async fn first_to_accept(
    addresses: &[SocketAddr],
    host: &str,
    local: Option<IpAddr>,
) -> io::Result<TcpStream> {
    let fits = |address: &&SocketAddr| local.is_none_or(|local| local.is_ipv4() == address.is_ipv4());
    let (mut untried, mut attempts) = (addresses.iter().filter(fits), FuturesUnordered::new());
    let mut last_error = io::Error::other(match local {
        Some(local) => format!("{host} has no address of the same family as {local}"),
        None => format!("{host} has no address"),
    });
    loop {
        attempts.extend(untried.next().map(|&address| connect_from(local, address)));
        match tokio::time::timeout(FALLBACK_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_) => {}
        }
    }
}

async fn connect_from(local: Option<IpAddr>, address: SocketAddr) -> io::Result<TcpStream> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if let Some(local) = local {
        socket.bind(SocketAddr::new(local, 0))?;
    }
    socket.connect(address).await
}

/// Returns the path of a `unix` URL. As in etcd, `unix://name:port` is the file `name:port` in the working directory.
pub fn unix_path(url: &Url) -> String {
    let mut path = url.host_str().unwrap_or_default().to_owned();
    if let Some(port) = url.port() {
        path.push_str(&format!(":{port}"));
    }
    path.push_str(url.path().trim_end_matches('/'));
    path
}

/// Accepts unencrypted TCP connections.
pub fn accept_tcp(listener: TcpListener) -> BoxStream<'static, io::Result<IncomingConnection>> {
    futures::stream::unfold(listener, |listener| async move {
        let accepted = listener.accept().await.map(|(stream, from)| {
            let ready = stream
                .set_nodelay(true)
                .map(|()| Box::new(crate::accepted_socket(stream)) as BoxIo);
            IncomingConnection {
                remote_addr: from.to_string(),
                handshake: Box::pin(std::future::ready(ready)),
            }
        });
        Some((accepted, listener))
    })
    .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a process on `::1` responds instead of the member at `localhost`.
    #[test]
    fn localhost_is_dialed_where_a_member_listens() {
        let parse = |addresses: [&str; 2]| addresses.map(|it| it.parse::<SocketAddr>().unwrap());
        let (local, remote) = (
            parse(["[::1]:1", "127.0.0.1:1"]),
            parse(["[fd00::1]:1", "10.0.0.1:1"]),
        );
        assert_eq!(in_dialing_order(local), [local[1], local[0]]);
        assert_eq!(in_dialing_order(remote), remote);
    }

    /// Returns an address that drops attempts to connect, because the queue of its listener is full.
    async fn silent_address() -> (SocketAddr, TcpListener, TcpStream) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        (address, listener, TcpStream::connect(address).await.unwrap())
    }

    /// Fault: a member waits for the silent former address of a peer until its own, longer timeout.
    #[tokio::test]
    async fn a_silent_address_is_resolved_again() {
        let (former, _silent, _queued) = silent_address().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let present = listener.local_addr().unwrap();
        let next = std::cell::Cell::new(former);
        let resolve = || std::future::ready(Ok(vec![next.replace(present)]));
        let stream = connect_resolved(resolve, "peer", None).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), present);
    }

    /// Fault: a host is never reached if its first address drops packets, as with a broken IPv6 route.
    #[tokio::test]
    async fn every_address_of_a_host_is_tried() {
        let (silent, _silent, _queued) = silent_address().await;
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let refusing = closed.local_addr().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open = listener.local_addr().unwrap();
        for local in [None, Some(open.ip())] {
            let stream = first_to_accept(&[silent, refusing, open], "peer", local).await;
            assert_eq!(stream.unwrap().peer_addr().unwrap(), open);
            let error = first_to_accept(&[refusing], "peer", local).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        }
    }
}
