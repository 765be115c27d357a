//! Responses.

use super::Connection;
use crate::error::Reason;
use crate::event::MESSAGE_HEADER_LEN;
use crate::frame::{self, HEADER_LEN, PAYLOAD_MAX, flag};
use crate::hpack::Encoder;
use crate::output::{Output, encode_map};
use crate::streams::{End, Queue, Stream, StreamId};
use bytes::{Buf, Bytes};
use http::{HeaderMap, HeaderValue, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::borrow::Cow;
use std::io::IoSlice;

/// What `grpc-message` escapes, besides everything that is not ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Queued data is moved to the output up to this length. The rest waits where it can be interleaved with other responses.
const OUTPUT_TARGET: usize = 64 << 10;
/// Part of the connection's window that small responses leave to queued data.
const WINDOW_RESERVE: i64 = 32 << 10;

impl Connection {
    /// Writes a whole successful gRPC response: headers, one message, and `grpc-status: 0`. `write` appends the message,
    /// which has exactly `len` bytes. It does not run if the stream has ended, for example because the client has
    /// cancelled the call.
    pub fn respond(&mut self, stream: StreamId, len: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let Some(state) = self.streams.get_mut(stream) else {
            return;
        };
        let framed = len + MESSAGE_HEADER_LEN;
        let window = self.window.min(state.window);
        if !self.fits(framed, window) || !self.output.encoder.is_warm() {
            return self.respond_in_parts(stream, len, write);
        }
        let bytes = &mut self.output.bytes;
        let start = bytes.len();
        bytes.reserve(FIRST_LEN + len + LAST_LEN);
        bytes.extend_from_slice(&first_part(stream, len));
        write(bytes);
        if bytes.len() != start + FIRST_LEN + len {
            debug_assert!(false, "message has another length");
            bytes.truncate(start);
            return self.reset(stream, Reason::INTERNAL_ERROR);
        }
        bytes.extend_from_slice(&last_part(stream));
        self.window -= framed as i64;
        self.finish(stream);
    }

    /// Returns whether [`respond`](Self::respond) can write a message of `len` bytes at once. Otherwise its memory is in
    /// use until the client accepts it.
    pub fn can_respond(&mut self, stream: StreamId, len: usize) -> bool {
        match self.streams.get_mut(stream) {
            Some(state) => {
                let window = self.window.min(state.window);
                self.fits(len + MESSAGE_HEADER_LEN, window)
            }
            None => true,
        }
    }

    fn fits(&self, len: usize, window: i64) -> bool {
        let reserve = if self.sendable.is_empty() {
            0
        } else {
            WINDOW_RESERVE
        };
        len <= PAYLOAD_MAX && len as i64 + reserve <= window
    }

    /// Handles messages that are larger than a frame or a window, and the first response of a connection.
    #[cold]
    fn respond_in_parts(&mut self, stream: StreamId, len: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let mut message = Vec::with_capacity(MESSAGE_HEADER_LEN + len);
        message.push(0);
        // Messages of more than 4 GiB do not fit into memory.
        message.extend_from_slice(&(len as u32).to_be_bytes());
        write(&mut message);
        debug_assert_eq!(message.len(), MESSAGE_HEADER_LEN + len);
        let headers = HeaderMap::from_iter([(
            http::header::CONTENT_TYPE,
            HeaderValue::from_static("application/grpc"),
        )]);
        let trailers = HeaderMap::from_iter([(
            http::HeaderName::from_static("grpc-status"),
            HeaderValue::from_static("0"),
        )]);
        self.send_headers(stream, StatusCode::OK, &headers, false);
        self.send_data(stream, message.into(), false);
        self.send_trailers(stream, trailers);
    }

    /// Writes a gRPC response that consists of a status. `message` can be any text.
    pub fn respond_error(&mut self, stream: StreamId, code: u32, message: &str) {
        self.respond_error_with(stream, code, message, None);
    }

    /// Like [`respond_error`](Self::respond_error), with the name and value of one more field.
    pub fn respond_error_with(
        &mut self,
        stream: StreamId,
        code: u32,
        message: &str,
        field: Option<(&str, &str)>,
    ) {
        if self.streams.get_mut(stream).is_none() {
            return;
        }
        self.output.headers(stream, true, |encoder, block| {
            encoder.status(block, 200);
            encoder.field(block, b"content-type", b"application/grpc");
            encoder.field(block, b"grpc-status", code.to_string().as_bytes());
            if !message.is_empty() {
                let message = Cow::from(utf8_percent_encode(message, ESCAPED));
                encoder.field(block, b"grpc-message", message.as_bytes());
            }
            if let Some((name, value)) = field {
                encoder.field(block, name.as_bytes(), value.as_bytes());
            }
        });
        self.finish(stream);
    }

    /// Writes the headers of a response. If `is_end`, it has no body.
    pub fn send_headers(&mut self, stream: StreamId, status: StatusCode, headers: &HeaderMap, is_end: bool) {
        let Some(state) = self.streams.get_mut(stream) else {
            return;
        };
        state.has_response = true;
        self.pings.sent();
        self.output.headers(stream, is_end, |encoder, block| {
            encoder.status(block, status.as_u16());
            encode_map(encoder, block, headers);
        });
        if is_end {
            self.finish(stream);
        }
    }

    /// Writes the next part of a response's body. Returns whether the stream can take more at once. Otherwise wait until
    /// [`next_drained`](Self::next_drained) returns the stream, so that its data does not pile up.
    pub fn send_data(&mut self, stream: StreamId, data: Bytes, is_end: bool) -> bool {
        let Some(state) = self.streams.get_mut(stream) else {
            return true;
        };
        let queue = state.queue.get_or_insert_default();
        self.blocked_len += data.len();
        queue.len += data.len();
        if !data.is_empty() {
            queue.chunks.push_back(data);
        }
        if is_end {
            queue.end = Some(End::Data);
        }
        self.send_queue(stream)
    }

    /// Ends a response with trailers. They are sent after all data.
    pub fn send_trailers(&mut self, stream: StreamId, trailers: HeaderMap) {
        let Some(state) = self.streams.get_mut(stream) else {
            return;
        };
        match &mut state.queue {
            Some(queue) if queue.len > 0 => queue.end = Some(End::Trailers(trailers)),
            _ => {
                self.output.trailers(stream, &trailers);
                self.finish(stream);
            }
        }
    }

    /// Returns a stream whose response can take more data after [`send_data`](Self::send_data) has returned `false`.
    pub fn next_drained(&mut self) -> Option<StreamId> {
        self.drained.pop_front()
    }

    /// Sends as much of a queue as the windows and the output allow. Returns whether it is empty.
    fn send_queue(&mut self, id: StreamId) -> bool {
        loop {
            let has_room = self.window > 0 && self.output.len() < OUTPUT_TARGET;
            let Some(stream) = self.streams.get_mut(id) else {
                return true;
            };
            let Some(queue) = &mut stream.queue else {
                return true;
            };
            if queue.is_listed || queue.len > 0 && stream.window <= 0 {
                return false;
            }
            if queue.len > 0 && !has_room {
                queue.is_listed = true;
                self.sendable.push_back(id);
                return false;
            }
            if queue.len == 0 && queue.end.is_none() {
                stream.queue = None;
                return true;
            }
            self.send_frame(id);
        }
    }

    /// Moves one frame from a queue to the output.
    fn send_frame(&mut self, id: StreamId) {
        /// A frame that a window makes shorter than this counts as work without progress. (CVE-2019-9511)
        const SHORT: usize = 1024;
        let Some(stream) = self.streams.get_mut(id) else {
            return;
        };
        let Some(queue) = &mut stream.queue else {
            return;
        };
        let window = self.window.min(stream.window).max(0) as usize;
        let len = queue.len.min(window).min(PAYLOAD_MAX);
        let is_last = len == queue.len;
        let is_end = is_last && matches!(queue.end, Some(End::Data));
        let flags = if is_end { flag::END_STREAM } else { 0 };
        if len > 0 || is_end {
            let header = frame::header(frame::DATA, flags, id.0, len);
            self.output.bytes.extend_from_slice(&header);
            take_chunks(queue, len, &mut self.output);
            self.pings.sent();
            self.blocked_len -= len;
            self.window -= len as i64;
            stream.window -= len as i64;
            if is_last || len >= SHORT {
                self.budget.earn();
            }
        }
        if is_last && let Some(end) = queue.end.take() {
            if let End::Trailers(trailers) = end {
                self.output.trailers(id, &trailers);
            }
            self.finish(id);
        }
    }

    /// Closes a stream whose response is complete. If the client is still sending its request, asks it to stop.
    fn finish(&mut self, id: StreamId) {
        if let Some(Stream {
            is_receiving: true, ..
        }) = self.close(id)
        {
            self.write_reset(id, Reason::NO_ERROR);
        }
        self.pings.sent();
        self.budget.earn();
    }

    /// Returns the next bytes to be sent. They are empty if nothing can be sent at the moment.
    pub fn output(&mut self) -> &[u8] {
        self.send_queues();
        self.output.first()
    }

    /// Fills `slices` with the next bytes to be sent. Returns the number of slices.
    pub fn output_slices<'a>(&'a mut self, slices: &mut [IoSlice<'a>]) -> usize {
        self.send_queues();
        self.output.unsent(slices)
    }

    /// Returns whether anything can be sent.
    pub fn has_output(&mut self) -> bool {
        self.send_queues();
        self.output.len() > 0
    }

    fn send_queues(&mut self) {
        while self.window > 0
            && self.output.len() < OUTPUT_TARGET
            && let Some(id) = self.sendable.pop_front()
        {
            let Some(Stream {
                queue: Some(queue), ..
            }) = self.streams.get_mut(id)
            else {
                continue;
            };
            queue.is_listed = false;
            // One frame at a time, so that large responses do not delay others.
            self.send_frame(id);
            self.list_again(id);
        }
        self.bandwidth_ping.answer_if_due(&mut self.output);
    }

    fn list_again(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(id) else {
            return;
        };
        match &mut stream.queue {
            Some(queue) if queue.len == 0 => {
                stream.queue = None;
                self.drained.push_back(id);
            }
            Some(queue) if stream.window > 0 => {
                queue.is_listed = true;
                self.sendable.push_back(id);
            }
            _ => {}
        }
    }

    /// Removes the first `len` bytes of the output, which have been sent.
    pub fn consume_output(&mut self, len: usize) {
        self.output.consume(len);
        self.bandwidth_ping.note_sent(len);
    }

    /// Returns the number of bytes that wait for the socket. Stop answering requests while it is large: the client does
    /// not read.
    pub fn output_len(&self) -> usize {
        self.output.len()
    }

    /// Returns the number of bytes that wait until the client opens its windows, or until there is room in the output.
    #[cfg(test)]
    pub(crate) fn blocked_len(&self) -> usize {
        self.blocked_len
    }

    /// Takes the buffer for output if it is empty, so that idle connections use no memory.
    pub fn take_buffer(&mut self) -> Option<Vec<u8>> {
        let is_empty = self.output.len() == 0;
        is_empty.then(|| std::mem::take(&mut self.output.bytes))
    }

    /// Uses an empty buffer for the next output, if there is no output at the moment.
    pub fn give_buffer(&mut self, buffer: Vec<u8>) {
        if self.output.len() == 0 && buffer.is_empty() {
            self.output.bytes = buffer;
        }
    }
}

/// Length of the frames before a message: HEADERS, and the beginning of DATA.
const FIRST_LEN: usize = HEADER_LEN + Encoder::GRPC_HEADERS.len() + HEADER_LEN + MESSAGE_HEADER_LEN;
/// Length of the trailers.
const LAST_LEN: usize = HEADER_LEN + Encoder::GRPC_TRAILERS.len();

fn first_part(stream: StreamId, len: usize) -> [u8; FIRST_LEN] {
    const BLOCK_LEN: usize = Encoder::GRPC_HEADERS.len();
    let mut part = [0; FIRST_LEN];
    let (headers, rest) = part.split_at_mut(HEADER_LEN);
    let (block, rest) = rest.split_at_mut(BLOCK_LEN);
    let (data, message) = rest.split_at_mut(HEADER_LEN);
    headers.copy_from_slice(&frame::header(
        frame::HEADERS,
        flag::END_HEADERS,
        stream.0,
        BLOCK_LEN,
    ));
    block.copy_from_slice(&Encoder::GRPC_HEADERS);
    data.copy_from_slice(&frame::header(frame::DATA, 0, stream.0, MESSAGE_HEADER_LEN + len));
    message[1..].copy_from_slice(&(len as u32).to_be_bytes());
    part
}

fn last_part(stream: StreamId) -> [u8; LAST_LEN] {
    let flags = flag::END_HEADERS | flag::END_STREAM;
    let mut part = [0; LAST_LEN];
    part[..HEADER_LEN].copy_from_slice(&frame::header(
        frame::HEADERS,
        flags,
        stream.0,
        Encoder::GRPC_TRAILERS.len(),
    ));
    part[HEADER_LEN..].copy_from_slice(&Encoder::GRPC_TRAILERS);
    part
}

/// Moves the first `len` bytes of a queue to the output.
fn take_chunks(queue: &mut Queue, len: usize, output: &mut Output) {
    /// Chunks of this length are not copied.
    const SHARED_MIN: usize = 4 << 10;
    let mut left = len;
    while left > 0
        && let Some(chunk) = queue.chunks.front_mut()
    {
        let taken = left.min(chunk.len());
        if taken >= SHARED_MIN {
            output.share(chunk.split_to(taken));
        } else {
            output.bytes.extend_from_slice(&chunk[..taken]);
            chunk.advance(taken);
        }
        left -= taken;
        if chunk.is_empty() {
            queue.chunks.pop_front();
        }
    }
    queue.len -= len;
}
