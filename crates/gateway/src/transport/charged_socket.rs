//! The socket of a client, which charges what the kernel holds for it. All protocols write through it.

use crate::socket::Socket;
use admission::memory::{Backlog, ConnectionMemory};
use net::SendQueue;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// The kernel does not signal acknowledgements, so a queue that is charged is looked at this often.
const INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct ChargedSocket {
    socket: Socket,
    /// `None` for a Unix socket, whose buffer is small and does not grow.
    queue: Option<SendQueue>,
    backlog: Backlog,
    timer: Option<Pin<Box<Sleep>>>,
    paused_writer: Option<Waker>,
}

impl ChargedSocket {
    /// `queue` must be that of the socket.
    pub(super) fn new(
        socket: Socket,
        queue: Option<SendQueue>,
        memory: Arc<ConnectionMemory>,
    ) -> ChargedSocket {
        ChargedSocket {
            socket,
            queue,
            backlog: Backlog::new(memory),
            timer: None,
            paused_writer: None,
        }
    }

    #[inline]
    fn poll_backlog(&mut self, cx: &mut Context<'_>) {
        while self.backlog.is_charged() {
            let timer = self
                .timer
                .get_or_insert_with(|| Box::pin(tokio::time::sleep(INTERVAL)));
            if timer.as_mut().poll(cx).is_pending() {
                return;
            }
            self.timer = None;
            // Writes to a broken connection must not pause, or they would never see the error.
            let queue = self.queue.as_ref().filter(|queue| queue.is_connected());
            self.backlog.end_interval(queue.map_or(0, SendQueue::bytes));
        }
        self.timer = None;
    }

    /// For calls other than writes. If one of them ends a pause, the write that waits must be repeated.
    fn poll_idle_backlog(&mut self, cx: &mut Context<'_>) {
        let was_paused = self.backlog.is_paused();
        self.poll_backlog(cx);
        if was_paused
            && !self.backlog.is_paused()
            && let Some(writer) = self.paused_writer.take()
        {
            writer.wake();
        }
    }

    fn poll_write_with(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Socket>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        self.poll_backlog(cx);
        if self.backlog.is_paused() {
            self.paused_writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let written = ready!(write(Pin::new(&mut self.socket), cx))?;
        self.backlog
            .note_write(written, || self.queue.as_ref().map_or(0, SendQueue::bytes));
        self.poll_backlog(cx);
        Poll::Ready(Ok(written))
    }
}

impl Drop for ChargedSocket {
    fn drop(&mut self) {
        if let Some(queue) = &self.queue
            && self.backlog.is_charged()
            && self.backlog.is_evicted()
        {
            queue.discard_on_close();
        }
    }
}

impl AsyncRead for ChargedSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.poll_idle_backlog(cx);
        Pin::new(&mut this.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for ChargedSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut()
            .poll_write_with(cx, |socket, cx| socket.poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut()
            .poll_write_with(cx, |socket, cx| socket.poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.poll_idle_backlog(cx);
        Pin::new(&mut this.socket).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(cx)
    }
}
