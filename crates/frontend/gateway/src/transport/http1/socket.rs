//! The socket of an HTTP/1 connection, as hyper sees it.

use bytes::{Buf, Bytes};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// Time for a response after the client has closed its side.
const HALF_CLOSED_TIME: Duration = Duration::from_secs(2);

/// Progress of the current request. Shared by the socket, the timer and the handler of one connection.
#[derive(Default)]
pub(super) struct ReadState {
    has_begun: AtomicBool,
    defers_end: AtomicBool,
}

impl ReadState {
    /// Notes that the previous request has been answered.
    pub fn await_request(&self) {
        self.has_begun.store(false, Ordering::Relaxed);
        self.defers_end.store(false, Ordering::Relaxed);
    }

    /// Returns whether a part of the request has arrived.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// Hides the end of the input until the response has been sent. Health checks with `nc` close their side after the
    /// request, and hyper would drop it.
    pub fn defer_end(&self) {
        self.defers_end.store(true, Ordering::Relaxed);
    }
}

/// A connection that keeps a [`ReadState`].
pub(super) struct Http1Socket<S> {
    /// Bytes that were read to detect the protocol.
    received: Bytes,
    stream: S,
    state: Arc<ReadState>,
    deferred_end: Option<Pin<Box<Sleep>>>,
}

impl<S> Http1Socket<S> {
    /// Returns `received` to the front of the stream.
    pub fn new(received: Vec<u8>, stream: S, state: Arc<ReadState>) -> Http1Socket<S> {
        Http1Socket {
            received: received.into(),
            stream,
            state,
            deferred_end: None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Http1Socket<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        let result = if this.received.is_empty() {
            ready!(Pin::new(&mut this.stream).poll_read(cx, buf))
        } else {
            let len = this.received.len().min(buf.remaining());
            buf.put_slice(&this.received[..len]);
            this.received.advance(len);
            Ok(())
        };
        let read = &buf.filled()[before..];
        // Some clients send an empty line after a body.
        if !read.trim_ascii_start().is_empty() {
            this.state.has_begun.store(true, Ordering::Relaxed);
        }
        // TLS reports an end without its closing alert as an error.
        let is_end = result.as_ref().map_or_else(
            |error| error.kind() == io::ErrorKind::UnexpectedEof,
            |()| read.is_empty(),
        );
        if is_end && this.state.defers_end.load(Ordering::Relaxed) {
            let sleep = || Box::pin(tokio::time::sleep(HALF_CLOSED_TIME));
            ready!(this.deferred_end.get_or_insert_with(sleep).as_mut().poll(cx));
        }
        Poll::Ready(result)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Http1Socket<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
