//! The socket of an HTTP/1 connection, as hyper sees it.

use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tonic::Status;

/// Time for a response after the client has closed its side.
const HALF_CLOSED_TIME: Duration = Duration::from_secs(2);

/// hyper doubles its buffer of 8 KiB whenever a read fills it, and never shrinks it.
const READ_BYTES_MAX: usize = (8 << 10) - 1;
/// A longer head has made that buffer grow. This includes the part of the body that has arrived with the head.
const HEAD_BYTES_FREE: usize = 16 << 10;

/// Progress of the current request. Shared by the socket, the timer and the handler of one connection.
pub(super) struct ReadState {
    memory: Arc<ConnectionMemory>,
    head: Mutex<Head>,
    has_begun: AtomicBool,
    defers_end: AtomicBool,
}

/// The request line and the headers of the current request.
#[derive(Default)]
struct Head {
    bytes: usize,
    is_complete: bool,
    charge: Option<Charge>,
}

impl ReadState {
    pub(super) fn new(memory: Arc<ConnectionMemory>) -> ReadState {
        ReadState {
            memory,
            head: Mutex::default(),
            has_begun: AtomicBool::new(false),
            defers_end: AtomicBool::new(false),
        }
    }

    /// Notes that the head has arrived. Returns whether it was so long that its memory stays charged until the connection
    /// closes.
    pub(super) fn complete_head(&self) -> bool {
        let mut head = self.head.lock();
        head.is_complete = true;
        if head.bytes <= HEAD_BYTES_FREE {
            (head.bytes, head.charge) = (0, None);
        }
        head.charge.is_some()
    }

    /// Charges an incomplete head before more of it is read.
    fn charge_head(&self) -> Result<(), Status> {
        let mut head = self.head.lock();
        if head.is_complete || head.bytes < SMALL_BYTES {
            return Ok(());
        }
        // The buffer doubles.
        let bytes = 2 * (head.bytes + READ_BYTES_MAX);
        match &head.charge {
            Some(charge) => charge.resize(bytes)?,
            None => head.charge = Some(self.memory.charge(bytes)?),
        }
        Ok(())
    }

    fn count(&self, bytes: usize) {
        let mut head = self.head.lock();
        if !head.is_complete {
            head.bytes += bytes;
        }
    }

    /// Notes that the previous request has been answered.
    pub(crate) fn await_request(&self) {
        self.head.lock().is_complete = false;
        self.has_begun.store(false, Ordering::Relaxed);
        self.defers_end.store(false, Ordering::Relaxed);
    }

    /// Returns whether a part of the request has arrived.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// Hides the end of the input until the response has been sent. Health checks with `nc` close their side after the
    /// request, and hyper would drop it.
    pub(crate) fn defer_end(&self) {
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
    pub(crate) fn new(received: Vec<u8>, stream: S, state: Arc<ReadState>) -> Http1Socket<S> {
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
        this.state.charge_head().map_err(io::Error::other)?;
        let before = buf.filled().len();
        let len = buf.remaining().min(READ_BYTES_MAX);
        let mut part = ReadBuf::new(buf.initialize_unfilled_to(len));
        let result = if this.received.is_empty() {
            ready!(Pin::new(&mut this.stream).poll_read(cx, &mut part))
        } else {
            let len = this.received.len().min(len);
            part.put_slice(&this.received[..len]);
            this.received.advance(len);
            Ok(())
        };
        let len = part.filled().len();
        buf.advance(len);
        this.state.count(len);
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

#[cfg(test)]
mod tests {
    use super::*;
    use admission::memory::{FREE_BYTES, MemoryAccount};
    use tokio::io::AsyncReadExt;

    /// Fault: clients that never finish their headers hold memory that nobody counts.
    #[tokio::test]
    async fn a_head_is_charged_while_it_arrives_and_a_long_one_stays_charged() {
        let memory = MemoryAccount::new(0).connect(None);
        let state = Arc::new(ReadState::new(Arc::clone(&memory)));
        let mut socket = Http1Socket::new(Vec::new(), tokio::io::repeat(b'a'), Arc::clone(&state));
        let mut buffer = vec![0; FREE_BYTES];
        for (len, is_long) in [(HEAD_BYTES_FREE, false), (HEAD_BYTES_FREE + 1, true)] {
            state.await_request();
            socket.read_exact(&mut buffer[..len]).await.unwrap();
            assert!(memory.used() >= len);
            assert_eq!((state.complete_head(), memory.used() > 0), (is_long, is_long));
            // A body has its own charge.
            socket.read_exact(&mut buffer).await.unwrap();
        }
        state.await_request();
        assert!(socket.read_exact(&mut buffer).await.is_err());
    }
}
