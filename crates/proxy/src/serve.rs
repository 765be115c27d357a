//! Listeners. Their connections are served by the transport of members, with its limits on time, frames and memory.

use crate::proxy::Proxy;
use crate::{pages, route};
use gateway::{Accept, AllowedProtocols, Secure, Socket, TlsConnection};
use http::Request;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tonic::body::Body;

/// Each thread has a runtime with four file descriptors, which are not part of those for clients.
const RPC_THREADS_MAX: usize = 16;

/// Requests that a listener serves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// gRPC calls and pages.
    All,
    /// Metrics and health only.
    Pages,
}

/// A socket on which clients connect.
pub(crate) struct Listener(gateway::Listener);

impl Listener {
    /// Creates a listener, with TLS if its settings are given.
    pub(crate) fn new(socket: TcpListener, tls: Option<Arc<net::tls::Server>>, content: Content) -> Listener {
        let protocols = match content {
            Content::All => AllowedProtocols::All,
            Content::Pages => AllowedProtocols::Metrics,
        };
        Listener(match tls {
            Some(tls) => gateway::Listener::secure(Accept::Tcp(socket), protocols, Arc::new(Handshakes(tls))),
            None => gateway::Listener::plain(Accept::Tcp(socket), protocols),
        })
    }
}

/// Resources that all clients of a proxy share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resources {
    /// Memory in bytes that clients can make the proxy hold: requests, responses and watches.
    pub(crate) memory_max: usize,
    /// Number of connections. Further ones wait until another closes.
    pub(crate) connections_max: usize,
}

/// Serves listeners until the future is dropped. Fails if its threads cannot start.
pub(crate) async fn serve_all(
    proxy: Arc<Proxy>,
    listeners: Vec<Listener>,
    resources: Resources,
) -> io::Result<()> {
    let connections = proxy.connections;
    let mut options = gateway::Options {
        // Unlike a member, the proxy has no other work for the processors.
        rpc_threads: std::thread::available_parallelism().map_or(1, |cores| cores.get().min(RPC_THREADS_MAX)),
        request_bytes_max: proxy.upstream.options().request_bytes_max,
        client_memory_max: resources.memory_max,
        concurrent_streams_max: connections.streams_max,
        keepalive_interval: Some(connections.ping_interval).filter(|interval| !interval.is_zero()),
        keepalive_timeout: connections.ping_timeout,
        ping_interval_min: Duration::ZERO,
        ..gateway::Options::default()
    };
    options.limit_connections(resources.connections_max);
    let service = tower::service_fn(move |request: Request<Body>| {
        let proxy = Arc::clone(&proxy);
        async move {
            Ok::<_, Infallible>(match is_call(&request) {
                true => route::call(proxy, request).await,
                false => {
                    Box::pin(pages::respond(
                        &proxy,
                        request.method().clone(),
                        request.uri().clone(),
                        request.headers().clone(),
                    ))
                    .await
                }
            })
        }
    });
    let listeners = listeners.into_iter().map(|listener| listener.0).collect();
    let served = gateway::serve_service(options, listeners, service, std::future::pending()).await;
    served.map_err(io::Error::other)
}

fn is_call(request: &Request<Body>) -> bool {
    request.extensions().get() == Some(&AllowedProtocols::All) && gateway::is_call(request)
}

/// Performs TLS handshakes. The name in a client's certificate is not a user, because it cannot be passed on.
struct Handshakes(Arc<net::tls::Server>);

impl Secure for Handshakes {
    fn handshake(&self, socket: Socket) -> Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>> {
        let from = socket.peer_addr();
        let handshake = TlsAcceptor::from(self.0.config()).accept(socket);
        let revocations = self.0.revocations();
        Box::pin(async move {
            let stream = net::tls::explain_handshake(handshake).await?;
            let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let certificate = certificate.and_then(net::tls::Certificate::parse);
            Ok(TlsConnection {
                stream: Box::new(revocations.guard(stream, |stream| stream.get_ref().1, from)),
                common_name: None,
                validity: certificate.map(|certificate| certificate.not_before..=certificate.not_after),
            })
        })
    }
}
