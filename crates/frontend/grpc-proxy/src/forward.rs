//! Calls that the proxy passes on as they are, with all metadata. Flow control of HTTP/2 limits what is in transit.

use crate::kv::too_large;
use crate::proxy::Proxy;
use crate::upstream::{Connection, Retry};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Frame, Incoming};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt;

/// Bytes before a message: the compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Forwards a call whose client sends one message. Repeats it if no member has received it.
pub async fn unary(proxy: &Proxy, request: Request<Incoming>, has_response_stream: bool) -> Response<Body> {
    let bytes_max = proxy.upstream.options().request_bytes_max;
    let (parts, body) = request.into_parts();
    let body = match Limited::new(body, bytes_max + PREFIX_BYTES).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => {
            return too_large(bytes_max + 1, bytes_max).into_http();
        }
        Err(_) => return Status::cancelled("the client closed the call").into_http(),
    };
    let request = Request::from_parts(parts, body);
    let call = |connection: &Connection| {
        let channel = match has_response_stream {
            true => proxy.upstream.dedicated(connection),
            false => Ok(connection.channel.clone()),
        };
        let request = request.clone().map(|body: Bytes| Body::new(Full::new(body)));
        async { send(channel?, request).await }
    };
    let response = proxy.upstream.call_with(Retry::Unsent, call).await;
    response.unwrap_or_else(Status::into_http)
}

/// Forwards a call whose client sends a stream.
pub async fn streaming(proxy: &Proxy, request: Request<Incoming>) -> Response<Body> {
    let (parts, body) = request.into_parts();
    let body = SharedBody(Arc::new(Mutex::new(body)));
    let call = |channel| {
        let request = Request::from_parts(parts.clone(), Body::new(body.clone()));
        send(channel, request)
    };
    let response = proxy.upstream.call(Retry::Unsent, call).await;
    response.unwrap_or_else(Status::into_http)
}

/// Sends a request. Returns the status as an error if the member cannot serve any request, so that the next one goes to
/// another member.
async fn send(channel: Channel, request: Request<Body>) -> Result<Response<Body>, Status> {
    let response = channel.clone().oneshot(request).await;
    let response = response.map_err(|error| Status::from_error(Box::new(error)))?;
    let status = response.headers().get(Status::GRPC_STATUS);
    if status.is_some_and(|code| Code::from_bytes(code.as_bytes()) == Code::Unavailable)
        && let Some(status) = Status::from_header_map(response.headers())
    {
        return Err(status);
    }
    // The connection must last until the end of the response.
    Ok(response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            let _ = &channel;
            frame
        }))
    }))
}

/// Stream of a client. Survives an attempt to send it that could not connect.
#[derive(Clone)]
struct SharedBody(Arc<Mutex<Incoming>>);

impl hyper::body::Body for SharedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        Pin::new(&mut *self.0.lock()).poll_frame(cx)
    }
}
