//! Closes connections that do not send anything.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// Length of the HTTP/2 preface, which identifies the protocol. Every complete HTTP/1 request is longer.
const PREFACE_LEN: usize = 24;

/// Closes a connection that does not send its HTTP preface in time. Hyper's own timeouts start only after the preface,
/// so an idle TCP connection would otherwise hold a file descriptor for ever.
pub struct PrefaceTimeout<S> {
    stream: S,
    /// `None` once the preface has arrived.
    deadline: Option<Pin<Box<Sleep>>>,
    preface_bytes_left: usize,
}

impl<S> PrefaceTimeout<S> {
    /// Wraps a connection from which nothing has been read yet.
    pub fn new(stream: S, within: Duration) -> PrefaceTimeout<S> {
        PrefaceTimeout {
            stream,
            deadline: Some(Box::pin(tokio::time::sleep(within))),
            preface_bytes_left: PREFACE_LEN,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PrefaceTimeout<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some(deadline) = &mut this.deadline else {
            return Pin::new(&mut this.stream).poll_read(cx, buf);
        };
        let before = buf.filled().len();
        let expired = deadline.as_mut().poll(cx).is_ready();
        let read = Pin::new(&mut this.stream).poll_read(cx, buf);
        if expired && read.is_pending() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        ready!(read)?;
        let received = buf.filled().len() - before;
        this.preface_bytes_left = this.preface_bytes_left.saturating_sub(received);
        if this.preface_bytes_left == 0 || received == 0 {
            this.deadline = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PrefaceTimeout<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        // A response means that a request has arrived, although it was shorter than a preface.
        this.deadline = None;
        Pin::new(&mut this.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.deadline = None;
        Pin::new(&mut this.stream).poll_write_vectored(cx, bufs)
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
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    const WITHIN: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn connections_without_a_preface_time_out() {
        for sent in [&b""[..], b"PRI * HT"] {
            let (mut client, server) = duplex(64);
            client.write_all(sent).await.unwrap();
            let mut stream = PrefaceTimeout::new(server, WITHIN);
            let mut bytes = [0; PREFACE_LEN];
            let error = stream.read_exact(&mut bytes).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connections_can_be_idle_after_the_preface() {
        let (mut client, server) = duplex(64);
        let mut stream = PrefaceTimeout::new(server, WITHIN);
        client.write_all(&[1; PREFACE_LEN]).await.unwrap();
        let mut bytes = [0; PREFACE_LEN];
        stream.read_exact(&mut bytes).await.unwrap();
        let later = tokio::spawn(async move {
            tokio::time::sleep(WITHIN * 3).await;
            client.write_all(b"x").await.unwrap();
            client
        });
        assert_eq!(stream.read_u8().await.unwrap(), b'x');
        drop(later.await.unwrap());
    }
}
