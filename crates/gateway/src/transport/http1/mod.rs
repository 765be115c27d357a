//! HTTP/1 connections of clients. hyper speaks the protocol. Where it would close a connection that Go's server keeps, this
//! module keeps it too.

pub(crate) mod fragments;
mod headers_timer;
mod socket;

use super::application::Handler;
use super::body::client_body::{ClientBody, MESSAGE_TIMEOUT};
use super::charged_socket::ChargedSocket;
use super::client::{Client, Phase};
use super::unsent::Http1Body;
use headers_timer::{HeadersTimer, IDLE_MIN};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::Body;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use socket::{Http1Socket, ReadState};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

/// Serves an HTTP/1 connection until one side ends it. `received` has been read already.
pub(super) async fn serve(
    client: &Client,
    handler: Arc<impl Handler>,
    socket: ChargedSocket,
    received: Vec<u8>,
) {
    let mut phase = client.transport.phase.subscribe();
    let memory = &client.memory;
    let state = Arc::new(ReadState::new(Arc::clone(memory)));
    let socket = Http1Socket::new(received, socket, Arc::clone(&state));
    let service = service_fn(|request: Request<Incoming>| {
        // Other requests are canceled as soon as their client has left: they can write, or wait for a lock.
        if request.method() == Method::GET && !request.headers().contains_key(header::UPGRADE) {
            state.defer_end();
        }
        let (has_grown, handler) = (state.complete_head(), &*handler);
        async move {
            // Boxed, because hyper keeps the memory of this future while the connection is idle.
            let mut response = Box::pin(handle(client, handler, request)).await;
            // Only that frees the buffer.
            if has_grown && response.status() != StatusCode::SWITCHING_PROTOCOLS {
                response
                    .headers_mut()
                    .insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(response)
        }
    });
    let full_listeners = client.transport.full_listeners.subscribe();
    let mut builder = http1::Builder::new();
    builder
        .timer(HeadersTimer::new(Arc::clone(&state), full_listeners))
        .header_read_timeout(IDLE_MIN);
    let mut served = pin!(
        builder
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades()
    );
    tokio::select! {
        // Connection errors are the client's concern and are not logged.
        _ = served.as_mut() => return,
        _ = phase.wait_for(|phase| *phase != Phase::Serving) => {}
        () = memory.evicted() => return,
    };
    served.as_mut().graceful_shutdown();
    tokio::select! {
        _ = served => {}
        () = memory.evicted() => {}
        _ = phase.wait_for(|phase| *phase == Phase::Closed) => {}
    }
}

async fn handle<H: Handler>(
    client: &Client,
    handler: &H,
    request: Request<Incoming>,
) -> Response<Http1Body<H::Body>> {
    let awaits_continue = request.headers().contains_key(header::EXPECT);
    let (parts, body) = request.into_parts();
    let declared = body.size_hint().exact();
    let body = Arc::new(Mutex::new(body));
    let request = Request::from_parts(parts, ClientBody::Http1(Arc::clone(&body)));
    let response = handler.handle(request).await;
    // A stream keeps its body.
    if let Some(body) = Arc::into_inner(body).map(Mutex::into_inner)
        && !body.is_end_stream()
        // Without `100 Continue`, the next bytes can be the body or another request.
        && !(awaits_continue && body.size_hint().exact() == declared)
    {
        tokio::spawn(discard(client, body));
    }
    Http1Body::charge(response, &client.memory)
}

/// Reads the rest of a request that was answered early. Otherwise hyper closes the connection, and a client that is still
/// sending gets a reset in place of the response. It would not learn, for example, that it must log in again.
fn discard(client: &Client, mut body: Incoming) -> impl Future<Output = ()> + use<> {
    let mut phase = client.transport.phase.subscribe();
    let mut bytes_left = client.transport.options.discarded_bytes_max();
    let read = async move {
        while let Some(Ok(frame)) = body.frame().await
            && let Some(left) = bytes_left.checked_sub(frame.data_ref().map_or(0, |data| data.len()))
        {
            bytes_left = left;
        }
    };
    async move {
        tokio::select! {
            _ = tokio::time::timeout(MESSAGE_TIMEOUT, read) => {}
            _ = phase.wait_for(|phase| *phase != Phase::Serving) => {}
        }
    }
}
