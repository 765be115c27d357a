//! TLS on the member's sockets: handshakes with clients and peers, and outgoing connections to peers.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use gateway::{Accept, PrefaceTimeout, Secure, Socket, TlsConnection};
use net::tls::{Certificate, Resolver, RevocableStream, Revocations};
use peer::{BoxIo, Connector, IncomingConnection};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use url::Url;

/// Time for a peer to send the first bytes of its protocol.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for a rejected client to read the TLS alert.
const ALERT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Performs TLS handshakes with clients.
pub(crate) struct ClientTlsAcceptor(pub net::tls::Server);

impl Secure for ClientTlsAcceptor {
    fn handshake(&self, socket: Socket) -> Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>> {
        let acceptor = TlsAcceptor::from(self.0.config());
        let revocations = self.0.revocations();
        let from = socket.peer_addr();
        Box::pin(async move {
            let stream = accept(acceptor, socket, &revocations, from).await?;
            let certificate = stream
                .get_ref()
                .get_ref()
                .1
                .peer_certificates()
                .and_then(<[_]>::first);
            let certificate = certificate.and_then(Certificate::parse);
            Ok(TlsConnection {
                stream: Box::new(stream),
                validity: certificate
                    .as_ref()
                    .map(|certificate| certificate.not_before..=certificate.not_after),
                common_name: certificate.and_then(|certificate| certificate.common_name),
            })
        })
    }
}

/// Performs a handshake. After a failure, reads until the client closes, so that it receives the alert. A client sends
/// its first request right behind its certificate, and closing a socket with unread data resets the connection, which
/// discards the alert.
async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
    acceptor: TlsAcceptor,
    socket: S,
    revocations: &Revocations,
    from: Option<SocketAddr>,
) -> io::Result<RevocableStream<TlsStream<S>>> {
    let handshake = async {
        let (error, mut socket) = match acceptor.accept(socket).into_fallible().await {
            Ok(stream) => return Ok(stream),
            Err(failed) => failed,
        };
        let flush_alert = async {
            let mut discarded = [0; 1024];
            if socket.shutdown().await.is_ok() {
                while matches!(socket.read(&mut discarded).await, Ok(1..)) {}
            }
        };
        let _ = tokio::time::timeout(ALERT_FLUSH_TIMEOUT, flush_alert).await;
        Err(error)
    };
    let stream = net::tls::explain_handshake(handshake).await?;
    Ok(revocations.guard(stream, |stream| stream.get_ref().1, from))
}

/// TLS requirements for incoming peer connections.
pub(crate) struct PeerTlsAcceptor {
    /// Certificates and trusted CAs.
    pub(crate) tls: net::tls::Server,
    /// Do not require that a peer's address is named in its certificate.
    pub(crate) skip_san_verification: bool,
}

/// Accepts connections from peers, with TLS if an acceptor is given.
pub(crate) fn accept_peers(
    accept: Accept,
    tls_acceptor: Option<Arc<PeerTlsAcceptor>>,
) -> BoxStream<'static, io::Result<IncomingConnection>> {
    match accept {
        Accept::Tcp(listener) => {
            futures::stream::unfold((listener, tls_acceptor), |(listener, tls_acceptor)| async move {
                let accepted = listener.accept().await.map(|(stream, from)| IncomingConnection {
                    remote_addr: SocketAddr::new(from.ip().to_canonical(), from.port()).to_string(),
                    handshake: Box::pin(tcp_peer(stream, from, tls_acceptor.clone())),
                });
                Some((accepted, (listener, tls_acceptor)))
            })
            .boxed()
        }
        Accept::Unix(listener) => {
            futures::stream::unfold((listener, tls_acceptor), |(listener, tls_acceptor)| async move {
                let accepted = listener.accept().await.map(|(stream, _)| IncomingConnection {
                    remote_addr: "unix".to_owned(),
                    handshake: Box::pin(unix_peer(stream, tls_acceptor.clone())),
                });
                Some((accepted, (listener, tls_acceptor)))
            })
            .boxed()
        }
    }
}

async fn tcp_peer(
    stream: TcpStream,
    from: SocketAddr,
    tls_acceptor: Option<Arc<PeerTlsAcceptor>>,
) -> io::Result<BoxIo> {
    stream.set_nodelay(true)?;
    let stream = peer::accepted_socket(stream);
    let Some(tls_acceptor) = tls_acceptor else {
        return Ok(Box::new(PrefaceTimeout::new(stream, PREFACE_TIMEOUT)));
    };
    let acceptor = TlsAcceptor::from(tls_acceptor.tls.config());
    let stream = accept(acceptor, stream, &tls_acceptor.tls.revocations(), Some(from)).await?;
    let certificate = stream
        .get_ref()
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    if let Some(certificate) = certificate.and_then(Certificate::parse)
        && !tls_acceptor.skip_san_verification
    {
        check_origin(certificate, from.ip()).await?;
    }
    Ok(Box::new(PrefaceTimeout::new(stream, PREFACE_TIMEOUT)))
}

