//! Decompresses the request messages of a call with `grpc-encoding: gzip`. Responses are never compressed, which gRPC
//! allows whatever the client has sent.

use super::time_share::TimeShare;
use crate::transport::refusal::malformed;
use bytes::{Buf, Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use http::{HeaderMap, HeaderName};
use std::io::{self, BufRead, Read};
use std::task::{Context, Poll, ready};
use tonic::Status;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;
/// Bytes that are decompressed before they are charged.
const STEP: usize = 32 << 10;
/// Compressed bytes in one step. The worst ones take about a millisecond.
const INPUT_STEP: usize = 256;
/// Memory of a decoder: its window and its tables.
const DECODER_BYTES: usize = 48 << 10;

/// A compressed message that interrupts its decoder after some bytes.
struct RationedInput {
    rest: Bytes,
    allowed: usize,
}

impl BufRead for RationedInput {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        match self.allowed.min(self.rest.len()) {
            0 if !self.rest.is_empty() => Err(io::ErrorKind::WouldBlock.into()),
            len => Ok(&self.rest[..len]),
        }
    }

    fn consume(&mut self, len: usize) {
        self.rest.advance(len);
        self.allowed -= len;
    }
}

impl Read for RationedInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.fill_buf()?.read(buffer)?;
        self.consume(len);
        Ok(len)
    }
}

/// A message that is decompressed in part.
struct Partial {
    decoder: MultiGzDecoder<RationedInput>,
    compressed_len: usize,
    message: Vec<u8>,
}

impl Partial {
    fn new(compressed: Bytes) -> Partial {
        Partial {
            compressed_len: compressed.len(),
            decoder: MultiGzDecoder::new(RationedInput {
                rest: compressed,
                allowed: INPUT_STEP,
            }),
            message: vec![0; HEADER],
        }
    }

    /// Returns whether the message is complete.
    fn step(&mut self) -> Result<bool, Status> {
        self.decoder.get_mut().allowed = INPUT_STEP;
        match self
            .decoder
            .by_ref()
            .take(STEP as u64)
            .read_to_end(&mut self.message)
        {
            Ok(read) => Ok(read < STEP),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(error) => {
                let text = format!("grpc: failed to decompress the message: {error}");
                Err(malformed(Status::internal(text)))
            }
        }
    }

    /// Returns the complete message with its header.
    fn finish(mut self) -> Bytes {
        let len = (self.message.len() - HEADER) as u32;
        self.message[1..HEADER].copy_from_slice(&len.to_be_bytes());
        self.message.shrink_to_fit();
        self.message.into()
    }
}

/// Turns the bytes of a body into uncompressed messages. Returns one at a time, because a window of 64 KiB can hold 64 MiB.
pub(crate) struct Decompressor {
    input: BytesMut,
    partial: Option<Partial>,
    share: TimeShare,
    /// Maximum length of a message, and the error for a longer one, if they differ from those of other calls.
    restriction: Option<(usize, Status)>,
}

impl Decompressor {
    /// Returns a decompressor if the headers announce gzip. Removes that header, because handlers get plain messages.
    pub(crate) fn take(headers: &mut HeaderMap) -> Option<Box<Decompressor>> {
        const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
        headers.get(ENCODING).filter(|name| *name == "gzip")?;
        headers.remove(ENCODING);
        Some(Box::new(Decompressor {
            input: BytesMut::new(),
            partial: None,
            share: TimeShare::default(),
            restriction: None,
        }))
    }

    /// Rejects messages of more than `bytes_max` bytes with `status`.
    pub(crate) fn restrict(&mut self, bytes_max: usize, status: Status) {
        self.restriction = Some((bytes_max, status));
    }

    /// Appends the next bytes of the body.
    pub(crate) fn push(&mut self, data: &[u8]) {
        self.input.extend_from_slice(data);
    }

    /// Returns the memory for input that belongs to no returned message.
    pub(crate) fn buffered(&self) -> usize {
        let partial = self.partial.as_ref();
        self.input.len() + partial.map_or(0, |partial| partial.compressed_len + DECODER_BYTES)
    }

    /// Returns the next complete message with its header, or `None` if it needs more input. Calls `charge` with its length
    /// whenever it has grown.
    pub(crate) fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
        bytes_max: usize,
        mut charge: impl FnMut(usize) -> Result<(), Status>,
    ) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            if let Some(partial) = &mut self.partial {
                let is_complete = ready!(self.share.poll_step(cx, || partial.step()))?;
                let len = partial.message.len();
                self.check_len(len - HEADER, bytes_max)?;
                charge(len)?;
                if is_complete {
                    return Poll::Ready(Ok(self.partial.take().map(Partial::finish)));
                }
                continue;
            }
            let Some(&[flag, a, b, c, d]) = self.input.first_chunk::<HEADER>() else {
                return Poll::Ready(Ok(None));
            };
            let len = u32::from_be_bytes([a, b, c, d]) as usize;
            self.check_len(len, bytes_max)?;
            if self.input.len() < HEADER + len {
                return Poll::Ready(Ok(None));
            }
            let mut take_framed = || {
                let framed = self.input.split_to(HEADER + len).freeze();
                if self.input.is_empty() {
                    self.input = BytesMut::new();
                }
                framed
            };
            // Clients leave small messages uncompressed.
            if flag != 1 {
                charge(len)?;
                return Poll::Ready(Ok(Some(take_framed())));
            }
            let begin = || Partial::new(take_framed().slice(HEADER..));
            self.partial = Some(ready!(self.share.poll_step(cx, begin)));
        }
    }

    fn check_len(&self, len: usize, bytes_max: usize) -> Result<(), Status> {
        match &self.restriction {
            Some((restricted, status)) if len > *restricted => Err(status.clone()),
            // The text is grpc-go's.
            _ if len > bytes_max.min(u32::MAX as usize) => Err(Status::resource_exhausted(format!(
                "grpc: received message after decompression larger than max {bytes_max}"
            ))),
            _ => Ok(()),
        }
    }
}
