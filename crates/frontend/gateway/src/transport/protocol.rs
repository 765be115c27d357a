//! Tells HTTP/2 from HTTP/1 by the first bytes of a connection.

use bytes::{Buf, Bytes};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// Version of HTTP that a client speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Protocol {
    Http1,
    Http2,
}

/// Reads until the protocol is known. Returns it with everything that has been read. The caller sets the time limit.
pub(crate) async fn detect(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(Protocol, Vec<u8>)> {
    const PREFACE: &[u8] = http2::PREFACE;
    let mut received = Vec::with_capacity(PREFACE.len());
    loop {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let len = received.len().min(PREFACE.len());
        if received[..len] != PREFACE[..len] {
            return Ok((Protocol::Http1, received));
        }
        if len == PREFACE.len() {
            return Ok((Protocol::Http2, received));
        }
    }
}

/// A connection from which bytes have been read that belong to its reader.
pub(crate) struct Rewound<S> {
    received: Bytes,
    stream: S,
}

impl<S> Rewound<S> {
    /// Returns `received` to the front of the stream.
    pub fn new(received: Vec<u8>, stream: S) -> Rewound<S> {
        Rewound {
            received: received.into(),
            stream,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewound<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.received.is_empty() {
            return Pin::new(&mut this.stream).poll_read(cx, buf);
        }
        let len = this.received.len().min(buf.remaining());
        buf.put_slice(&this.received[..len]);
        this.received.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewound<S> {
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
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn the_protocol_is_detected_in_parts() {
        for (sent, protocol) in [
            (&b"GET / HTTP/1.1"[..], Protocol::Http1),
            (b"PRI * HTTP/1.1", Protocol::Http1),
            (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nmore", Protocol::Http2),
        ] {
            let (mut client, mut server) = tokio::io::duplex(5);
            let bytes = sent.to_vec();
            tokio::spawn(async move { client.write_all(&bytes).await });
            let (detected, received) = detect(&mut server).await.unwrap();
            assert_eq!(detected, protocol);
            let mut all = Vec::new();
            Rewound::new(received, server)
                .read_to_end(&mut all)
                .await
                .unwrap();
            assert_eq!(all, sent);
        }
        let (client, mut server) = tokio::io::duplex(5);
        drop(client);
        assert!(detect(&mut server).await.is_err());
    }
}
