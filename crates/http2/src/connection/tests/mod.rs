//! A client that sends single frames, and tests with it.

mod attacks;
mod flow_control;
mod protocol;
mod unary;

use super::*;
use crate::frame::flag::{END_HEADERS, END_STREAM};
use crate::output::frames;

const DATA: u8 = frame::DATA;
const HEADERS: u8 = frame::HEADERS;

/// An event without references.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Seen {
    Unary(u32, Vec<u8>),
    Request(u32, bool),
    Data(u32, Vec<u8>, bool),
    Reset(u32, Reason),
}

struct Client {
    connection: Connection,
    /// Frames that wait until [`flush`](Self::flush).
    unsent: Vec<u8>,
}

impl Client {
    /// Connects, and discards the server's settings.
    fn new() -> Client {
        Client::with_options(Options::default())
    }

    fn with_options(mut options: Options) -> Client {
        options.unary_methods = std::sync::Arc::new(["/kv/Range", "/kv/Put"].into_iter().collect());
        let mut client = Client {
            connection: Connection::new(&options),
            unsent: PREFACE.to_vec(),
        };
        client.frame(frame::SETTINGS, 0, 0, &[]);
        assert_eq!(client.flush(), Ok(vec![]));
        client.output();
        client
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> &mut Client {
        let [_, len @ ..] = (payload.len() as u32).to_be_bytes();
        self.unsent.extend_from_slice(&len);
        self.unsent.extend_from_slice(&[kind, flags]);
        self.unsent.extend_from_slice(&stream.to_be_bytes());
        self.unsent.extend_from_slice(payload);
        self
    }

    /// Sends the headers of a POST request.
    fn headers(&mut self, stream: u32, path: &str, is_end: bool) -> &mut Client {
        let flags = END_HEADERS | if is_end { END_STREAM } else { 0 };
        self.frame(HEADERS, flags, stream, &post(path, &[]))
    }

    /// Sends what has been written, and returns all events.
    fn flush(&mut self) -> Result<Vec<Seen>, Error> {
        let sent = std::mem::take(&mut self.unsent);
        let mut input = &sent[..];
        let mut seen = Vec::new();
        while let Some(event) = self.connection.next_event(&mut input)? {
            seen.push(match event {
                Event::Unary(request) => Seen::Unary(request.stream.0, request.body.to_vec()),
                Event::Request { stream, is_end, .. } => Seen::Request(stream.0, is_end),
                Event::Data { stream, data, is_end } => Seen::Data(stream.0, data.to_vec(), is_end),
                Event::Reset { stream, reason } => Seen::Reset(stream.0, reason),
            });
        }
        self.unsent = input.to_vec();
        Ok(seen)
    }

    /// Receives all output, as kind, flags, stream and payload of each frame.
    fn output(&mut self) -> Vec<(u8, u8, u32, Vec<u8>)> {
        let mut all = Vec::new();
        loop {
            let output = self.connection.output().to_vec();
            if output.is_empty() {
                break;
            }
            all.extend_from_slice(&output);
            self.connection.consume_output(output.len());
        }
        let frames = frames(&all).into_iter();
        let fields = |(header, payload): (FrameHeader, &[u8])| {
            (header.kind, header.flags, header.stream, payload.to_vec())
        };
        frames.map(fields).collect()
    }

    /// Receives all output, and returns the streams that were reset.
    fn resets(&mut self) -> Vec<(u32, Reason)> {
        let resets = self
            .output()
            .into_iter()
            .filter(|(kind, ..)| *kind == frame::RST_STREAM);
        resets
            .map(|(_, _, stream, payload)| (stream, Reason(frame::number(&payload).unwrap())))
            .collect()
    }

    /// Repeats `send` until the connection fails. Returns the number of repetitions and the error.
    fn flood(&mut self, mut send: impl FnMut(&mut Client, u32)) -> (u32, Error) {
        for number in 0..1_000_000 {
            send(self, number);
            if let Err(error) = self.flush() {
                return (number, error);
            }
            self.output();
        }
        panic!("the connection tolerates the flood");
    }
}

/// Returns the header block of a POST request, without compression.
fn post(path: &str, more: &[(&str, &str)]) -> Vec<u8> {
    let mut block = vec![0x83, 0x86];
    for (name, value) in [(":path", path)].iter().chain(more) {
        literal(&mut block, name, value);
    }
    block
}

fn literal(block: &mut Vec<u8>, name: &str, value: &str) {
    block.push(0);
    for text in [name, value] {
        assert!(text.len() < 127);
        block.push(text.len() as u8);
        block.extend_from_slice(text.as_bytes());
    }
}

/// Returns a message after its gRPC header.
fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}
