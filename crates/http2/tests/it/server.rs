//! A server that returns each request's headers and body.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode};
use http2::{Connection, Event, FRAME_LEN_MAX, Head, Options, StreamId};
use std::collections::HashMap;
use std::collections::VecDeque;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// Responses are sent in chunks of this length.
const CHUNK_LEN: usize = 5000;

pub(crate) struct Server {
    connection: Connection,
    requests: HashMap<StreamId, Vec<u8>>,
    responses: HashMap<StreamId, VecDeque<Bytes>>,
}

impl Server {
    /// Serves a connection until the client closes it.
    pub(crate) async fn run(options: Options, io: DuplexStream) -> Result<(), http2::Error> {
        let mut server = Server {
            connection: Connection::new(&options),
            requests: HashMap::new(),
            responses: HashMap::new(),
        };
        let (mut reader, mut writer) = tokio::io::split(io);
        let mut buffer = Vec::with_capacity(FRAME_LEN_MAX);
        loop {
            while let Some(stream) = server.connection.next_drained() {
                server.respond(stream);
            }
            let output = server.connection.output().to_vec();
            tokio::select! {
                sent = writer.write(&output), if !output.is_empty() => match sent {
                    Ok(sent) => server.connection.consume_output(sent),
                    Err(_) => return Ok(()),
                },
                read = reader.read_buf(&mut buffer) => {
                    if read.unwrap_or(0) == 0 {
                        return Ok(());
                    }
                    let mut input = &buffer[..];
                    while let Some(event) = server.connection.next_event(&mut input)? {
                        server.handle(event);
                    }
                    let rest = input.len();
                    buffer.drain(..buffer.len() - rest);
                    buffer.reserve(FRAME_LEN_MAX - rest);
                }
            }
        }
    }

    fn handle(&mut self, event: Event<'_>) {
        match event {
            Event::Unary(request) => {
                let message = request.message().expect("a message without compression");
                let write = |buffer: &mut Vec<u8>| buffer.extend_from_slice(message);
                self.connection.respond(request.stream, message.len(), write);
            }
            Event::Request { stream, head, is_end } => {
                self.requests.insert(stream, Vec::new());
                let headers = returned(&head);
                self.connection
                    .send_headers(stream, StatusCode::ACCEPTED, &headers, false);
                if is_end {
                    self.begin(stream);
                }
            }
            Event::Data { stream, data, is_end } => {
                let body = self.requests.get_mut(&stream).expect("a request");
                body.extend_from_slice(data);
                self.connection.release(stream, data.len());
                if is_end {
                    self.begin(stream);
                }
            }
            Event::Reset { stream, .. } => {
                self.requests.remove(&stream);
                self.responses.remove(&stream);
            }
        }
    }

    fn begin(&mut self, stream: StreamId) {
        let body = self.requests.remove(&stream).expect("a request");
        let chunks = body.chunks(CHUNK_LEN).map(Bytes::copy_from_slice).collect();
        self.responses.insert(stream, chunks);
        self.respond(stream);
    }

    fn respond(&mut self, stream: StreamId) {
        let Some(chunks) = self.responses.get_mut(&stream) else {
            return;
        };
        while let Some(chunk) = chunks.pop_front() {
            if !self.connection.send_data(stream, chunk, false) {
                return;
            }
        }
        self.responses.remove(&stream);
        let trailers = HeaderMap::from_iter([(
            http::HeaderName::from_static("grpc-status"),
            HeaderValue::from_static("0"),
        )]);
        self.connection.send_trailers(stream, trailers);
    }
}

fn returned(head: &Head) -> HeaderMap {
    let mut headers = head.to_header_map();
    headers.insert(
        "path",
        HeaderValue::from_bytes(head.path()).expect("a checked path"),
    );
    headers
}
