//! State of an HTTP/2 connection: encodes calls and decodes responses.

use super::headers::{RequestHeaders, ResponseHeaders};
use super::{Failure, REFUSAL};
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const LARGEST_FRAME: usize = 16_384;
const DEFAULT_WINDOW: i64 = 65_535;
const UNAVAILABLE: u32 = 14;
const REFUSED_STREAM: u32 = 7;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

/// Flow-control windows: how many bytes the server may send before we release them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Windows {
    /// Window of each stream.
    pub stream: u32,
    /// Window of the connection.
    pub connection: u32,
}

impl Windows {
    /// Windows that never delay the server.
    pub(crate) const WIDE: Windows = Windows {
        stream: 16 << 20,
        connection: 64 << 20,
    };
    /// HTTP/2's defaults.
    pub(crate) const NARROW: Windows = Windows {
        stream: 65_535,
        connection: 65_535,
    };
}

/// An event of a call.
#[derive(Debug)]
pub(crate) struct Event {
    /// Tag from the caller, which identifies the call.
    pub tag: u64,
    /// Stream of the call.
    pub stream: u32,
    /// Kind of the event.
    pub kind: EventKind,
}

/// Kind of an [`Event`].
#[derive(Debug)]
pub(crate) enum EventKind {
    /// A message from the server. [`Connection::bytes`] returns its content.
    Message(Body),
    /// End of the call.
    End(Result<(), Failure>),
}

/// Location of a message.
#[derive(Debug)]
pub(crate) enum Body {
    /// In the connection's buffer, until more bytes are received.
    Inline(Range<usize>),
    /// Copied, because it arrived in several frames.
    Owned(Vec<u8>),
}

struct Stream {
    tag: u64,
    /// Beginning of an incomplete message, with its prefix of five bytes.
    partial: Vec<u8>,
    send_window: i64,
    /// Received bytes that are not yet released to the server's window.
    received: u32,
}

/// A client connection.
pub(crate) struct Connection {
    input: Vec<u8>,
    parsed: usize,
    output: Vec<u8>,
    request_headers: RequestHeaders,
    response_headers: ResponseHeaders,
    streams: HashMap<u32, Stream>,
    next_stream: u32,
    send_window: i64,
    initial_send_window: i64,
    /// Data that exceeds the flow-control windows: stream, bytes, whether it ends the stream.
    waiting: VecDeque<(u32, Vec<u8>, bool)>,
    windows: Windows,
    received: u32,
    /// Rest of a DATA frame: stream, range in the input, whether it ends the stream.
    data: Option<(u32, Range<usize>, bool)>,
    /// Header block to be continued by CONTINUATION frames: stream, flags, bytes.
    headers: Option<(u32, u8, Vec<u8>)>,
    closing: VecDeque<(u32, Failure)>,
    has_settings: bool,
    is_draining: bool,
}

impl Connection {
    /// Creates a connection whose output contains the preface.
    pub(crate) fn new(authority: &str, windows: Windows) -> Self {
        let mut output = PREFACE.to_vec();
        frame(SETTINGS, 0, 0, 12, &mut output);
        // Disable server push, and set our window per stream.
        output.extend_from_slice(&[0, 2, 0, 0, 0, 0, 0, 4]);
        output.extend_from_slice(&windows.stream.to_be_bytes());
        let increment = windows.connection.saturating_sub(DEFAULT_WINDOW as u32);
        if increment > 0 {
            window_update(0, increment, &mut output);
        }
        Connection {
            input: Vec::new(),
            parsed: 0,
            output,
            request_headers: RequestHeaders::new(authority),
            response_headers: ResponseHeaders::default(),
            streams: HashMap::new(),
            next_stream: 1,
            send_window: DEFAULT_WINDOW,
            initial_send_window: DEFAULT_WINDOW,
            waiting: VecDeque::new(),
            windows,
            received: 0,
            data: None,
            headers: None,
            closing: VecDeque::new(),
            has_settings: false,
            is_draining: false,
        }
    }

    /// Returns whether the server accepts calls. A starting member may listen long before it does.
    pub(crate) fn is_ready(&self) -> bool {
        self.has_settings && !self.is_draining
    }

