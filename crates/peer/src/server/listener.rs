//! Peer listener: serves gRPC and etcd's HTTP endpoints on the same connections.

use super::router::Router;
use super::service::Service;
use crate::connection::{CONNECTION_WINDOW_BYTES, PROBE_INTERVAL, PROBE_TIMEOUT, STREAM_WINDOW_BYTES, beats};
use crate::{Authenticator, BoxIo, ConnectionHandle, IncomingConnection};
use futures::StreamExt;
use futures::stream::BoxStream;
use http::Request;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use telemetry::rejections::{Port, Rejections};
use tokio::task::{AbortHandle, JoinSet};

/// Timeout for a TLS handshake, as in etcd, and for the head of an HTTP/1 request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time between the loss of a proof and the end of its connection.
const CLOSE_DELAY: Duration = Duration::from_millis(200);

/// Largest head of an HTTP/1 request. A connection keeps a buffer of this size.
const HTTP1_BUFFER_BYTES: usize = 64 << 10;

/// Concurrent requests per connection.
const STREAMS_MAX: u32 = 256;

/// Prune authenticated and closed connections once the list is longer than this.
const PRUNE_THRESHOLD: usize = 512;

/// Serves until `incoming` ends or the future is dropped. Open connections are closed then.
pub(crate) async fn run(mut incoming: BoxStream<'static, io::Result<IncomingConnection>>, service: Service) {
    let limit = service.shared.connections_max;
    let rejections = Arc::clone(&service.shared.rejections);
    let router = Router::new(service);
    let mut connections = JoinSet::new();
    let mut unauthenticated = UnauthenticatedConnections::default();
    while let Some(accepted) = incoming.next().await {
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok(connection) => {
                if connections.len() >= limit && !unauthenticated.close_oldest() {
                    let reason = format!("the limit of {limit} peer connections is reached");
                    rejections.record_connection(Port::Peer, &connection.remote_addr, &reason);
                    continue;
                }
                let handle = ConnectionHandle::new(connection.remote_addr.clone());
                let task = connections.spawn(serve(
                    connection,
                    router.clone(),
                    handle.clone(),
                    Arc::clone(&rejections),
                ));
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

async fn serve(
    connection: IncomingConnection,
    router: Router,
    handle: ConnectionHandle,
    rejections: Arc<Rejections>,
) {
    let from = connection.remote_addr;
    let ready = tokio::time::timeout(HANDSHAKE_TIMEOUT, connection.handshake).await;
    let io: BoxIo = match ready.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(io) => io,
        Err(error) => return rejections.record_handshake(Port::Peer, &from, &error),
    };
    let (extension, authenticator) = (handle.clone(), router.authenticator());
    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(extension.clone());
        let router = router.clone();
        async move { Ok::<_, Infallible>(router.route(request).await) }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .max_buf_size(HTTP1_BUFFER_BYTES)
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
        if let Some(upgraded) = handle.take_upgraded() {
            upgraded.await;
        }
    };
    tokio::select! {
        () = serving => {}
        () = handle.closed() => {}
        () = loses_proof(&handle, authenticator) => tracing::info!("remote-addr" = from, "closing a peer connection without a valid proof"),
    }
}

/// Completes when the port has closed for a sender on this connection, as after `auth enable` or its removal.
async fn loses_proof(connection: &ConnectionHandle, authenticator: Option<Arc<Authenticator>>) {
    let Some(authenticator) = authenticator else {
        return std::future::pending().await;
    };
    let mut beats = beats();
    while connection.is_proved(&authenticator) {
        beats.tick().await;
    }
    // A removed member is told so in the response to its next message.
    tokio::time::sleep(CLOSE_DELAY).await;
}