async fn unix_peer(stream: UnixStream, tls_acceptor: Option<Arc<PeerTlsAcceptor>>) -> io::Result<BoxIo> {
    let Some(tls_acceptor) = tls_acceptor else {
        return Ok(Box::new(PrefaceTimeout::new(stream, PREFACE_TIMEOUT)));
    };
    let acceptor = TlsAcceptor::from(tls_acceptor.tls.config());
    let stream = accept(acceptor, stream, &tls_acceptor.tls.revocations(), None).await?;
    Ok(Box::new(PrefaceTimeout::new(stream, PREFACE_TIMEOUT)))
}

/// Checks that the certificate names the peer's address. DNS lookups run on a blocking thread; only peers with a
/// trusted certificate cause them.
async fn check_origin(certificate: Certificate, origin: IpAddr) -> io::Result<()> {
    let checked = if certificate.needs_resolver(origin) {
        tokio::task::spawn_blocking(move || certificate.check_origin(origin, &SystemResolver)).await?
    } else {
        certificate.check_origin(origin, &SystemResolver)
    };
    checked.map_err(io::Error::other)
}

/// Resolver of the operating system.
struct SystemResolver;

impl Resolver for SystemResolver {
    fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let name = dns_lookup::lookup_addr(&address)?;
        Ok(vec![name.trim_end_matches('.').to_owned()])
    }

    fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        Ok((name, 0).to_socket_addrs()?.map(|found| found.ip()).collect())
    }
}

/// Opens connections to peers: plain for `http` and `unix`, with TLS for `https` and `unixs`.
pub(crate) struct PeerConnector {
    /// Certificates and trusted CAs.
    pub(crate) tls: net::tls::Client,
    /// Local address for connections; `None` lets the system choose.
    pub(crate) local: Option<IpAddr>,
    pub(crate) pool: peer::Pool,
}

impl Connector for PeerConnector {
    fn pool(&self) -> Option<&peer::Pool> {
        Some(&self.pool)
    }

    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        self.connect_within(url, Duration::MAX)
    }

    fn connect_within(&self, url: Url, handshake_timeout: Duration) -> BoxFuture<'static, io::Result<BoxIo>> {
        let local = self.local;
        let load =
            || Ok::<_, net::tls::Error>((self.tls.revocations()?, TlsConnector::from(self.tls.config()?)));
        let connector = url.scheme().ends_with('s').then(load);
        Box::pin(async move {
            let connector = connector.transpose().map_err(io::Error::other)?;
            match (url.scheme(), connector) {
                ("http", _) => Ok(Box::new(peer::connect_tcp(&url, local).await?) as BoxIo),
                ("unix", _) => Ok(Box::new(UnixStream::connect(peer::unix_path(&url)).await?) as BoxIo),
                ("https", Some(connector)) => {
                    let host = url.host_str().unwrap_or_default();
                    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
                    let name = ServerName::try_from(host).map_err(io::Error::other)?;
                    let stream = peer::connect_tcp(&url, local).await?;
                    let to = stream.peer_addr().ok();
                    timeout(handshake_timeout, connect_tls(connector, name, stream, to)).await?
                }
                ("unixs", Some(connector)) => {
                    let host = url.host_str().unwrap_or_default().to_owned();
                    let name = ServerName::try_from(host).map_err(io::Error::other)?;
                    let stream = UnixStream::connect(peer::unix_path(&url)).await?;
                    timeout(handshake_timeout, connect_tls(connector, name, stream, None)).await?
                }
                (scheme, _) => Err(io::Error::other(format!("unsupported URL scheme {scheme}"))),
            }
        })
    }
}

async fn connect_tls<S>(
    (revocations, connector): (Revocations, TlsConnector),
    name: ServerName<'static>,
    stream: S,
    to: Option<SocketAddr>,
) -> io::Result<BoxIo>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let stream = connector
        .connect(name, stream)
        .await
        .map_err(net::tls::to_go_error)?;
    let stream = revocations.guard(stream, |stream| stream.get_ref().1, to);
    Ok(Box::new(TlsErrorAdapter(stream)))
}

/// Translates TLS errors of an established connection. In TLS 1.3, a server checks the client's certificate after the
/// client has completed its handshake, so a rejection arrives with the first read.
struct TlsErrorAdapter<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for TlsErrorAdapter<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0)
            .poll_read(cx, buf)
            .map_err(net::tls::to_go_error)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TlsErrorAdapter<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0)
            .poll_write(cx, buf)
            .map_err(net::tls::to_go_error)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0)
            .poll_write_vectored(cx, bufs)
            .map_err(net::tls::to_go_error)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0)
            .poll_flush(cx)
            .map_err(net::tls::to_go_error)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0)
            .poll_shutdown(cx)
            .map_err(net::tls::to_go_error)
    }
}
