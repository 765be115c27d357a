//! An accepted socket that can leave tokio's runtime. It does so below TLS and HTTP, which own it by then.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Bytes after which the other sockets get their turn.
const TURN_BYTES_MAX: usize = 256 << 10;

thread_local! {
    static WANTS_SOCKET: Cell<bool> = const { Cell::new(false) };
    static DETACHED: RefCell<Option<Arc<std::net::TcpStream>>> = const { RefCell::new(None) };
}

/// Prepares an accepted socket for the threads that receive raft messages. Other sockets work too, with more wake-ups.
pub fn accepted_socket(stream: TcpStream) -> impl AsyncRead + AsyncWrite + Send + Unpin {
    Socket::InRuntime(stream)
}

/// Takes the socket that `read` reads from out of the runtime, if it can be. From then on, it wakes no task: the caller must
/// read again for as long as the returned socket is readable.
pub(super) fn detach(read: impl FnOnce()) -> Option<Arc<std::net::TcpStream>> {
    struct ResetOnDrop;
    impl Drop for ResetOnDrop {
        fn drop(&mut self) {
            WANTS_SOCKET.set(false);
        }
    }

    WANTS_SOCKET.set(true);
    let _reset = ResetOnDrop;
    read();
    DETACHED.take()
}

enum Socket {
    InRuntime(TcpStream),
    Detached {
        stream: Arc<std::net::TcpStream>,
        turn_bytes_left: usize,
    },
    Closed,
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if WANTS_SOCKET.take()
            && let Socket::InRuntime(stream) = std::mem::replace(&mut *self, Socket::Closed)
        {
            let stream = Arc::new(stream.into_std()?);
            DETACHED.set(Some(stream.clone()));
            *self = Socket::Detached {
                stream,
                turn_bytes_left: 0,
            };
        }
        let (mut stream, left) = match &mut *self {
            Socket::InRuntime(stream) => return Pin::new(stream).poll_read(context, buffer),
            Socket::Detached {
                stream,
                turn_bytes_left,
            } => (&**stream, turn_bytes_left),
            Socket::Closed => return Poll::Ready(Err(ErrorKind::NotConnected.into())),
        };
        let allowed = std::mem::replace(left, TURN_BYTES_MAX);
        if allowed == 0 {
            return Poll::Pending;
        }
        let room = buffer.initialize_unfilled_to(buffer.remaining().min(allowed));
        let len = match stream.read(room) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                return Poll::Pending;
            }
            read => read?,
        };
        // After a short read, another system call would only find the socket empty.
        *left = if len < room.len() { 0 } else { allowed - len };
        buffer.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::InRuntime(stream) => Pin::new(stream).poll_write_vectored(context, parts),
            // It sends a byte each second, so a full buffer means that the peer is gone.
            Socket::Detached { stream, .. } => {
                Poll::Ready((&**stream).write_vectored(parts).map_err(io::Error::other))
            }
            Socket::Closed => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::InRuntime(stream) => Pin::new(stream).poll_shutdown(context),
            Socket::Detached { stream, .. } => Poll::Ready(stream.shutdown(Shutdown::Write)),
            Socket::Closed => Poll::Ready(Ok(())),
        }
    }
}
