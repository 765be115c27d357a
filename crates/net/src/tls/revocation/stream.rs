//! A stream that fails once its certificate is revoked.

use super::Registration;
use futures::task::AtomicWaker;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The link from the thread that reads the list to the tasks that use a connection.
#[derive(Debug, Default)]
pub(super) struct Signal {
    is_revoked: AtomicBool,
    /// One for each [`Direction`], because different tasks can read and write.
    wakers: [AtomicWaker; 2],
}

#[derive(Clone, Copy)]
enum Direction {
    Read,
    Write,
}

impl Signal {
    /// Makes all further reads and writes fail. Returns false if they did already.
    pub(super) fn revoke(&self) -> bool {
        let was_revoked = self.is_revoked.swap(true, Ordering::AcqRel);
        self.wakers.iter().for_each(AtomicWaker::wake);
        !was_revoked
    }

    fn check(&self) -> io::Result<()> {
        if self.is_revoked.load(Ordering::Acquire) {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "transport: certificate revoked",
            ));
        }
        Ok(())
    }
}

/// A stream of [`super::Revocations::guard`].
#[derive(Debug)]
pub struct RevocableStream<S> {
    stream: S,
    /// `None` without a file to follow or a certificate.
    registration: Option<Registration>,
}

impl<S> RevocableStream<S> {
    pub(super) fn new(stream: S, registration: Option<Registration>) -> RevocableStream<S> {
        RevocableStream { stream, registration }
    }

    /// Returns the wrapped stream.
    pub fn get_ref(&self) -> &S {
        &self.stream
    }
}

impl<S: Unpin> RevocableStream<S> {
    fn poll<T>(
        &mut self,
        direction: Direction,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let Some(registration) = &self.registration else {
            return poll(Pin::new(&mut self.stream), cx);
        };
        let signal = &registration.connection.signal;
        signal.check()?;
        let polled = poll(Pin::new(&mut self.stream), cx);
        if polled.is_pending() {
            signal.wakers[direction as usize].register(cx.waker());
            // A revocation since the first check has not woken this task.
            signal.check()?;
        }
        polled
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for RevocableStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut()
            .poll(Direction::Read, cx, |stream, cx| stream.poll_read(cx, buf))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for RevocableStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut()
            .poll(Direction::Write, cx, |stream, cx| stream.poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().poll(Direction::Write, cx, |stream, cx| {
            stream.poll_write_vectored(cx, bufs)
        })
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(Direction::Write, cx, S::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(Direction::Write, cx, S::poll_shutdown)
    }
}