    /// Returns whether the server only finishes the calls that it already has.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// Returns whether no call is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.streams.is_empty()
    }

    /// Begins a call with its first message, which is the only one if `last` is set. Returns the stream.
    pub(crate) fn call(&mut self, path: &'static str, tag: u64, message: &[u8], last: bool) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;
        let start = self.output.len();
        frame(HEADERS, END_HEADERS, stream, 0, &mut self.output);
        self.request_headers.write(path, &mut self.output);
        let length = self.output.len() - start - FRAME_HEADER;
        self.output[start..start + 3].copy_from_slice(&(length as u32).to_be_bytes()[1..]);
        self.streams.insert(
            stream,
            Stream {
                tag,
                partial: Vec::new(),
                send_window: self.initial_send_window,
                received: 0,
            },
        );
        self.send(stream, message, last);
        stream
    }

    /// Sends another message of a call.
    pub(crate) fn send(&mut self, stream: u32, message: &[u8], last: bool) {
        let mut prefix = [0; 5];
        prefix[1..].copy_from_slice(&(message.len() as u32).to_be_bytes());
        let length = message.len() + prefix.len();
        let Some(state) = self.streams.get_mut(&stream) else {
            return;
        };
        let window = self.send_window.min(state.send_window).min(LARGEST_FRAME as i64);
        if self.waiting.is_empty() && length as i64 <= window {
            self.send_window -= length as i64;
            state.send_window -= length as i64;
            frame(
                DATA,
                if last { END_STREAM } else { 0 },
                stream,
                length,
                &mut self.output,
            );
            self.output.extend_from_slice(&prefix);
            self.output.extend_from_slice(message);
        } else {
            self.waiting
                .push_back((stream, [&prefix, message].concat(), last));
            self.send_waiting();
        }
    }

    /// Sends waiting data in order. A stream with an exhausted window blocks those behind it. That keeps this simple
    /// and happens only with requests of more than 64 KiB.
    fn send_waiting(&mut self) {
        while let Some((stream, body, last)) = self.waiting.front_mut() {
            let Some(state) = self.streams.get_mut(stream) else {
                self.waiting.pop_front();
                continue;
            };
            let window = self.send_window.min(state.send_window).min(LARGEST_FRAME as i64);
            if window <= 0 {
                return;
            }
            let length = body.len().min(window as usize);
            let whole = length == body.len();
            let flags = if whole && *last { END_STREAM } else { 0 };
            self.send_window -= length as i64;
            state.send_window -= length as i64;
            frame(DATA, flags, *stream, length, &mut self.output);
            self.output.extend(body.drain(..length));
            if whole {
                self.waiting.pop_front();
            }
        }
    }

    /// Cancels a call.
    pub(crate) fn cancel(&mut self, stream: u32) {
        if self.streams.remove(&stream).is_some() {
            frame(RST_STREAM, 0, stream, 4, &mut self.output);
            self.output.extend_from_slice(&8u32.to_be_bytes());
        }
    }

    /// Returns the output. The caller removes the bytes that it has sent.
    pub(crate) fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    /// Adds bytes from the server. Bodies of earlier events become invalid.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        if self.parsed == self.input.len() && self.data.is_none() {
            self.input.clear();
            self.parsed = 0;
        } else if self.parsed > 0 && self.data.is_none() {
            self.input.drain(..self.parsed);
            self.parsed = 0;
        }
        self.input.extend_from_slice(bytes);
    }

    /// Ends every call, because the connection is lost.
    pub(crate) fn lost(&mut self, reason: &str) {
        let failure = Failure {
            code: UNAVAILABLE,
            message: reason.to_owned(),
        };
        self.closing
            .extend(self.streams.keys().map(|stream| (*stream, failure.clone())));
    }

    /// Returns the content of a message.
    pub(crate) fn bytes<'a>(&'a self, body: &'a Body) -> &'a [u8] {
        match body {
            Body::Inline(range) => &self.input[range.clone()],
            Body::Owned(bytes) => bytes,
        }
    }

    /// Returns the next event that the received bytes contain.
    pub(crate) fn next_event(&mut self) -> Option<Event> {
        loop {
            if let Some((stream, failure)) = self.closing.pop_front() {
                if let Some(event) = self.end(stream, Err(failure)) {
                    return Some(event);
                }
                continue;
            }
            if let Some((stream, range, ends)) = self.data.take() {
                if let Some(event) = self.take_data(stream, range, ends) {
                    return Some(event);
                }
                continue;
            }
            let rest = &self.input[self.parsed..];
            let header = rest.first_chunk::<FRAME_HEADER>()?;
            let length = u32::from_be_bytes([0, header[0], header[1], header[2]]) as usize;
            if rest.len() < FRAME_HEADER + length {
                return None;
            }
            let (kind, flags) = (header[3], header[4]);
            let stream = u32::from_be_bytes([header[5], header[6], header[7], header[8]]) & 0x7fff_ffff;
            let payload = self.parsed + FRAME_HEADER..self.parsed + FRAME_HEADER + length;
            self.parsed = payload.end;
            if let Some(event) = self.take_frame(kind, flags, stream, payload) {
                return Some(event);
            }
        }
    }

    fn take_frame(&mut self, kind: u8, flags: u8, stream: u32, payload: Range<usize>) -> Option<Event> {
        match kind {
            DATA => {
                self.received += payload.len() as u32;
                if self.received >= self.windows.connection / 2 {
                    window_update(0, self.received, &mut self.output);
                    self.received = 0;
                }
                if let Some(state) = self.streams.get_mut(&stream) {
                    state.received += payload.len() as u32;
                    if state.received >= self.windows.stream / 2 {
                        window_update(stream, state.received, &mut self.output);
                        state.received = 0;
                    }
                }
                let payload = self.unpadded(flags & PADDED, payload);
                self.data = Some((stream, payload, flags & END_STREAM != 0));
                None
            }
            HEADERS => {
                let mut payload = self.unpadded(flags, payload);
                if flags & PRIORITY != 0 {
                    payload.start = (payload.start + 5).min(payload.end);
                }
                let block = self.input[payload].to_vec();
                self.take_headers(stream, flags, block, flags & END_HEADERS != 0)
            }
            CONTINUATION => {
                let (stream, flags_before, mut block) = self.headers.take()?;
                block.extend_from_slice(&self.input[payload]);
                self.take_headers(stream, flags_before, block, flags & END_HEADERS != 0)
            }
            RST_STREAM => {
                let code = self.input[payload]
                    .first_chunk()
                    .map_or(0, |bytes| u32::from_be_bytes(*bytes));
                if code == REFUSED_STREAM {
                    return self.end(stream, Err(refusal()));
                }
                let failure = Failure {
                    code: UNAVAILABLE,
                    message: format!("the server reset the stream, HTTP/2 error {code}"),
                };
                self.end(stream, Err(failure))
            }
            SETTINGS if flags & ACK == 0 => {
                self.take_settings(payload);
                None
            }
            PING if flags & ACK == 0 => {
                frame(PING, ACK, 0, payload.len(), &mut self.output);
                self.output.extend_from_slice(&self.input[payload]);
                None
            }
            GOAWAY => {
                self.take_go_away(payload);
                None
            }
            WINDOW_UPDATE => {
                let increment = self.input[payload]
                    .first_chunk()
                    .map_or(0, |bytes| u32::from_be_bytes(*bytes));
                match stream {
                    0 => self.send_window += i64::from(increment),
                    _ => {
                        if let Some(state) = self.streams.get_mut(&stream) {
                            state.send_window += i64::from(increment);
                        }
                    }
                }
                self.send_waiting();
                None
            }
            _ => None,
        }
    }

    fn unpadded(&self, flags: u8, mut payload: Range<usize>) -> Range<usize> {
        if flags & PADDED != 0 && !payload.is_empty() {
            let padding = self.input[payload.start] as usize;
            payload.start += 1;
            payload.end = payload.end.saturating_sub(padding).max(payload.start);
        }
        payload
    }

    fn take_go_away(&mut self, payload: Range<usize>) {
        self.is_draining = true;
        let last = self.input[payload]
            .first_chunk()
            .map_or(u32::MAX, |bytes| u32::from_be_bytes(*bytes));
        let unprocessed = self.streams.keys().filter(|stream| **stream > last);
        self.closing
            .extend(unprocessed.map(|stream| (*stream, refusal())));
    }

    fn take_settings(&mut self, payload: Range<usize>) {
        self.has_settings = true;
        for setting in self.input[payload].as_chunks::<6>().0 {
            let value = u32::from_be_bytes([setting[2], setting[3], setting[4], setting[5]]);
            if setting[..2] == [0, 4] {
                let change = i64::from(value) - self.initial_send_window;
                self.initial_send_window = i64::from(value);
                for state in self.streams.values_mut() {
                    state.send_window += change;
                }
            }
        }
        frame(SETTINGS, ACK, 0, 0, &mut self.output);
        self.send_waiting();
    }

    fn take_headers(&mut self, stream: u32, flags: u8, block: Vec<u8>, whole: bool) -> Option<Event> {
        if !whole {
            self.headers = Some((stream, flags, block));
            return None;
        }
        // Required even without a waiting call, because the table must match the server's.
        let status = self.response_headers.read(&block);
        if flags & END_STREAM == 0 {
            return None;
        }
        let result = match status {
            Some(status) => status.result(),
            None => Err(Failure {
                code: 13,
                message: "headers that break the rules of HPACK".into(),
            }),
        };
        self.end(stream, result)
    }

    fn end(&mut self, stream: u32, result: Result<(), Failure>) -> Option<Event> {
        let state = self.streams.remove(&stream)?;
        // The server may reject a call before it has all its data. The rest must not block the calls behind it.
        self.send_waiting();
        Some(Event {
            tag: state.tag,
            stream,
            kind: EventKind::End(result),
        })
    }

    /// Takes one message from a DATA frame, and keeps the rest of the frame for the next call.
    fn take_data(&mut self, stream: u32, mut range: Range<usize>, ends: bool) -> Option<Event> {
        if range.is_empty() {
            let failure = Failure {
                code: 2,
                message: "the call ended without trailers".into(),
            };
            return if ends {
                self.end(stream, Err(failure))
            } else {
                None
            };
        }
        let state = self.streams.get_mut(&stream)?;
        let bytes = &self.input[range.clone()];
        if state.partial.is_empty()
            && let Some(length) = message_length(bytes)
            && bytes.len() >= length
        {
            let body = Body::Inline(range.start + 5..range.start + length);
            range.start += length;
            self.data = Some((stream, range, ends));
            return Some(Event {
                tag: state.tag,
                stream,
                kind: EventKind::Message(body),
            });
        }
        let missing = match message_length(&state.partial) {
            Some(length) => length - state.partial.len(),
            None => 5 - state.partial.len(),
        };
        let received = missing.min(bytes.len());
        state.partial.extend_from_slice(&bytes[..received]);
        range.start += received;
        self.data = Some((stream, range, ends));
        if message_length(&state.partial) != Some(state.partial.len()) {
            return None;
        }
        let mut message = std::mem::take(&mut state.partial);
        message.drain(..5);
        Some(Event {
            tag: state.tag,
            stream,
            kind: EventKind::Message(Body::Owned(message)),
        })
    }
}

