//! Peer listener: serves gRPC and etcd's HTTP endpoints on the same connections.

use crate::connection::{CONNECTION_WINDOW_BYTES, PROBE_INTERVAL, PROBE_TIMEOUT, STREAM_WINDOW_BYTES};
use crate::etcd::is_etcd_path;
use crate::identity::REMOVED;
use crate::service::Service;
use crate::snapshot::fetch;
use crate::{BoxIo, IncomingConnection, Requests, direct, foundings, http, join, lease_handover, removed};
use ::http::header::{CONTENT_TYPE, ORIGIN};
use ::http::{Method, Request, Response, StatusCode, Version};
use api::quorate::peer::lease_handover_server::LeaseHandoverServer;
use api::quorate::peer::peer_server::PeerServer;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use model::ClusterId;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};
use tonic::body::Body;
use tower::Service as _;

/// Timeout for a TLS handshake, as in etcd, and for the head of an HTTP/1 request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Concurrent requests per connection.
const STREAMS_MAX: u32 = 256;

/// Prune authenticated and closed connections once the list is longer than this.
const PRUNE_THRESHOLD: usize = 512;

/// Limits for peers.
pub(crate) struct Limits {
    /// Concurrent connections.
    pub connections: usize,
    /// Size of a message in bytes.
    pub message_bytes: usize,
}

/// Control over the connection of a request, among the extensions of the request.
#[derive(Clone, Default)]
pub struct ConnectionHandle(Arc<ConnectionState>);

#[derive(Default)]
struct ConnectionState {
    authenticated: AtomicBool,
    close: Notify,
    /// Serves the connection after an upgrade.
    upgraded: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl ConnectionHandle {
    /// Records that a member has identified itself on this connection and was accepted. Connections without this are
    /// closed first when there are too many.
    pub fn set_authenticated(&self) {
        self.0.authenticated.store(true, Ordering::Relaxed);
    }

    /// Closes the connection without waiting for requests or for data that the client does not read.
    pub fn close(&self) {
        self.0.close.notify_one();
    }

    /// Runs `upgraded` when HTTP has ended. The connection still counts for the limit, and is closed with the listener.
    pub(crate) fn continue_with(&self, upgraded: BoxFuture<'static, ()>) {
        *self.0.upgraded.lock() = Some(upgraded);
    }

    fn is_authenticated(&self) -> bool {
        self.0.authenticated.load(Ordering::Relaxed)
    }
}

/// Serves until `incoming` ends or the future is dropped. Open connections are closed then.
pub(crate) async fn run(
    mut incoming: BoxStream<'static, io::Result<IncomingConnection>>,
    service: Service,
    requests: Arc<dyn Requests>,
    limits: Limits,
) {
    let router = Router {
        cluster: service.cluster(),
        service: service.clone(),
        grpc: PeerServer::new(service).max_decoding_message_size(limits.message_bytes),
        requests,
    };
    let mut connections = JoinSet::new();
    let mut unauthenticated = UnauthenticatedConnections::default();
    while let Some(accepted) = incoming.next().await {
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok(connection) => {
                if connections.len() >= limits.connections && !unauthenticated.close_oldest() {
                    tracing::warn!(
                        limit = limits.connections,
                        "peer connection limit reached; rejecting connection"
                    );
                    continue;
                }
                let handle = ConnectionHandle::default();
                let task = connections.spawn(serve(connection, router.clone(), handle.clone()));
                unauthenticated.add(task, handle);
            }
            Err(error) => net::recover("peer", &error).await,
        }
    }
}

/// Unauthenticated connections, oldest first. At the connection limit, the oldest one is closed, so that clients which
/// only connect cannot lock members out.
#[derive(Default)]
struct UnauthenticatedConnections(VecDeque<(AbortHandle, ConnectionHandle)>);

impl UnauthenticatedConnections {
    fn add(&mut self, task: AbortHandle, handle: ConnectionHandle) {
        while self.0.front().is_some_and(is_prunable) {
            self.0.pop_front();
        }
        self.0.push_back((task, handle));
        // Entries behind a slow handshake are removed only here.
        if self.0.len() > PRUNE_THRESHOLD {
            self.0.retain(|connection| !is_prunable(connection));
        }
    }

    /// Closes the oldest unauthenticated connection. Returns `false` if there is none.
    fn close_oldest(&mut self) -> bool {
        while let Some(connection) = self.0.pop_front() {
            if !is_prunable(&connection) {
                connection.0.abort();
                return true;
            }
        }
        false
    }
}

/// Returns whether the connection is closed or authenticated.
fn is_prunable((task, handle): &(AbortHandle, ConnectionHandle)) -> bool {
    task.is_finished() || handle.is_authenticated()
}

