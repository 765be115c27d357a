//! An HTTP/2 connection to an endpoint, opened by the first request or ahead of it.

use crate::connection_failure::DEADLINE_EXCEEDED;
use crate::options::{Address, Endpoint, Options};
use crate::{Error, Result};
use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::AlertDescription;
use rustls::pki_types::ServerName;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::Channel;

/// Minimum time between pings, as in grpc-go. Servers disconnect clients that ping more often than every few seconds.
const PING_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The largest window of HTTP/2, so that streams that nobody reads cannot hold up the renewals of leases.
pub(crate) const CONNECTION_WINDOW: u32 = (1 << 31) - 1;

/// The last TLS alert from a server, until [`LastTlsAlert::take`]. With TLS 1.3 the handshake is over for the client before
/// the server checks the client's certificate. The alert then arrives in place of the response, and the transport only
/// reports that the connection was closed.
#[derive(Clone, Default)]
pub(crate) struct LastTlsAlert(Arc<Mutex<Option<AlertDescription>>>);

impl LastTlsAlert {
    pub(crate) fn take(&self) -> Option<AlertDescription> {
        self.0.lock().ok()?.take()
    }

    fn record(&self, error: &io::Error) {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        if let (Some(rustls::Error::AlertReceived(alert)), Ok(mut last)) = (cause, self.0.lock()) {
            *last = Some(*alert);
        }
    }
}

/// Maximum age of a connection that was opened ahead. Servers close idle connections, so an older one is replaced.
const OPENED_AHEAD_MAX: Duration = Duration::from_secs(1);

/// Opens sockets to one endpoint.
#[derive(Clone)]
pub(crate) struct Dialer {
    address: Address,
    encryption: Option<(Arc<net::tls::Client>, ServerName<'static>)>,
    timeout: Duration,
    alert: LastTlsAlert,
    /// Opened by [`Dialer::open_ahead`], for the first request.
    opened: Arc<Mutex<Option<(Socket, Instant)>>>,
}

impl Dialer {
    /// Parses an endpoint and loads the certificates. `protocol` is for ALPN.
    pub(crate) fn new(endpoint: &str, options: &Options, protocol: &str) -> Result<Dialer> {
        let parsed = Endpoint::parse(endpoint)?;
        if options.has_secret() {
            options.check_secrecy(endpoint)?;
        }
        let mut dialer = Dialer {
            address: parsed.address,
            encryption: None,
            timeout: match options.dial_timeout {
                Duration::ZERO => Duration::MAX,
                timeout => timeout,
            },
            alert: LastTlsAlert::default(),
            opened: Arc::default(),
        };
        if parsed.tls.unwrap_or(options.tls.is_some()) {
            let settings = options.tls.clone().unwrap_or_default();
            let uri: Uri = format!("https://{}", dialer.authority())
                .parse()
                .map_err(|_| invalid(endpoint, "not host:port".into()))?;
            let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
            let name = settings.server_name.as_deref().unwrap_or(host).to_owned();
            let name = ServerName::try_from(name).map_err(|error| invalid(endpoint, error.to_string()))?;
            dialer.encryption = Some((Arc::new(super::tls::open(&settings, &[protocol])?), name));
        }
        Ok(dialer)
    }

    /// Returns the server's name in requests.
    pub(crate) fn authority(&self) -> &str {
        match &self.address {
            Address::Tcp(address) => address,
            Address::Unix(_) => "localhost",
        }
    }

    /// Opens a socket for the first request. Returns the reason of a failure.
    pub(crate) async fn open_ahead(&self) -> Result<(), String> {
        let socket = match tokio::time::timeout(self.timeout, self.connect()).await {
            Ok(Ok(socket)) => socket,
            Ok(Err(error)) => {
                // The returned reason already contains the alert.
                self.alert.take();
                return Err(reason(&error));
            }
            Err(_) => {
                let waited = self.timeout;
                return Err(format!("{DEADLINE_EXCEEDED} (no response within {waited:?})"));
            }
        };
        if let Ok(mut opened) = self.opened.lock() {
            *opened = Some((socket, Instant::now()));
        }
        Ok(())
    }

    /// Returns the time limit of a connection attempt.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(crate) fn alert(&self) -> &LastTlsAlert {
        &self.alert
    }

    pub(crate) async fn socket(self) -> io::Result<TokioIo<Socket>> {
        let opened = self.opened.lock().ok().and_then(|mut opened| opened.take());
        let socket = match opened {
            Some((socket, at)) if at.elapsed() < OPENED_AHEAD_MAX => socket,
            _ => self.connect().await?,
        };
        Ok(TokioIo::new(socket))
    }

    pub(crate) async fn connect(&self) -> io::Result<Socket> {
        let plain = match &self.address {
            Address::Tcp(address) => {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                Plain::Tcp(stream)
            }
            Address::Unix(path) => Plain::Unix(UnixStream::connect(path).await?),
        };
        let Some((config, name)) = &self.encryption else {
            return Ok(Socket::Plain(plain));
        };
        let config = config.config().map_err(io::Error::other)?;
        let connecting = TlsConnector::from(config).connect(name.clone(), plain);
        let stream = connecting.await.inspect_err(|error| self.alert.record(error));
        let stream = stream.map_err(net::tls::explain_rejection)?;
        Ok(Socket::Tls(AlertRecorder {
            stream: Box::new(stream),
            alert: Some(self.alert.clone()),
        }))
    }
}

