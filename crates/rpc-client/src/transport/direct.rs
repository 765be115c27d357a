//! The connection for a client's own calls.
//!
//! It hands each call straight to hyper, which gives back a request that it hasn't sent. So a write that meets a GOAWAY can
//! safely take a new connection. tonic's `Channel` drops that request, and lets only one waiting call see a failed attempt
//! to connect.
//!
//! Skipping tonic's queue saves little. In a release build, with puts and gets from 1 or 64 tasks over loopback, the client
//! used up to 16% less CPU time on a runtime with one thread, and no less on one with two (medians of three rounds).

use super::connection::{CONNECTION_WINDOW, Dialer, ping_interval, user_agent};
use crate::Options;
use futures::future::{BoxFuture, FutureExt, Shared};
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tonic::ConnectError;
use tonic::body::Body;

/// An attempt to connect, and later its result. All calls that arrive meanwhile share it.
type Attempt = Shared<BoxFuture<'static, Result<SendRequest<Body>, Arc<io::Error>>>>;

/// Connects when first used, and again after a failure. Clones share the connection.
#[derive(Clone)]
pub(crate) struct DirectChannel(Arc<Inner>);

struct Inner {
    target: Target,
    attempt: Mutex<Option<Attempt>>,
}

#[derive(Clone)]
struct Target {
    dialer: Dialer,
    http2: Builder<TokioExecutor>,
    origin: Uri,
    user_agent: HeaderValue,
    /// That of the first call may end before the client does.
    runtime: Handle,
}

/// Reads like tonic's, so that messages do not depend on the kind of channel.
#[derive(Debug, thiserror::Error)]
#[error("transport error")]
pub(crate) struct TransportError(#[source] Box<dyn Error + Send + Sync>);

impl DirectChannel {
    pub(crate) fn new(dialer: &Dialer, origin: Uri, options: &Options) -> DirectChannel {
        let mut http2 = Builder::new(TokioExecutor::new());
        http2
            .timer(TokioTimer::new())
            .initial_connection_window_size(CONNECTION_WINDOW)
            // Each late frame of a canceled call counts as an error, and by default 1,024 of them close the connection.
            .max_local_error_reset_streams(None);
        if let Some((interval, timeout)) = options.keep_alive {
            http2
                .keep_alive_interval(ping_interval(interval))
                .keep_alive_while_idle(options.keep_alive_while_idle)
                .keep_alive_timeout(timeout);
        }
        DirectChannel::to(Target {
            dialer: dialer.clone(),
            http2,
            origin,
            user_agent: HeaderValue::from_static(user_agent(options)),
            runtime: Handle::current(),
        })
    }

    /// Returns a channel to the same endpoint, with a connection of its own.
    pub(crate) fn another(&self) -> DirectChannel {
        DirectChannel::to(self.0.target.clone())
    }

    fn to(target: Target) -> DirectChannel {
        let attempt = Mutex::default();
        DirectChannel(Arc::new(Inner { target, attempt }))
    }

    /// Returns the open connection, or else the attempt to wait for.
    fn sender(&self) -> Result<SendRequest<Body>, Attempt> {
        let mut last = self.0.attempt.lock().unwrap_or_else(PoisonError::into_inner);
        match last.as_ref().map(|attempt| (attempt, attempt.peek())) {
            Some((_, Some(Ok(sender)))) if !sender.is_closed() => Ok(sender.clone()),
            Some((attempt, None)) => Err(attempt.clone()),
            _ => Err(last.insert(self.0.target.clone().start()).clone()),
        }
    }

    /// After a GOAWAY, a connection that still has streams looks open until it hands a request back. That request then
    /// goes over a new connection.
    async fn send(&self, mut request: Request<Body>) -> Result<Response<Incoming>, TransportError> {
        // This error tells that nothing was sent.
        let unsent = |error: Box<dyn Error + Send + Sync>| TransportError(ConnectError(error).into());
        let mut is_first = true;
        loop {
            let mut sender = match self.sender() {
                Ok(sender) => sender,
                Err(attempt) => attempt.await.map_err(|error| unsent(error.into()))?,
            };
            let mut failure = match sender.try_send_request(request).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            request = match failure.take_message() {
                Some(request) if is_first => request,
                Some(_) => return Err(unsent(failure.into_error().into())),
                None => return Err(TransportError(failure.into_error().into())),
            };
            is_first = false;
        }
    }
}

impl Target {
    /// In a task, because a handshake can take longer than the call that has started it may wait.
    fn start(self) -> Attempt {
        let (mut report, result) = oneshot::channel();
        self.runtime.clone().spawn(async move {
            tokio::select! {
                connected = tokio::time::timeout(self.dialer.timeout(), self.connect()) => {
                    let late = |elapsed| Err(io::Error::new(io::ErrorKind::TimedOut, elapsed));
                    _ = report.send(connected.unwrap_or_else(late));
                }
                () = report.closed() => {}
            }
        });
        let ended = |_| Err(io::Error::other("the client's runtime has ended"));
        let result = result.map(move |result| result.unwrap_or_else(ended).map_err(Arc::new));
        result.boxed().shared()
    }

    async fn connect(&self) -> io::Result<SendRequest<Body>> {
        let socket = self.dialer.clone().socket().await?;
        let (sender, connection) = self.http2.handshake(socket).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(sender)
    }

    fn address(&self, request: &mut Request<Body>) -> Result<(), TransportError> {
        let mut uri = std::mem::take(request.uri_mut()).into_parts();
        (uri.scheme, uri.authority) = (self.origin.scheme().cloned(), self.origin.authority().cloned());
        *request.uri_mut() = Uri::from_parts(uri).map_err(|error| TransportError(error.into()))?;
        request.headers_mut().insert(USER_AGENT, self.user_agent.clone());
        Ok(())
    }
}

impl tower::Service<Request<Body>> for DirectChannel {
    type Response = Response<Body>;
    type Error = TransportError;
    type Future = BoxFuture<'static, Result<Response<Body>, TransportError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), TransportError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let channel = self.clone();
        Box::pin(async move {
            channel.0.target.address(&mut request)?;
            channel.send(request).await.map(without_error_page)
        })
    }
}

/// Drops the page that a proxy sends with a status such as 502. tonic would fail to decode it, instead of mapping the status.
fn without_error_page(response: Response<Incoming>) -> Response<Body> {
    match response.status() {
        StatusCode::OK => response.map(Body::new),
        _ => response.map(|_| Body::empty()),
    }
}