#[derive(Clone)]
struct Router {
    service: Service,
    grpc: PeerServer<Service>,
    cluster: ClusterId,
    requests: Arc<dyn Requests>,
}

impl Router {
    fn is_from_removed(&self, request: &Request<Incoming>) -> bool {
        removed::is_sender(
            request.headers(),
            &self.service.shared().identity,
            &*self.requests,
        )
    }

    async fn route(mut self, request: Request<Incoming>) -> Response<Body> {
        let kind = request.headers().get(CONTENT_TYPE).map(|kind| kind.as_bytes());
        // Members use HTTP/2. A web page that rebinds its name to this member could send gRPC over HTTP/1.
        if request.version() == Version::HTTP_2
            && kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
        {
            // Not a rejection for good: the caller retries soon, and members that wait must hear from it.
            if let Err(reason) = self.service.shared().check_founding(request.headers()) {
                return match self.is_from_removed(&request) {
                    true => tonic::Status::failed_precondition(REMOVED).into_http(),
                    false => tonic::Status::unavailable(reason).into_http(),
                };
            }
            let Ok(response) = match request.uri().path().starts_with(lease_handover::PATH) {
                true => LeaseHandoverServer::new(self.service).call(request).await,
                false => self.grpc.call(request).await,
            };
            return response;
        }
        // Browsers add this header to every POST, and members never do.
        if request.headers().contains_key(ORIGIN) {
            let response = http::text(StatusCode::FORBIDDEN, "web pages cannot use peer URLs\n");
            return http::with_cluster_id(response, self.cluster).map(Body::new);
        }
        if request.method() == Method::POST && request.uri().path() == join::JOIN_PATH {
            let response = join::respond(request, &*self.requests).await;
            return http::with_cluster_id(response, self.cluster).map(Body::new);
        }
        let path = request.uri().path();
        if path == foundings::PATH {
            let response = foundings::respond(request, self.service.shared()).await;
            return http::with_cluster_id(response, self.cluster).map(Body::new);
        }
        if is_etcd_path(path) && self.is_from_removed(&request) {
            let response = removed::tell_etcd(path, &self.service.shared().identity);
            return http::with_cluster_id(response, self.cluster).map(Body::new);
        }
        if (path == direct::PATH || path == fetch::PATH || is_etcd_path(path))
            && let Err(reason) = self.service.shared().check_founding(request.headers())
        {
            let response = http::text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"));
            return http::with_cluster_id(response, self.cluster).map(Body::new);
        }
        if path == fetch::PATH && request.method() == Method::POST {
            let response = fetch::respond(&request, self.service.shared(), &self.requests);
            return http::with_cluster_id(response, self.cluster);
        }
        if path == direct::PATH {
            return direct::accept(self.service, request);
        }
        if is_etcd_path(request.uri().path()) {
            match self.service.shared().etcd_protocol() {
                Some(protocol) => return protocol.serve(request).await.map(Body::new),
                None => self.service.shared().warn_about_etcd(),
            }
        }
        http::respond(
            request.method(),
            request.uri().path(),
            self.cluster,
            &*self.requests,
        )
        .map(Body::new)
    }
}

async fn serve(connection: IncomingConnection, router: Router, handle: ConnectionHandle) {
    let IncomingConnection {
        remote_addr: from,
        handshake: ready,
    } = connection;
    let ready = tokio::time::timeout(HANDSHAKE_TIMEOUT, ready).await;
    let io: BoxIo = match ready.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(io) => io,
        // Port scans and health checks only connect. Warnings about them would fill the log.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            return tracing::debug!("remote-addr" = from, %error, "rejected connection on peer endpoint");
        }
        Err(error) => {
            return tracing::warn!(
                "remote-addr" = from,
                error = error.to_string(),
                "rejected connection on peer endpoint"
            );
        }
    };
    let extension = handle.clone();
    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(extension.clone());
        let router = router.clone();
        async move { Ok::<_, Infallible>(router.route(request).await) }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HANDSHAKE_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(STREAMS_MAX)
        .keep_alive_interval(PROBE_INTERVAL)
        .keep_alive_timeout(PROBE_TIMEOUT);
    let serving = async {
        if let Err(error) = builder
            .serve_connection_with_upgrades(TokioIo::new(io), service)
            .await
        {
            return tracing::debug!(%error, "connection on peer endpoint ended");
        }
        let upgraded = handle.0.upgraded.lock().take();
        if let Some(upgraded) = upgraded {
            upgraded.await;
        }
    };
    tokio::select! {
        () = serving => {}
        () = handle.0.close.notified() => {}
    }
}
