//! HTTP/1 client over a socket that the caller has opened. Has no time limits, and follows no redirects.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// A socket, plain or encrypted.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

/// Failure of a request.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The connection failed, or the server does not speak HTTP/1.
    #[error(transparent)]
    Connection(#[from] hyper::Error),
    /// The body of the response is incomplete.
    #[error("{0}")]
    Body(Box<dyn std::error::Error + Send + Sync>),
    /// The body of the response exceeds the caller's limit.
    #[error("the response has more than {0} bytes")]
    TooLarge(usize),
    /// The server responded to a request for an upgrade with this status.
    #[error("status {0}")]
    NotUpgraded(StatusCode),
}

/// A connection for one request after the other. Closed when it and the last response are dropped.
pub struct Connection<B>(SendRequest<B>);

impl<B> Connection<B>
where
    B: Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    /// Starts a task that serves the socket.
    pub async fn new(socket: impl Socket) -> Result<Connection<B>, Error> {
        let (sender, connection) = handshake(TokioIo::new(socket)).await?;
        tokio::spawn(connection.with_upgrades());
        Ok(Connection(sender))
    }

    /// Sends a request, and returns the response before its body has arrived. The request needs a `Host` header.
    pub async fn send(&mut self, request: Request<B>) -> Result<Response<Incoming>, Error> {
        self.0.ready().await?;
        Ok(self.0.send_request(request).await?)
    }
}

/// Receives the body of a response, up to `bytes_max` bytes.
pub async fn read(response: Response<Incoming>, bytes_max: usize) -> Result<Response<Bytes>, Error> {
    let (head, body) = response.into_parts();
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
        Err(error) if error.is::<LengthLimitError>() => Err(Error::TooLarge(bytes_max)),
        Err(error) => Err(Error::Body(error)),
    }
}

/// Sends one request, receives a response of up to `bytes_max` bytes, and closes the socket.
pub async fn exchange(
    socket: impl Socket,
    request: Request<Bytes>,
    bytes_max: usize,
) -> Result<Response<Bytes>, Error> {
    let mut connection = Connection::new(socket).await?;
    read(connection.send(request.map(Full::new)).await?, bytes_max).await
}

/// Sends a request with an `Upgrade` header, and returns the socket for the new protocol.
pub async fn upgrade<S: Socket>(socket: S, request: Request<()>) -> Result<impl Socket + use<S>, Error> {
    let mut connection = Connection::new(socket).await?;
    let response = connection.send(request.map(|()| Empty::<Bytes>::new())).await?;
    match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => Ok(TokioIo::new(hyper::upgrade::on(response).await?)),
        status => Err(Error::NotUpgraded(status)),
    }
}
