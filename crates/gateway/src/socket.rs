//! Listeners and the connections they accept.

pub(crate) mod handshake_memory;

use admission::client_identity::CertificateName;
use handshake_memory::{HandshakeMemory, MeteredSocket};
use rustix::net::{RecvFlags, sockopt};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

/// Protocols that a listener accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AllowedProtocols {
    /// gRPC and HTTP.
    All,
    /// Only gRPC, for client URLs next to separate HTTP URLs.
    Grpc,
    /// Only HTTP: `--listen-client-http-urls`.
    Http,
    /// Only `/metrics` and the health endpoints: `--listen-metrics-urls`.
    Metrics,
}

/// A socket on which clients connect, with its protocols and TLS settings.
pub struct Listener {
    pub(crate) socket: Accept,
    pub(crate) protocols: AllowedProtocols,
    pub(crate) handshake: Handshake,
    /// Connections wait in the kernel until this is true.
    pub(crate) accepts: Option<tokio::sync::watch::Receiver<bool>>,
    /// Most calls wait until this is true.
    pub(crate) is_open: Option<tokio::sync::watch::Receiver<bool>>,
}

/// Whether connections start with a TLS handshake.
#[derive(Clone)]
pub(crate) enum Handshake {
    /// Plain text.
    None,
    /// TLS.
    Required(Arc<dyn Secure>),
    /// TLS if the first byte starts a handshake, for an http and an https URL with the same port.
    Optional(Arc<dyn Secure>),
}

/// A bound socket.
#[derive(Debug)]
pub enum Accept {
    /// TCP.
    Tcp(TcpListener),
    /// A Unix socket.
    Unix(UnixListener),
}

impl Listener {
    /// Creates a listener for plain text connections.
    pub fn plain(socket: Accept, protocols: AllowedProtocols) -> Listener {
        Listener {
            socket,
            protocols,
            handshake: Handshake::None,
            accepts: None,
            is_open: None,
        }
    }

    /// Creates a listener for TLS connections.
    pub fn secure(socket: Accept, protocols: AllowedProtocols, secure: Arc<dyn Secure>) -> Listener {
        Listener {
            socket,
            protocols,
            handshake: Handshake::Required(secure),
            accepts: None,
            is_open: None,
        }
    }

    /// Creates a listener for both plain text and TLS connections.
    pub fn either(socket: Accept, protocols: AllowedProtocols, secure: Arc<dyn Secure>) -> Listener {
        Listener {
            socket,
            protocols,
            handshake: Handshake::Optional(secure),
            accepts: None,
            is_open: None,
        }
    }

    /// Lets connections wait until `is_open` is true, unless this listener is only for metrics and health checks.
    pub fn with_clients_after(self, is_open: tokio::sync::watch::Receiver<bool>) -> Listener {
        let is_open = (self.protocols != AllowedProtocols::Metrics).then_some(is_open);
        Listener {
            accepts: is_open.clone(),
            is_open,
            ..self
        }
    }

    /// Accepts the connections that [wait](Self::with_clients_after) as soon as `accepts` is true, and serves their
    /// requests for the status and for snapshots.
    pub fn with_operators_after(self, accepts: tokio::sync::watch::Receiver<bool>) -> Listener {
        Listener {
            accepts: self.accepts.and(Some(accepts)),
            ..self
        }
    }
}

/// Performs the TLS handshake of an accepted connection, on the thread that will serve it.
pub trait Secure: Send + Sync + 'static {
    /// Performs the handshake. The caller sets the time limit.
    fn handshake(&self, socket: Socket) -> Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>>;
}

/// A connection after its handshake.
pub struct TlsConnection {
    /// The decrypted connection.
    pub stream: Box<dyn Stream>,
    /// Common name of the verified client certificate, if there is one.
    pub common_name: Option<String>,
    /// Validity of the verified client certificate, in seconds since 1970.
    pub validity: Option<RangeInclusive<i64>>,
}

/// A bidirectional byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A client connection. Plain connections, the most common ones, need no dynamic dispatch.
pub enum Socket {
    /// TCP.
    Tcp(TcpStream),
    /// A Unix socket.
    Unix(UnixStream),
    /// TLS.
    Secured(Box<dyn Stream>),
    /// A socket for a TLS handshake.
    Metered(Box<MeteredSocket>),
}

impl Socket {
    /// Returns the address of the client, unless this is a Unix socket or the handshake is over.
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        match self {
            Socket::Tcp(stream) => stream.peer_addr().ok(),
            Socket::Metered(metered) => metered.socket.peer_addr(),
            Socket::Unix(_) | Socket::Secured(_) => None,
        }
    }
}

/// An accepted socket that is not registered with a runtime yet.
pub(crate) enum Accepted {
    Tcp(std::net::TcpStream, SocketAddr),
    Unix(std::os::unix::net::UnixStream),
}

