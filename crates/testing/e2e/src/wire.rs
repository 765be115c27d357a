//! HTTP/2 client that sends single frames, for input that client libraries never produce.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Largest frame that every server must accept.
const FRAME_BYTES: usize = 16_384;
/// No GOAWAY received.
const NONE: u32 = u32::MAX;

/// Frame types, named as in RFC 9113.
pub mod kind {
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const RST_STREAM: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PING: u8 = 6;
    pub const GOAWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
    pub const CONTINUATION: u8 = 9;
}

/// Flag: last frame of this side on the stream.
pub const END_STREAM: u8 = 1;
/// Flag: end of the header block.
pub const END_HEADERS: u8 = 4;

/// Connection on which any frame can be sent.
pub struct RawHttp2Client {
    out: BufWriter<OwnedWriteHalf>,
    received: Arc<Received>,
    /// Read half, kept open but unread.
    unread: Option<OwnedReadHalf>,
}

/// Summary of the frames received from the server.
#[derive(Default)]
struct Received {
    goaway: AtomicU32,
    resets: AtomicU64,
    responses: AtomicU64,
    settings: AtomicBool,
    closed: AtomicBool,
    windows: Mutex<Windows>,
}

/// Bytes that may still be sent.
#[derive(Default)]
struct Windows {
    connection: i64,
    /// Initial window of a stream, from the server's settings.
    initial: i64,
    /// Changes to the initial window, by stream.
    streams: HashMap<u32, i64>,
}

/// Name and value of a header.
pub type Header<'a> = (&'a str, &'a [u8]);

impl RawHttp2Client {
    /// Connects, sends the preface and the initial window size, and reads in the background.
    pub async fn open(port: u16, window: u32) -> std::io::Result<RawHttp2Client> {
        let mut wire = RawHttp2Client::open_without_reading(port, window).await?;
        if let Some(read) = wire.unread.take() {
            tokio::spawn(follow(read, wire.received.clone()));
        }
        // The server applies its own window sizes only after the client has acknowledged its settings.
        wire.wait(Duration::from_secs(10), |wire| {
            wire.received.settings.load(Relaxed) || wire.is_closed()
        })
        .await;
        wire.frame(kind::SETTINGS, 1, 0, &[]).await?;
        wire.flush().await?;
        Ok(wire)
    }

    /// Connects without reading: the server's data stays in its send buffers.
    pub async fn open_without_reading(port: u16, window: u32) -> std::io::Result<RawHttp2Client> {
        RawHttp2Client::over(TcpStream::connect(("127.0.0.1", port)).await?, window).await
    }

    /// Like [`RawHttp2Client::open_without_reading`], on an open connection.
    pub async fn over(stream: TcpStream, window: u32) -> std::io::Result<RawHttp2Client> {
        stream.set_nodelay(true)?;
        let (read, write) = stream.into_split();
        let received = Received {
            goaway: AtomicU32::new(NONE),
            windows: Mutex::new(Windows {
                connection: 65_535,
                initial: 65_535,
                streams: HashMap::new(),
            }),
            ..Received::default()
        };
        let mut wire = RawHttp2Client {
            out: BufWriter::with_capacity(64 * 1024, write),
            received: Arc::new(received),
            unread: Some(read),
        };
        wire.out.write_all(PREFACE).await?;
        let setting = [&4u16.to_be_bytes()[..], &window.to_be_bytes()].concat();
        wire.frame(kind::SETTINGS, 0, 0, &setting).await?;
        wire.flush().await?;
        Ok(wire)
    }

    /// Writes a frame to the buffer.
    pub async fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> std::io::Result<()> {
        let [_, length @ ..] = (payload.len() as u32).to_be_bytes();
        self.out.write_all(&length).await?;
        self.out.write_all(&[kind, flags]).await?;
        self.out.write_all(&stream.to_be_bytes()).await?;
        self.out.write_all(payload).await
    }

    /// Flushes the buffer.
    pub async fn flush(&mut self) -> std::io::Result<()> {
        self.out.flush().await
    }