/// Formats an error without its OS error code, in lower case for use within a sentence.
fn reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_lowercase().chain(chars).collect(),
        None => String::new(),
    }
}

/// Returns a bare connection, for programs that forward the requests of others. It is opened by the first request, and
/// again after a failure.
pub fn open_channel(endpoint: &str, options: &Options) -> Result<Channel> {
    let dialer = Dialer::new(endpoint, options, "h2")?;
    Ok(lazy_channel(&transport(endpoint, &dialer, options)?, &dialer))
}

/// Returns a channel that connects when first used, and reconnects after a failure.
pub(crate) fn lazy_channel(transport: &tonic::transport::Endpoint, dialer: &Dialer) -> Channel {
    let dialer = dialer.clone();
    transport.connect_with_connector_lazy(tower::service_fn(move |_: Uri| dialer.clone().socket()))
}

/// Returns the settings of HTTP/2 for the connections of a dialer.
pub(crate) fn transport(
    endpoint: &str,
    dialer: &Dialer,
    options: &Options,
) -> Result<tonic::transport::Endpoint> {
    let invalid = |reason: String| invalid(endpoint, reason);
    // The transport rejects `https` without its own TLS. It gets an `http` URL, and the real scheme as the origin.
    let (authority, origin) = (dialer.authority(), origin(endpoint, dialer)?);
    let mut target = Channel::from_shared(format!("http://{authority}"))
        .map_err(|error| invalid(error.to_string()))?
        .user_agent(user_agent(options))
        .map_err(|error| invalid(error.to_string()))?
        .origin(origin)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // Each late frame of a canceled call counts as an error, and by default 1,024 of them close the connection.
        .http2_max_local_error_reset_streams(None)
        .tcp_nodelay(true);
    if !options.dial_timeout.is_zero() {
        target = target.connect_timeout(options.dial_timeout);
    }
    if let Some((interval, timeout)) = options.keep_alive {
        target = target
            .http2_keep_alive_interval(ping_interval(interval))
            .keep_alive_while_idle(options.keep_alive_while_idle)
            .keep_alive_timeout(timeout);
    }
    Ok(target)
}

/// Returns the scheme and the authority of requests.
pub(crate) fn origin(endpoint: &str, dialer: &Dialer) -> Result<Uri> {
    let scheme = if dialer.encryption.is_some() {
        "https"
    } else {
        "http"
    };
    let origin = format!("{scheme}://{}", dialer.authority());
    origin
        .parse()
        .map_err(|_| invalid(endpoint, "not host:port".into()))
}

/// A member sends only those clients to other members that it knows to cope.
pub(crate) fn user_agent(options: &Options) -> &'static str {
    match options.endpoints.len() {
        0 | 1 => "quorate-client/single",
        _ => "quorate-client/failover",
    }
}

pub(crate) fn ping_interval(wanted: Duration) -> Duration {
    wanted.max(PING_INTERVAL_MIN)
}

fn invalid(endpoint: &str, reason: String) -> Error {
    Error::Endpoint {
        endpoint: endpoint.to_owned(),
        reason,
    }
}

pub(crate) enum Plain {
    Tcp(TcpStream),
    Unix(UnixStream),
}

pub(crate) enum Socket {
    Plain(Plain),
    Tls(AlertRecorder),
}

/// A TLS connection that records the server's alerts.
pub(crate) struct AlertRecorder {
    stream: Box<TlsStream<Plain>>,
    /// `None` once the server has sent data. A later alert does not mean that requests were not processed.
    alert: Option<LastTlsAlert>,
}

impl AsyncRead for AlertRecorder {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let read = Pin::new(&mut this.stream).poll_read(cx, buf);
        match (&read, &this.alert) {
            (Poll::Ready(Err(error)), Some(alert)) => alert.record(error),
            (Poll::Ready(Ok(())), Some(alert)) if !buf.filled().is_empty() => {
                alert.take();
                this.alert = None;
            }
            _ => {}
        }
        read
    }
}

impl AsyncWrite for AlertRecorder {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

macro_rules! forward {
    ($type:ident: $($variant:ident),*) => {
        impl AsyncRead for $type {
            fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
                match self.get_mut() { $($type::$variant(io) => Pin::new(io).poll_read(cx, buf),)* }
            }
        }

        impl AsyncWrite for $type {
            fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
                match self.get_mut() { $($type::$variant(io) => Pin::new(io).poll_write(cx, buf),)* }
            }

            fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match self.get_mut() { $($type::$variant(io) => Pin::new(io).poll_flush(cx),)* }
            }

            fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match self.get_mut() { $($type::$variant(io) => Pin::new(io).poll_shutdown(cx),)* }
            }
        }
    };
}

forward!(Plain: Tcp, Unix);
forward!(Socket: Plain, Tls);