impl Accept {
    pub(crate) async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Accept::Tcp(listener) => {
                let (stream, mut from) = listener.accept().await?;
                // A socket for both families reports an IPv4 client as `::ffff:a.b.c.d`.
                from.set_ip(from.ip().to_canonical());
                // Requests and responses are written in one piece, so Nagle's algorithm would only add latency.
                stream.set_nodelay(true)?;
                // Some sandboxes lack the options, and the connection works without them.
                let _ = enable_keepalive(&stream);
                stream.into_std().map(|stream| Accepted::Tcp(stream, from))
            }
            Accept::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                stream.into_std().map(Accepted::Unix)
            }
        }
    }
}

/// Lets the kernel probe an idle connection, with etcd's times. HTTP/1 has no other way to notice a client that has
/// vanished, or to keep the connection of a quiet watch in the table of a firewall.
fn enable_keepalive(stream: &TcpStream) -> rustix::io::Result<()> {
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(30))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(15))?;
    sockopt::set_socket_keepalive(stream, true)
}

impl Accepted {
    /// Returns the remote address, for the log.
    pub(crate) fn from(&self) -> String {
        match self {
            Accepted::Tcp(_, from) => from.to_string(),
            Accepted::Unix(_) => "unix".to_owned(),
        }
    }

    /// Returns the address that identifies the client; `None` for Unix sockets.
    pub(crate) fn client(&self) -> Option<IpAddr> {
        match self {
            Accepted::Tcp(_, from) => Some(from.ip()),
            Accepted::Unix(_) => None,
        }
    }

    /// Registers the socket with the runtime of the current thread.
    pub(crate) fn into_socket(self) -> io::Result<Socket> {
        match self {
            Accepted::Tcp(stream, _) => TcpStream::from_std(stream).map(Socket::Tcp),
            Accepted::Unix(stream) => UnixStream::from_std(stream).map(Socket::Unix),
        }
    }
}

/// First byte of a TLS handshake. HTTP starts with a letter.
const TLS_HANDSHAKE: u8 = 0x16;

impl Handshake {
    /// Performs the handshake, if there is one. Returns the connection and the result; `None` for plain text.
    pub(crate) async fn perform(
        self,
        socket: Socket,
        memory: &Arc<HandshakeMemory>,
    ) -> io::Result<(Socket, Option<ClientCertificate>)> {
        let secure = match self {
            Handshake::None => return Ok((socket, None)),
            Handshake::Required(secure) => secure,
            Handshake::Optional(secure) => {
                let first = match &socket {
                    Socket::Tcp(stream) => peek_tcp(stream).await?,
                    Socket::Unix(stream) => peek_unix(stream).await?,
                    Socket::Secured(_) | Socket::Metered(_) => None,
                };
                if first != Some(TLS_HANDSHAKE) {
                    return Ok((socket, None));
                }
                secure
            }
        };
        let secured = secure.handshake(memory.meter(socket)).await?;
        let name = secured.common_name.filter(|name| !name.is_empty());
        let certificate = ClientCertificate {
            name: name.map(|name| CertificateName(name.into())),
            validity: secured.validity,
        };
        Ok((Socket::Secured(secured.stream), Some(certificate)))
    }
}

/// Waits for the first byte and returns it without consuming it; `None` at the end of the stream.
async fn peek_tcp(stream: &TcpStream) -> io::Result<Option<u8>> {
    let mut first = [0];
    let len = stream.peek(&mut first).await?;
    Ok((len == 1).then_some(first[0]))
}

/// Like [`first_of_tcp`].
async fn peek_unix(stream: &UnixStream) -> io::Result<Option<u8>> {
    let mut first = [0];
    let look = || Ok(rustix::net::recv(stream, &mut first, RecvFlags::PEEK)?.1);
    let len = stream.async_io(Interest::READABLE, look).await?;
    Ok((len == 1).then_some(first[0]))
}

/// Result of a TLS handshake.
pub(crate) struct ClientCertificate {
    /// Common name of the verified client certificate.
    pub(crate) name: Option<CertificateName>,
    /// See [`TlsConnection::validity`].
    pub(crate) validity: Option<RangeInclusive<i64>>,
}

macro_rules! each {
    ($self:ident, $stream:ident => $call:expr) => {
        each!($self, $stream => $call, metered => &mut metered.socket)
    };
    ($self:ident, $stream:ident => $call:expr, $metered:ident => $inner:expr) => {
        match $self.get_mut() {
            Socket::Tcp($stream) => $call,
            Socket::Unix($stream) => $call,
            Socket::Secured($stream) => $call,
            Socket::Metered($metered) => {
                let $stream = $inner;
                $call
            }
        }
    };
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_read(cx, buf), metered => metered)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        each!(self, stream => Pin::new(stream).poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        each!(self, stream => Pin::new(stream).poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Socket::Tcp(stream) => stream.is_write_vectored(),
            Socket::Unix(stream) => stream.is_write_vectored(),
            Socket::Secured(stream) => stream.is_write_vectored(),
            Socket::Metered(metered) => metered.socket.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, stream => Pin::new(stream).poll_shutdown(cx))
    }
}
