//! Splits the large frames of a WebSocket client into small ones (RFC 6455, section 5.4).
//!
//! The library reserves room for a whole frame as soon as it has the header, and keeps that buffer until the WebSocket
//! closes. In contrast, it passes on the buffer in which it joins fragments.

use bytes::{Buf, Bytes};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, BufReader, ReadBuf};

/// A multiple of the length of a mask, so that all fragments can have the same one.
const FRAGMENT_BYTES: u64 = 4 << 10;
/// Holds a small frame, so that it takes one read.
const BUFFER_BYTES: usize = 512;

/// In the first byte of a header.
const FIN: u8 = 0x80;
const CONTROL: u8 = 0x08;
/// In the second byte.
const MASKED: u8 = 0x80;
const LEN_IN_2_BYTES: u8 = 126;
const LEN_IN_8_BYTES: u8 = 127;

/// The connection of a WebSocket whose data frames are small.
pub(crate) struct Fragments<S> {
    stream: BufReader<S>,
    /// Longer frames stay whole, so that the library rejects them by their header.
    frame_bytes_max: u64,
    /// The part of the client's next header that has arrived.
    received: Vec<u8>,
    /// What is left of the current fragment.
    header: Bytes,
    payload_len: u64,
    /// The part of the client's frame that follows it.
    rest: Option<Frame>,
}

#[derive(Clone, Copy)]
struct Frame {
    first_byte: u8,
    len: u64,
    mask: [u8; 4],
}

impl<S: AsyncRead + Unpin> Fragments<S> {
    pub(crate) fn new(stream: S, frame_bytes_max: usize) -> Fragments<S> {
        Fragments {
            stream: BufReader::with_capacity(BUFFER_BYTES, stream),
            frame_bytes_max: frame_bytes_max as u64,
            received: Vec::new(),
            header: Bytes::new(),
            payload_len: 0,
            rest: None,
        }
    }

    /// Begins the next fragment, unless the stream ends first.
    fn poll_header(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(rest) = self.rest.take() {
            self.split(rest);
            return Poll::Ready(Ok(()));
        }
        while self.received.len() < header_len(&self.received) {
            let Some(&byte) = ready!(Pin::new(&mut self.stream).poll_fill_buf(cx))?.first() else {
                return Poll::Ready(Ok(()));
            };
            self.received.push(byte);
            Pin::new(&mut self.stream).consume(1);
        }
        let header = Bytes::from(std::mem::take(&mut self.received));
        let mut fields = &header[2..];
        let len = match header[1] & !MASKED {
            LEN_IN_2_BYTES => fields.get_u16().into(),
            LEN_IN_8_BYTES => fields.get_u64(),
            len => len.into(),
        };
        let first_byte = header[0];
        match fields.try_into() {
            Ok(mask)
                if first_byte & CONTROL == 0
                    && (FRAGMENT_BYTES + 1..=self.frame_bytes_max).contains(&len) =>
            {
                self.split(Frame {
                    first_byte,
                    len,
                    mask,
                });
            }
            _ => (self.header, self.payload_len) = (header, len),
        }
        Poll::Ready(Ok(()))
    }

    fn split(&mut self, frame: Frame) {
        self.payload_len = frame.len.min(FRAGMENT_BYTES);
        let rest = Frame {
            // The opcode of a continuation is zero.
            first_byte: frame.first_byte & FIN,
            len: frame.len - self.payload_len,
            mask: frame.mask,
        };
        self.rest = (rest.len > 0).then_some(rest);
        let first_byte = if rest.len > 0 {
            frame.first_byte & !FIN
        } else {
            frame.first_byte
        };
        let len = (self.payload_len as u16).to_be_bytes();
        self.header = [&[first_byte, MASKED | LEN_IN_2_BYTES][..], &len, &frame.mask]
            .concat()
            .into();
    }
}

/// Returns the length of a header, as far as its beginning tells.
fn header_len(beginning: &[u8]) -> usize {
    let Some(second) = beginning.get(1) else {
        return 2;
    };
    let len = match second & !MASKED {
        LEN_IN_2_BYTES => 2,
        LEN_IN_8_BYTES => 8,
        _ => 0,
    };
    2 + len + if second & MASKED == 0 { 0 } else { 4 }
}

impl<S: AsyncRead + Unpin> AsyncRead for Fragments<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.header.is_empty() && this.payload_len == 0 {
            ready!(this.poll_header(cx))?;
        }
        if !this.header.is_empty() {
            buf.put_slice(&this.header.split_to(this.header.len().min(buf.remaining())));
        } else if this.payload_len > 0 {
            let len = this.payload_len.min(buf.remaining() as u64) as usize;
            let mut part = ReadBuf::new(buf.initialize_unfilled_to(len));
            ready!(Pin::new(&mut this.stream).poll_read(cx, &mut part))?;
            let len = part.filled().len();
            buf.advance(len);
            this.payload_len -= len as u64;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Fragments<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{SinkExt, StreamExt};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
    use tokio_tungstenite::tungstenite::{Error, Message};

    /// Fault: a message is changed, or reaches the library in a large frame.
    #[tokio::test]
    async fn messages_arrive_unchanged_in_small_frames() {
        const BYTES_MAX: usize = 70_000;
        let lens = [0, 1, 125, 126, 4096, 4097, 8192, 65_536, BYTES_MAX, BYTES_MAX + 1];
        let message = |len| Message::binary(Vec::from_iter((0..len).map(|at| (at % 251) as u8)));
        for pipe_bytes in [3, 1 << 20] {
            let (near, far) = tokio::io::duplex(pipe_bytes);
            let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
            tokio::spawn(async move {
                for len in lens {
                    let _ = client.send(message(len)).await;
                }
            });
            let config = WebSocketConfig::default().max_frame_size(Some(FRAGMENT_BYTES as usize));
            let stream = Fragments::new(far, BYTES_MAX);
            let mut server = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
            for len in lens {
                match server.next().await.unwrap() {
                    Ok(received) => assert!(len <= BYTES_MAX && received == message(len), "{len}"),
                    Err(error) => assert!(len > BYTES_MAX && matches!(error, Error::Capacity(_)), "{len}"),
                }
            }
        }
    }
}
