//! Incremental parser for gRPC's length-prefixed messages. Counts the messages of all calls, and rejects messages that
//! are too large before memory is allocated for them.

use std::fmt;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;

/// Position of a body within the gRPC framing.
#[derive(Default)]
pub(crate) struct GrpcFrameParser {
    header: [u8; HEADER],
    header_len: usize,
    message_len: usize,
    message_left: usize,
}

/// Messages whose header ended in a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct FrameStats {
    /// Number of messages.
    pub(crate) messages: u64,
    /// Total length of the messages, without headers.
    pub(crate) bytes: u64,
}

/// A message header announced more bytes than the limit. The text is grpc-go's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TooLarge {
    len: usize,
    max: usize,
}

impl fmt::Display for TooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "grpc: {}",
            model::sentences::oversized_message(self.len, self.max)
        )
    }
}

impl GrpcFrameParser {
    /// Returns how many bytes of an incomplete message have been parsed; zero between messages.
    pub(crate) fn partial_len(&self) -> usize {
        match self.message_left {
            0 => self.header_len,
            left => HEADER + self.message_len - left,
        }
    }

    /// Returns how many bytes of the current message are still to come.
    pub(crate) fn missing_len(&self) -> usize {
        self.message_left
    }

    /// Parses the next bytes of the body.
    pub(crate) fn feed(&mut self, mut chunk: &[u8], bytes_max: usize) -> Result<FrameStats, TooLarge> {
        let mut stats = FrameStats::default();
        loop {
            let skipped = self.message_left.min(chunk.len());
            self.message_left -= skipped;
            chunk = &chunk[skipped..];
            if chunk.is_empty() {
                return Ok(stats);
            }
            let taken = (HEADER - self.header_len).min(chunk.len());
            self.header[self.header_len..][..taken].copy_from_slice(&chunk[..taken]);
            self.header_len += taken;
            chunk = &chunk[taken..];
            if self.header_len == HEADER {
                let [_, len @ ..] = self.header;
                let len = u32::from_be_bytes(len) as usize;
                if len > bytes_max {
                    return Err(TooLarge { len, max: bytes_max });
                }
                self.header_len = 0;
                self.message_len = len;
                self.message_left = len;
                stats.messages += 1;
                stats.bytes += len as u64;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(lens: &[usize]) -> Vec<u8> {
        let mut body = Vec::new();
        for len in lens {
            body.push(0);
            body.extend_from_slice(&(*len as u32).to_be_bytes());
            body.resize(body.len() + len, 7);
        }
        body
    }

    #[test]
    fn messages_are_counted_regardless_of_chunk_size() {
        let body = body(&[3, 0, 300, 1]);
        for size in 1..=body.len() {
            let mut frames = GrpcFrameParser::default();
            let mut all = FrameStats::default();
            for chunk in body.chunks(size) {
                let stats = frames.feed(chunk, 300).unwrap();
                all.messages += stats.messages;
                all.bytes += stats.bytes;
            }
            assert_eq!(
                all,
                FrameStats {
                    messages: 4,
                    bytes: 304
                },
                "chunks of {size}"
            );
        }
    }

    #[test]
    fn partial_messages_are_measured() {
        let body = body(&[3, 0, 300]);
        let mut frames = GrpcFrameParser::default();
        let partial_len: Vec<usize> = body
            .chunks(1)
            .map(|byte| {
                frames.feed(byte, 300).unwrap();
                frames.partial_len()
            })
            .collect();
        let expected = (1..8).chain([0]).chain(1..5).chain([0]).chain(1..305).chain([0]);
        assert_eq!(partial_len, expected.collect::<Vec<_>>());
    }

    #[test]
    fn a_large_message_is_rejected_by_its_header() {
        let error = GrpcFrameParser::default()
            .feed(&[0, 0, 32, 0, 1], 2_097_152)
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "grpc: received message larger than max (2097153 vs. 2097152)"
        );
        assert!(
            GrpcFrameParser::default()
                .feed(&[0, 0, 32, 0, 0], 2_097_152)
                .is_ok()
        );
    }
}