fn refusal() -> Failure {
    Failure {
        code: UNAVAILABLE,
        message: REFUSAL.into(),
    }
}

/// Returns the length of a gRPC message with its prefix, or `None` if the prefix is incomplete.
fn message_length(bytes: &[u8]) -> Option<usize> {
    let prefix = bytes.first_chunk::<5>()?;
    Some(5 + u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize)
}

fn frame(kind: u8, flags: u8, stream: u32, length: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&(length as u32).to_be_bytes()[1..]);
    out.push(kind);
    out.push(flags);
    out.extend_from_slice(&stream.to_be_bytes());
}

fn window_update(stream: u32, increment: u32, out: &mut Vec<u8>) {
    frame(WINDOW_UPDATE, 0, stream, 4, out);
    out.extend_from_slice(&increment.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(stream: u32, ends: bool, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame(DATA, u8::from(ends), stream, payload.len(), &mut bytes);
        bytes.extend_from_slice(payload);
        bytes
    }

    fn messages(connection: &mut Connection) -> Vec<Vec<u8>> {
        let mut found = Vec::new();
        while let Some(event) = connection.next_event() {
            if let EventKind::Message(body) = event.kind {
                found.push(connection.bytes(&body).to_vec());
            }
        }
        found
    }

    #[test]
    fn messages_can_be_split_at_any_byte_by_frames_and_reads() {
        let three = [
            &[0, 0, 0, 0, 2][..],
            b"ab",
            &[0, 0, 0, 0, 0],
            &[0, 0, 0, 0, 3],
            b"cde",
        ]
        .concat();
        for frame_cut in 0..three.len() {
            let wire = [
                data(1, false, &three[..frame_cut]),
                data(1, false, &three[frame_cut..]),
            ]
            .concat();
            for read_cut in 0..wire.len() {
                let mut connection = Connection::new("a", Windows::WIDE);
                connection.call("/a", 7, b"", true);
                connection.receive(&wire[..read_cut]);
                let mut found = messages(&mut connection);
                connection.receive(&wire[read_cut..]);
                found.extend(messages(&mut connection));
                assert_eq!(
                    found,
                    [&b"ab"[..], b"", b"cde"],
                    "cut at {frame_cut} and {read_cut}"
                );
            }
        }
    }

    #[test]
    fn a_large_request_waits_for_the_window() {
        let mut connection = Connection::new("a", Windows::WIDE);
        connection.output().clear();
        connection.call("/a", 1, &vec![1; 100_000], true);
        let sent = connection.output().len();
        assert!((65_535..66_000).contains(&sent), "{sent}");
        let mut updates = Vec::new();
        window_update(0, 100_000, &mut updates);
        window_update(1, 100_000, &mut updates);
        connection.receive(&updates);
        assert!(connection.next_event().is_none());
        assert!(connection.output().len() > 100_000);
        assert!(connection.waiting.is_empty());
    }

    /// Fault: the run never ends, because no frame from the server is left to resume the sending.
    #[test]
    fn a_call_that_ends_early_does_not_block_the_next() {
        let mut connection = Connection::new("a", Windows::WIDE);
        let rejected = connection.call("/a", 1, &vec![1; 100_000], true);
        connection.call("/a", 2, b"next", true);
        let mut frames = Vec::new();
        window_update(0, 100_000, &mut frames);
        frame(RST_STREAM, 0, rejected, 4, &mut frames);
        frames.extend([0; 4]);
        connection.receive(&frames);
        assert_eq!(connection.next_event().map(|event| event.tag), Some(1));
        assert!(connection.output().ends_with(b"next"));
    }

    /// Fault: a graceful stop counts as failed requests, although the server answers them.
    #[test]
    fn goaway_refuses_only_the_calls_that_the_server_has_not_seen() {
        let mut connection = Connection::new("a", Windows::WIDE);
        let seen = connection.call("/a", 1, b"", true);
        connection.call("/a", 2, b"", true);
        let mut frames = Vec::new();
        frame(GOAWAY, 0, 0, 8, &mut frames);
        frames.extend([seen.to_be_bytes(), [0; 4]].concat());
        frames.extend(data(seen, false, &[0, 0, 0, 0, 1, 9]));
        connection.receive(&frames);
        let event = connection.next_event().unwrap();
        assert_eq!(event.tag, 2);
        assert!(matches!(event.kind, EventKind::End(Err(failure)) if failure.is_refusal()));
        assert_eq!(messages(&mut connection), [[9]]);
        assert!(connection.is_draining());
    }

    #[test]
    fn a_lost_connection_ends_every_call() {
        let mut connection = Connection::new("a", Windows::WIDE);
        connection.call("/a", 1, b"", true);
        connection.call("/a", 2, b"", true);
        connection.lost("gone");
        let mut tags: Vec<u64> = std::iter::from_fn(|| connection.next_event())
            .map(|event| event.tag)
            .collect();
        tags.sort_unstable();
        assert_eq!(tags, [1, 2]);
        assert!(connection.streams.is_empty());
    }
}
