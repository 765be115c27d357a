//! Streams that the proxy passes on as they are, with all metadata. Flow control of HTTP/2 limits what is in transit.

use super::unary;
use crate::proxy::Proxy;
use crate::upstream::{self, Connection, Lane, Retry, Upstream, connection_failure};
use admission::memory::{Charge, ConnectionMemory};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::Full;
use parking_lot::Mutex;
use rpc_client::PooledChannel;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;

/// Forwards a call whose client sends one message. `map` can change it. Repeats it if no member has received it.
pub(crate) async fn server_stream(
    proxy: &Proxy,
    lane: Lane,
    request: Request<Body>,
    map: impl FnOnce(Bytes) -> Result<Bytes, Status>,
) -> Result<Response<Body>, Status> {
    let (mut head, mut body) = request.into_parts();
    head.headers.remove(http::header::CONTENT_LENGTH);
    let message = map(unary::receive_request(proxy, &mut body).await?)?;
    relay(proxy, lane, head, || Body::new(Full::new(message.clone()))).await
}

/// Forwards a call whose client sends a stream.
pub(crate) async fn bidi_stream(proxy: &Proxy, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let body = SharedBody(Arc::new(Mutex::new(body)));
    relay(proxy, Lane::Relayed, head, || Body::new(body.clone())).await
}

async fn relay(
    proxy: &Proxy,
    lane: Lane,
    mut head: Parts,
    body: impl Fn() -> Body,
) -> Result<Response<Body>, Status> {
    let memory: Option<Arc<ConnectionMemory>> = std::mem::take(&mut head.extensions).remove();
    let attempt = |connection: Connection| {
        let (request, memory) = (Request::from_parts(head.clone(), body()), memory.clone());
        async move {
            let pooled = lane.acquire(&connection).await?;
            let response = upstream::send(pooled.channel(), request).await?;
            Ok(response.map(|body| {
                let body = MemberBody {
                    body,
                    upstream: Arc::clone(&proxy.upstream),
                    connection,
                    hang: None,
                    _pooled: pooled,
                };
                relayed(Body::new(body), lane, memory)
            }))
        }
    };
    Box::pin(proxy.upstream.call_with(Retry::Unsent, attempt)).await
}

/// Responses of a member. They end with an error if it hangs.
struct MemberBody {
    body: Body,
    upstream: Arc<Upstream>,
    connection: Connection,
    /// Runs while the member sends nothing.
    hang: Option<BoxFuture<'static, Status>>,
    _pooled: PooledChannel,
}

impl http_body::Body for MemberBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let mut frame = Pin::new(&mut this.body).poll_frame(cx);
        if frame.is_pending() {
            let hang = this.hang.get_or_insert_with(|| {
                let (upstream, connection) = (Arc::clone(&this.upstream), Arc::clone(&this.connection));
                Box::pin(async move { upstream.hang(&connection).await })
            });
            frame = hang.as_mut().poll(cx).map(|status| Some(Err(status)));
        }
        if frame.is_ready() {
            this.hang = None;
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// Returns the body for a client. An error of `body` becomes its trailers.
pub(crate) fn relayed(body: Body, lane: Lane, memory: Option<Arc<ConnectionMemory>>) -> Body {
    Body::new(RelayedBody {
        body,
        lane,
        memory,
        unread: None,
    })
}

/// Responses of a member on their way to a client.
struct RelayedBody {
    body: Body,
    lane: Lane,
    memory: Option<Arc<ConnectionMemory>>,
    /// Charge for the window that the member can fill while the client has not accepted the last data.
    unread: Option<Charge>,
}

impl http_body::Body for RelayedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        this.unread = None;
        let error = match std::task::ready!(Pin::new(&mut this.body).poll_frame(cx)) {
            Some(Ok(frame)) if frame.is_data() => {
                let window = this.lane.window() as usize;
                match this
                    .memory
                    .as_ref()
                    .map(|memory| memory.charge(window))
                    .transpose()
                {
                    Ok(charge) => {
                        this.unread = charge;
                        return Poll::Ready(Some(Ok(frame)));
                    }
                    // Clients open their stream again after this code.
                    Err(status) => Status::unavailable(status.message()),
                }
            }
            Some(Err(status)) => connection_failure(status),
            end => return Poll::Ready(end),
        };
        this.body = Body::empty();
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(
            error
                .add_header(&mut trailers)
                .map(|()| Frame::trailers(trailers)),
        ))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// Stream of a client. Survives an attempt to send it that could not connect.
#[derive(Clone)]
struct SharedBody(Arc<Mutex<Body>>);

impl http_body::Body for SharedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut *self.0.lock()).poll_frame(cx)
    }
}
