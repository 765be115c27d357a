//! Frames of an HTTP/2 client, mixed with responses to its requests.

use crate::wire::Input;
use bytes::Bytes;
use http2::{Connection, Event, FRAME_LEN_MAX, Options, StreamId};
use std::sync::Arc;

/// Runs a sequence of steps. A step is a byte that selects its kind, and length-prefixed frames for [`FRAMES`].
pub(crate) fn run(data: &[u8]) -> bool {
    let mut server = Server::start();
    let mut input = Input(data);
    while let Some(step) = input.byte() {
        if step < FRAMES {
            let Some(frames) = input.piece() else {
                break;
            };
            server.receive(frames);
        } else if let Some(stream) = server.open.get(usize::from(step & 3)).copied() {
            server.answer(stream, step >> 2 & 15);
        }
        server.send();
    }
    server.requests > 0
}

/// Steps below this receive frames. The others answer one of the first four open requests.
const FRAMES: u8 = 0xc0;

struct Server {
    connection: Connection,
    received: Vec<u8>,
    open: Vec<StreamId>,
    requests: usize,
}

impl Server {
    fn start() -> Server {
        let options = Options {
            unary_methods: Arc::new(
                ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"]
                    .into_iter()
                    .collect(),
            ),
            ..Options::default()
        };
        Server {
            connection: Connection::new(&options),
            received: Vec::new(),
            open: Vec::new(),
            requests: 0,
        }
    }

    fn receive(&mut self, frames: &[u8]) {
        self.received.extend_from_slice(frames);
        let mut input = &self.received[..];
        while let Ok(Some(event)) = self.connection.next_event(&mut input) {
            match event {
                Event::Unary(request) => {
                    self.requests += 1;
                    self.open.push(request.stream);
                    let _ = (request.message(), request.head.timeout());
                }
                Event::Request { stream, head, .. } => {
                    self.requests += 1;
                    self.open.push(stream);
                    let _ = (head.to_header_map(), head.authority(), format!("{head:?}"));
                }
                Event::Data { stream, data, .. } => self.connection.release(stream, data.len()),
                Event::Reset { stream, .. } => self.open.retain(|open| *open != stream),
            }
        }
        let rest = input.len();
        self.received.drain(..self.received.len() - rest);
        // More than this is only left after an error.
        self.received.truncate(FRAME_LEN_MAX);
    }

    fn answer(&mut self, stream: StreamId, kind: u8) {
        let connection = &mut self.connection;
        let headers = http::HeaderMap::new();
        let mut is_end = true;
        match kind {
            0..4 => connection.respond(stream, 3, |buffer| buffer.extend_from_slice(b"abc")),
            4 | 5 => connection.respond(stream, 100_000, |buffer| buffer.resize(buffer.len() + 100_000, 7)),
            6 => connection.respond_error(stream, 5, "not found"),
            7 => connection.reset(stream, http2::Reason::CANCEL),
            8 => connection.shut_down(),
            9 => connection.send_trailers(stream, headers),
            _ => {
                is_end = kind & 1 == 0;
                connection.send_headers(stream, http::StatusCode::OK, &headers, false);
                connection.send_data(stream, Bytes::from_static(&[7; 20_000]), is_end);
            }
        }
        if is_end {
            self.open.retain(|open| *open != stream);
        }
    }

    /// Checks the frames that the client receives.
    fn send(&mut self) {
        while self.connection.next_drained().is_some() {}
        let mut all = Vec::new();
        loop {
            let output = self.connection.output();
            let len = output.len();
            if len == 0 {
                break;
            }
            all.extend_from_slice(output);
            self.connection.consume_output(len);
        }
        let mut output = &all[..];
        while let [a, b, c, rest @ ..] = output {
            let payload = u32::from_be_bytes([0, *a, *b, *c]) as usize;
            assert!(payload <= 16_384 && payload + 6 <= rest.len(), "invalid frame");
            output = &rest[payload + 6..];
        }
    }
}
