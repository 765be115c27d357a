//! Frames on their way to the client.

use crate::frame::{self, HEADER_LEN, PAYLOAD_MAX, flag};
use crate::hpack::Encoder;
use crate::streams::StreamId;
use bytes::{Buf, Bytes};
use http::HeaderMap;
use std::collections::VecDeque;
use std::io::IoSlice;

/// Buffer for frames, and the state of the client's header table.
#[derive(Default)]
pub(crate) struct Output {
    /// All frames, except for the payloads in `shared`.
    pub(crate) bytes: Vec<u8>,
    /// Number of bytes in `bytes` that have been sent.
    sent: usize,
    /// Large payloads, which are sent without a copy. Each belongs after this position of `bytes`.
    shared: VecDeque<(usize, Bytes)>,
    /// Length of the payloads in `shared`.
    shared_len: usize,
    pub(crate) encoder: Encoder,
}

impl Output {
    /// Returns the number of bytes that have not been sent.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len() - self.sent + self.shared_len
    }

    /// Appends a payload without copying it. Its frame header must be in `bytes`.
    pub(crate) fn share(&mut self, payload: Bytes) {
        self.shared_len += payload.len();
        self.shared.push_back((self.bytes.len(), payload));
    }

    /// Returns unsent bytes from the front. They are empty only if there are none.
    pub(crate) fn first(&self) -> &[u8] {
        match self.shared.front() {
            Some((position, payload)) if *position == self.sent => payload,
            Some((position, _)) => &self.bytes[self.sent..*position],
            None => &self.bytes[self.sent..],
        }
    }

    /// Fills `slices` with the next unsent bytes. Returns the number of slices.
    pub(crate) fn unsent<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut start = self.sent;
        let mut free = slices.iter_mut();
        for (position, payload) in &self.shared {
            if start < *position
                && let Some(slice) = free.next()
            {
                *slice = IoSlice::new(&self.bytes[start..*position]);
            }
            start = *position;
            if let Some(slice) = free.next() {
                *slice = IoSlice::new(payload);
            }
        }
        if start < self.bytes.len()
            && let Some(slice) = free.next()
        {
            *slice = IoSlice::new(&self.bytes[start..]);
        }
        let unused = free.len();
        slices.len() - unused
    }

    /// Removes the first `len` unsent bytes.
    pub(crate) fn consume(&mut self, mut len: usize) {
        while len > 0 {
            let end = self
                .shared
                .front()
                .map_or(self.bytes.len(), |(position, _)| *position);
            let own = len.min(end - self.sent);
            self.sent += own;
            len -= own;
            let Some((_, payload)) = self.shared.front_mut() else {
                break;
            };
            let taken = len.min(payload.len());
            payload.advance(taken);
            self.shared_len -= taken;
            len -= taken;
            if payload.is_empty() {
                self.shared.pop_front();
            }
        }
        if self.sent == self.bytes.len() && self.shared.is_empty() {
            self.bytes.clear();
            self.sent = 0;
        } else if self.sent > self.bytes.len() / 2 {
            // At most as much is moved as has been sent.
            self.bytes.drain(..self.sent);
            self.shared
                .iter_mut()
                .for_each(|(position, _)| *position -= self.sent);
            self.sent = 0;
        }
    }

    /// Appends a frame whose payload has a fixed length.
    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.bytes
            .extend_from_slice(&frame::header(kind, flags, stream, payload.len()));
        self.bytes.extend_from_slice(payload);
    }

    /// Appends WINDOW_UPDATE.
    pub(crate) fn window_update(&mut self, stream: u32, increment: u32) {
        self.frame(frame::WINDOW_UPDATE, 0, stream, &increment.to_be_bytes());
    }

    /// Appends a header block that `encode` writes.
    pub(crate) fn headers(
        &mut self,
        stream: StreamId,
        is_end: bool,
        encode: impl FnOnce(&mut Encoder, &mut Vec<u8>),
    ) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&[0; HEADER_LEN]);
        self.encoder.begin(&mut self.bytes);
        encode(&mut self.encoder, &mut self.bytes);
        let len = self.bytes.len() - start - HEADER_LEN;
        let flags = if is_end { flag::END_STREAM } else { 0 };
        if len <= PAYLOAD_MAX {
            let header = frame::header(frame::HEADERS, flags | flag::END_HEADERS, stream.0, len);
            self.bytes[start..start + HEADER_LEN].copy_from_slice(&header);
            return;
        }
        let block = self.bytes.split_off(start + HEADER_LEN);
        self.bytes.truncate(start);
        let mut kind = frame::HEADERS;
        let mut chunks = block.chunks(PAYLOAD_MAX).peekable();
        while let Some(chunk) = chunks.next() {
            let flags = match (kind, chunks.peek()) {
                (frame::HEADERS, _) => flags,
                (_, Some(_)) => 0,
                (_, None) => flag::END_HEADERS,
            };
            self.frame(kind, flags, stream.0, chunk);
            kind = frame::CONTINUATION;
        }
    }

    /// Appends the trailers of a response.
    pub(crate) fn trailers(&mut self, stream: StreamId, trailers: &HeaderMap) {
        self.headers(stream, true, |encoder, block| {
            encode_map(encoder, block, trailers)
        });
    }
}

/// Appends all fields of a map, except those that HTTP/2 does not allow.
pub(crate) fn encode_map(encoder: &mut Encoder, block: &mut Vec<u8>, map: &HeaderMap) {
    const HTTP1_ONLY: [&str; 5] = [
        "connection",
        "keep-alive",
        "proxy-connection",
        "transfer-encoding",
        "upgrade",
    ];
    for (name, value) in map {
        if !HTTP1_ONLY.contains(&name.as_str()) {
            encoder.field(block, name.as_str().as_bytes(), value.as_bytes());
        }
    }
}

/// Returns the frames in `bytes`.
#[cfg(test)]
pub(crate) fn frames(mut bytes: &[u8]) -> Vec<(frame::FrameHeader, &[u8])> {
    let mut frames = Vec::new();
    while let Some(header) = frame::FrameHeader::parse(bytes) {
        let (payload, rest) = bytes[HEADER_LEN..].split_at(header.len);
        frames.push((header, payload));
        bytes = rest;
    }
    assert!(bytes.is_empty(), "incomplete frame");
    frames
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_payloads_are_sent_in_their_place() {
        for count in [1, 2, 3, 10] {
            for step in 1..12 {
                let mut output = Output::default();
                output.bytes.extend_from_slice(b"ab");
                output.share(Bytes::from_static(b"CDE"));
                output.share(Bytes::from_static(b"F"));
                output.bytes.extend_from_slice(b"ghi");
                let mut sent = Vec::new();
                while output.len() > 0 {
                    let mut slices = [IoSlice::new(&[]); 10];
                    let filled = output.unsent(&mut slices[..count]);
                    let bytes: Vec<u8> = slices[..filled].iter().flat_map(|slice| slice.to_vec()).collect();
                    let len = bytes.len().min(step);
                    sent.extend_from_slice(&bytes[..len]);
                    output.consume(len);
                    if sent.len() == 5 {
                        output.bytes.extend_from_slice(b"j");
                    }
                }
                assert!(sent.starts_with(b"abCDEFghi"), "{count} {step}");
                assert!(output.bytes.is_empty() && output.shared.is_empty());
            }
        }
    }
}