    /// Starts a gRPC call.
    pub async fn call(&mut self, stream: u32, path: &str, more: &[Header<'_>]) -> std::io::Result<()> {
        let block = call(path, more);
        self.frame(kind::HEADERS, END_HEADERS, stream, &block).await
    }

    /// Starts a gRPC call and sends one message. `ended` ends the request.
    pub async fn request(
        &mut self,
        stream: u32,
        path: &str,
        message: &[u8],
        ended: bool,
    ) -> std::io::Result<()> {
        self.call(stream, path, &[]).await?;
        self.data(stream, &with_prefix(message), ended).await?;
        self.flush().await
    }

    /// Writes data in frames of the maximum size, as the server's flow control allows. A client that does not read cannot
    /// know the windows, and ignores them.
    pub async fn data(&mut self, stream: u32, bytes: &[u8], ended: bool) -> std::io::Result<()> {
        let frames = bytes.chunks(FRAME_BYTES);
        let last = frames.len().saturating_sub(1);
        for (number, frame) in frames.enumerate() {
            let flags = if ended && number == last { END_STREAM } else { 0 };
            self.window(stream, frame.len() as i64).await?;
            self.frame(kind::DATA, flags, stream, frame).await?;
        }
        Ok(())
    }

    /// Waits until `len` bytes may be sent on a stream, and takes them from the windows.
    async fn window(&mut self, stream: u32, len: i64) -> std::io::Result<()> {
        if self.unread.is_some() {
            return Ok(());
        }
        let is_open = |wire: &RawHttp2Client| {
            let windows = wire.received.windows.lock().expect("nobody panics with the lock");
            let stream = windows.initial + windows.streams.get(&stream).copied().unwrap_or_default();
            wire.is_closed() || windows.connection.min(stream) >= len
        };
        if !is_open(self) {
            self.flush().await?;
        }
        if !self.wait(Duration::from_secs(20), is_open).await {
            return Err(std::io::ErrorKind::TimedOut.into());
        }
        let mut windows = self.received.windows.lock().expect("nobody panics with the lock");
        windows.connection -= len;
        *windows.streams.entry(stream).or_default() -= len;
        Ok(())
    }

    /// Returns the error code of GOAWAY, if received.
    pub fn goaway(&self) -> Option<u32> {
        Some(self.received.goaway.load(Relaxed)).filter(|code| *code != NONE)
    }

    /// Returns the number of streams reset by the server.
    pub fn resets(&self) -> u64 {
        self.received.resets.load(Relaxed)
    }

    /// Returns the number of header blocks received: response headers and trailers.
    pub fn responses(&self) -> u64 {
        self.received.responses.load(Relaxed)
    }

    /// Returns whether the server has closed the connection.
    pub fn is_closed(&self) -> bool {
        self.received.closed.load(Relaxed)
    }

    /// Waits for a condition. Returns false after `within`.
    pub async fn wait(&self, within: Duration, condition: impl Fn(&RawHttp2Client) -> bool) -> bool {
        let deadline = tokio::time::Instant::now() + within;
        while !condition(self) {
            if tokio::time::Instant::now() > deadline {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        true
    }
}

async fn follow(mut read: OwnedReadHalf, received: Arc<Received>) {
    let mut payload = Vec::new();
    loop {
        let mut head = [0; 9];
        if read.read_exact(&mut head).await.is_err() {
            break;
        }
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        payload.resize(length, 0);
        if read.read_exact(&mut payload).await.is_err() {
            break;
        }
        match head[3] {
            kind::GOAWAY if length >= 8 => {
                let code = u32::from_be_bytes([payload[4], payload[5], payload[6], payload[7]]);
                received.goaway.store(code, Relaxed);
            }
            kind::SETTINGS => {
                let (settings, _) = payload.as_chunks::<6>();
                for setting in settings.iter().filter(|setting| setting[..2] == [0, 4]) {
                    let value = u32::from_be_bytes([setting[2], setting[3], setting[4], setting[5]]);
                    received
                        .windows
                        .lock()
                        .expect("nobody panics with the lock")
                        .initial = value.into();
                }
                received.settings.store(true, Relaxed);
            }
            kind::WINDOW_UPDATE if length == 4 => {
                let more = i64::from(u32::from_be_bytes([
                    payload[0], payload[1], payload[2], payload[3],
                ]));
                let mut windows = received.windows.lock().expect("nobody panics with the lock");
                match u32::from_be_bytes([head[5], head[6], head[7], head[8]]) {
                    0 => windows.connection += more,
                    stream => *windows.streams.entry(stream).or_default() += more,
                }
            }
            kind::RST_STREAM => {
                received.resets.fetch_add(1, Relaxed);
            }
            kind::HEADERS => {
                received.responses.fetch_add(1, Relaxed);
            }
            _ => {}
        }
    }
    received.closed.store(true, Relaxed);
}

/// Returns a message with the five-byte gRPC prefix.
pub fn with_prefix(message: &[u8]) -> Vec<u8> {
    with_length(message.len() as u32, message)
}

/// Returns part of a message behind a gRPC prefix with any length.
pub fn with_length(length: u32, part: &[u8]) -> Vec<u8> {
    [&[0], &length.to_be_bytes()[..], part].concat()
}

/// Returns the header block of a gRPC call.
pub fn call(path: &str, more: &[Header<'_>]) -> Vec<u8> {
    let standard: [Header<'_>; 6] = [
        (":method", b"POST"),
        (":scheme", b"http"),
        (":path", path.as_bytes()),
        (":authority", b"localhost"),
        ("content-type", b"application/grpc"),
        ("te", b"trailers"),
    ];
    standard.iter().chain(more).flat_map(header).collect()
}

/// Encodes a header in HPACK as a never-indexed literal without Huffman coding.
fn header((name, value): &Header<'_>) -> Vec<u8> {
    let mut bytes = vec![0x10];
    for text in [name.as_bytes(), value] {
        integer(&mut bytes, text.len());
        bytes.extend_from_slice(text);
    }
    bytes
}

/// Encodes an integer in HPACK with a seven-bit prefix.
fn integer(bytes: &mut Vec<u8>, mut number: usize) {
    if number < 127 {
        return bytes.push(number as u8);
    }
    bytes.push(127);
    number -= 127;
    support::varint::put(bytes, number as u64);
}

/// Encodes a length-delimited protobuf field.
pub fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut bytes = varint(u64::from(number << 3 | 2));
    bytes.extend(varint(value.len() as u64));
    bytes.extend_from_slice(value);
    bytes
}

/// Encodes a varint protobuf field.
pub fn number(number: u32, value: u64) -> Vec<u8> {
    [varint(u64::from(number << 3)), varint(value)].concat()
}

fn varint(value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    support::varint::put(&mut bytes, value);
    bytes
}

/// Encodes a checksum field of the peer protocol: CRC-32C over all parts, each prefixed with its length.
pub fn checksum(number: u32, parts: &[&[u8]]) -> Vec<u8> {
    let encoded = parts
        .iter()
        .flat_map(|part| [&(part.len() as u64).to_le_bytes(), *part].concat());
    let mut out = vec![(number << 3 | 5) as u8];
    out.extend(crc32c::crc32c(&encoded.collect::<Vec<u8>>()).to_le_bytes());
    out
}
