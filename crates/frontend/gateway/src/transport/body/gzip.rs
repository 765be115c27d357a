//! Decompresses the request messages of a call with `grpc-encoding: gzip`. Responses are never compressed, which gRPC
//! allows whatever the client has sent.

use crate::transport::refusal::malformed;
use bytes::{Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use http::{HeaderMap, HeaderName};
use std::io::Read;
use tonic::Status;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;
/// Bytes that are decompressed before they are charged.
const STEP: usize = 32 << 10;

/// Turns the bytes of a body into uncompressed messages. Returns one at a time, because a window of 64 KiB can hold 64 MiB.
pub(crate) struct Decompressor {
    input: BytesMut,
    /// Maximum length of a message, and the error for a longer one, if they differ from those of other calls.
    restriction: Option<(usize, Status)>,
}

impl Decompressor {
    /// Returns a decompressor if the headers announce gzip. Removes that header, because handlers get plain messages.
    pub fn take(headers: &mut HeaderMap) -> Option<Box<Decompressor>> {
        const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
        headers.get(ENCODING).filter(|name| *name == "gzip")?;
        headers.remove(ENCODING);
        Some(Box::new(Decompressor {
            input: BytesMut::new(),
            restriction: None,
        }))
    }

    /// Rejects messages of more than `bytes_max` bytes with `status`.
    pub fn restrict(&mut self, bytes_max: usize, status: Status) {
        self.restriction = Some((bytes_max, status));
    }

    /// Appends the next bytes of the body.
    pub fn push(&mut self, data: &[u8]) {
        self.input.extend_from_slice(data);
    }

    /// Returns the number of bytes that belong to no returned message.
    pub fn buffered(&self) -> usize {
        self.input.len()
    }

    /// Returns the next complete message with its header. Calls `charge` with its length whenever it has grown.
    pub fn next(
        &mut self,
        bytes_max: usize,
        mut charge: impl FnMut(usize) -> Result<(), Status>,
    ) -> Result<Option<Bytes>, Status> {
        let Some(&[flag, a, b, c, d]) = self.input.first_chunk::<HEADER>() else {
            return Ok(None);
        };
        let len = u32::from_be_bytes([a, b, c, d]) as usize;
        self.check_len(len, bytes_max)?;
        if self.input.len() < HEADER + len {
            return Ok(None);
        }
        let framed = self.input.split_to(HEADER + len).freeze();
        if self.input.is_empty() {
            self.input = BytesMut::new();
        }
        // Clients leave small messages uncompressed.
        if flag != 1 {
            charge(len)?;
            return Ok(Some(framed));
        }
        let mut decoder = MultiGzDecoder::new(&framed[HEADER..]);
        let mut message = vec![0; HEADER];
        loop {
            let read = decoder.by_ref().take(STEP as u64).read_to_end(&mut message);
            let read = read.map_err(|error| {
                let text = format!("grpc: failed to decompress the message: {error}");
                malformed(Status::internal(text))
            })?;
            self.check_len(message.len() - HEADER, bytes_max)?;
            charge(message.len())?;
            if read < STEP {
                break;
            }
        }
        let len = (message.len() - HEADER) as u32;
        message[1..HEADER].copy_from_slice(&len.to_be_bytes());
        message.shrink_to_fit();
        Ok(Some(message.into()))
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
