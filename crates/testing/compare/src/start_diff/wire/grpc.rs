//! gRPC: frames and header fields of HTTP/2, messages, and the life of a connection.

use super::http1::Http1;
use super::link::{ALL_ROUTES, Link, Route};
use super::variation::Expect::{Fails, Lenient, Refused, Works, WorksAlone, WorksSlowly};
use super::variation::{Outcome, Request, Variation, pause};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use std::io::{Read, Write};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
/// Flags. The first also acknowledges settings and pings.
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const HAS_PRIORITY: u8 = 0x20;

const RANGE: &[u8] = b"\x0a\x03foo";

type Compress = fn(&[u8]) -> Vec<u8>;

/// A range, unless a variation replaces it.
#[derive(Default)]
pub(super) struct Call {
    settings: Vec<u8>,
    /// Frames before the call.
    before: Vec<u8>,
    /// Seconds between pings, and their number, before the call.
    pings: (u64, usize),
    /// Numbers below that of the call that stay unused.
    skipped_streams: u32,
    /// Path and messages. Each message of a stream has one response.
    method: Option<(&'static str, Vec<Vec<u8>>)>,
    /// Fields that replace those of the same name, or follow them. `None` removes one.
    fields: Vec<(&'static str, Option<String>)>,
    /// Start of the header block.
    table_update: &'static [u8],
    /// First byte of each field, which says whether it enters the table.
    representation: u8,
    has_priority: bool,
    is_padded: bool,
    /// Maximum bytes of the headers or the body in one frame.
    frame_len: Option<usize>,
    ends_separately: bool,
    compress: Option<Compress>,
    over_http1: bool,
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn varint(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 128 {
        bytes.push(number as u8 | 128);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder
        .write_all(bytes)
        .and_then(|()| encoder.finish())
        .expect("memory")
}

impl Call {
    fn set(&mut self, name: &'static str, value: &str) {
        self.fields.push((name, Some(value.into())));
    }

    fn gzip(&mut self, compress: Compress) {
        self.set("grpc-encoding", "gzip");
        self.compress = Some(compress);
    }

    fn compressed_put(&mut self, len: usize) {
        let put = [&b"\x0a\x03put\x12"[..], &varint(len), &vec![b'x'; len]].concat();
        self.method = Some(("/etcdserverpb.KV/Put", vec![put]));
        self.gzip(gzip);
    }

    fn header_block(&self, path: &str, link: &Link) -> Vec<u8> {
        let is_plain = matches!(link.route, Route::Member | Route::Proxy);
        let mut fields = vec![
            (":method", "POST"),
            (":scheme", if is_plain { "http" } else { "https" }),
            (":path", path),
            (":authority", "localhost"),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
        ];
        for (name, value) in &self.fields {
            fields.retain(|field| field.0 != *name);
            fields.extend(value.as_deref().map(|value| (*name, value)));
        }
        fields.sort_by_key(|(name, _)| !name.starts_with(':'));
        let text = |text: &str| match text.len() {
            len @ ..127 => [&[len as u8], text.as_bytes()].concat(),
            len => [&[127], &varint(len - 127)[..], text.as_bytes()].concat(),
        };
        let field =
            |(name, value): &(&str, &str)| [vec![self.representation], text(name), text(value)].concat();
        self.table_update
            .iter()
            .copied()
            .chain(fields.iter().flat_map(field))
            .collect()
    }

    fn body(&self, messages: &[Vec<u8>]) -> Vec<u8> {
        let framed = |message: &Vec<u8>| {
            let bytes = self
                .compress
                .map_or(message.clone(), |compress| compress(message));
            [
                &[u8::from(self.compress.is_some())][..],
                &(bytes.len() as u32).to_be_bytes(),
                &bytes,
            ]
            .concat()
        };
        messages.iter().flat_map(framed).collect()
    }

    fn frames(&self, stream: u32, block: &[u8], body: &[u8], is_unary: bool) -> Vec<u8> {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let padded = |kind, flags, payload: &[u8]| match self.is_padded {
            true => frame(kind, flags | PADDED, stream, &[&[3], payload, &[0; 3]].concat()),
            false => frame(kind, flags, stream, payload),
        };
        let len = self.frame_len.unwrap_or(16_000);
        let mut frames = Vec::new();
        let parts = block.chunks(len.max(block.len() / 50));
        let count = parts.len();
        for (index, part) in parts.enumerate() {
            let end = flag(index + 1 == count, END_HEADERS);
            frames.extend(match (index, self.has_priority) {
                (0, true) => padded(HEADERS, end | HAS_PRIORITY, &[&[0, 0, 0, 0, 15], part].concat()),
                (0, false) => padded(HEADERS, end, part),
                _ => frame(CONTINUATION, end, stream, part),
            });
        }
        let mut parts: Vec<_> = body.chunks(len).collect();
        parts.extend(self.ends_separately.then_some(&[][..]));
        for (index, part) in parts.iter().enumerate() {
            frames.extend(padded(
                DATA,
                flag(is_unary && index + 1 == parts.len(), END_STREAM),
                part,
            ));
        }
        frames
    }
}

/// Reads frames up to the next one of a stream, or up to the answer to a ping. Returns its type, flags and payload.
fn receive(link: &mut Link, stream: u32) -> Result<(u8, u8, Vec<u8>), String> {
    loop {
        let len = link.read_number(3)?;
        let (kind, flags) = (link.read(1)?[0], link.read(1)?[0]);
        let (found, payload) = (link.read_number(4)? as u32, link.read(len)?);
        match (kind, flags) {
            (SETTINGS, 0) => link.write(&frame(SETTINGS, 1, 0, &[]))?,
            (PING, 0) => link.write(&frame(PING, 1, 0, &payload))?,
            (GOAWAY, _) => return Err(format!("GOAWAY {}", payload.escape_ascii())),
            (RST_STREAM, _) if found == stream => return Err(format!("reset {payload:?}")),
            (DATA | HEADERS | PING, _) if found == stream => return Ok((kind, flags, payload)),
            _ => {}
        }
    }
}

/// Removes the first message from a body, if it is complete. Returns it without its first field, the header.
fn take_message(body: &mut Vec<u8>) -> Option<String> {
    let &[flag, a, b, c, d] = body.first_chunk()?;
    let end = 5 + u32::from_be_bytes([a, b, c, d]) as usize;
    let mut message = body.get(5..end)?.to_vec();
    if flag == 1 {
        message.clear();
        GzDecoder::new(&body[5..end])
            .read_to_end(&mut message)
            .expect("gzip");
    }
    body.drain(..end);
    Some(message[2 + usize::from(message[1])..].escape_ascii().to_string())
}

const MALFORMED: super::variation::Expect = Refused("malformed");

impl Request for Call {
    const NAME: &str = "gRPC";
    const ROUTES: &[Route] = ALL_ROUTES;
    const VARIATIONS: &[Variation<Call>] = &[
        ("watch", Works, |r| {
            r.method = Some(("/etcdserverpb.Watch/Watch", vec![b"\x0a\x05\x0a\x03foo".into()]))
        }),
        ("keep-alives", Works, |r| {
            r.method = Some(("/etcdserverpb.Lease/LeaseKeepAlive", vec![b"\x08\xe8\x07".into()]))
        }),
        ("unknown and repeated fields", Works, |r| {
            r.method = Some((
                "/etcdserverpb.KV/Range",
                vec![b"\xf8\x07\x01\x0a\x01a\x0a\x83\x00foo".into()],
            ));
        }),
        ("empty message", Works, |r| {
            r.method = Some(("/etcdserverpb.Lease/LeaseLeases", vec![Vec::new()]))
        }),
        ("gzip", Works, |r| r.gzip(gzip)),
        ("gzip in two members", Works, |r| {
            r.gzip(|all| [gzip(&all[..all.len() / 2]), gzip(&all[all.len() / 2..])].concat())
        }),
        ("gzip announced", Works, |r| r.set("grpc-encoding", "gzip")),
        ("accepted encodings", Works, |r| {
            r.set("grpc-accept-encoding", "identity, deflate, gzip")
        }),
        ("subtype", Works, |r| {
            r.set("content-type", "application/grpc+proto")
        }),
        ("no TE", Works, |r| r.fields.push(("te", None))),
        ("no authority", Works, |r| r.fields.push((":authority", None))),
        ("host", Works, |r| r.set("host", "localhost")),
        ("longest timeout", Works, |r| r.set("grpc-timeout", "99999999H")),
        ("binary metadata", Works, |r| r.set("grpc-trace-bin", "YQ==")),
        ("field of 60 KB", Works, |r| r.set("baggage", &"b".repeat(60_000))),
        ("fields for the table", Works, |r| r.representation = 0x40),
        ("sensitive fields", Works, |r| r.representation = 0x10),
        ("table update", Works, |r| r.table_update = b"\x20\x3f\xe1\x1f"),
        ("priority", Works, |r| r.has_priority = true),
        ("padding", Works, |r| r.is_padded = true),
        ("frames of one byte", Works, |r| r.frame_len = Some(1)),
        ("empty last frame", Works, |r| r.ends_separately = true),
        ("skipped streams", Works, |r| r.skipped_streams = 1 << 29),
        ("no table for responses", Works, |r| {
            r.settings.extend([0, 1, 0, 0, 0, 0])
        }),
        ("window of 3 bytes", Works, |r| {
            r.settings.extend([0, 4, 0, 0, 0, 3])
        }),
        ("largest frames", Works, |r| {
            r.settings.extend([0, 5, 0, 255, 255, 255])
        }),
        ("unknown setting", Works, |r| {
            r.settings.extend([0xfe, 3, 0, 0, 0, 1])
        }),
        ("unknown frame", Works, |r| {
            r.before.extend(frame(0xb, 0xff, 0, b"grease"))
        }),
        ("priority of an idle stream", Works, |r| {
            r.before.extend(frame(PRIORITY, 0, 9, &[0, 0, 0, 0, 200]))
        }),
        ("largest window", Works, |r| {
            r.before.extend(frame(WINDOW_UPDATE, 0, 0, &[0x7f, 0xff, 0, 0]))
        }),
        ("ping", Works, |r| r.pings = (0, 1)),
        ("after a canceled call", Works, |r| {
            r.before.extend(frame(
                HEADERS,
                END_HEADERS,
                1,
                b"\x83\x86\x04\x19/etcdserverpb.Watch/Watch\x0f\x10\x10application/grpc",
            ));
            r.before.extend(frame(RST_STREAM, 0, 1, &[0, 0, 0, 8]));
        }),
        ("identity", WorksAlone, |r| r.set("grpc-encoding", "identity")),
        ("gzip of 1.5 MB", WorksAlone, |r| r.compressed_put(1_500_000)),
        ("after 65 idle seconds", WorksSlowly, |r| r.pings = (65, 1)),
        ("gzip of 5 MB", Fails, |r| r.compressed_put(5_000_000)),
        ("damaged gzip", Fails, |r| r.gzip(|all| gzip(all)[..20].to_vec())),
        ("gzip not announced", Fails, |r| r.compress = Some(gzip)),
        ("unknown encoding", Fails, |r| {
            r.gzip(gzip);
            r.set("grpc-encoding", "br");
        }),
        ("over HTTP/1.1", Fails, |r| r.over_http1 = true),
        ("other type", Fails, |r| {
            r.set("content-type", "application/grpc-web")
        }),
        ("capital letter", Fails, |r| r.set("Token", "a")),
        ("connection", Fails, |r| r.set("connection", "keep-alive")),
        ("invalid timeout", Lenient, |r| r.set("grpc-timeout", "soon")),
        ("other TE", MALFORMED, |r| r.set("te", "trailers, deflate")),
        ("no scheme", MALFORMED, |r| r.fields.push((":scheme", None))),
        ("field of HTTP/1", MALFORMED, |r| {
            r.set("transfer-encoding", "chunked")
        }),
        ("field of 300 KB", Refused("256 KiB"), |r| {
            r.set("baggage", &"b".repeat(300_000))
        }),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        let range = ("/etcdserverpb.KV/Range", vec![RANGE.to_vec()]);
        let (path, messages) = self.method.as_ref().unwrap_or(&range);
        let body = self.body(messages);
        if self.over_http1 {
            let mut request = Http1::post(path, std::str::from_utf8(&body).expect("ASCII"));
            request.add("Content-Type: application/grpc");
            return request.send(link);
        }
        link.secure("h2");
        link.write(
            &[
                b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
                &frame(SETTINGS, 0, 0, &self.settings)[..],
                &self.before,
            ]
            .concat(),
        )?;
        for _ in 0..self.pings.1 {
            link.write(&frame(PING, 0, 0, &[0; 8]))?;
            receive(link, 0)?;
            pause(self.pings.0);
        }
        let (stream, is_unary) = (
            3 + 2 * self.skipped_streams,
            !path.ends_with("Watch") && !path.ends_with("Alive"),
        );
        link.write(&self.frames(stream, &self.header_block(path, link), &body, is_unary))?;
        let (mut received, mut responses) = (Vec::new(), Vec::new());
        loop {
            let (kind, flags, payload) = receive(link, stream)?;
            if kind == DATA && !payload.is_empty() {
                link.write(&frame(
                    WINDOW_UPDATE,
                    0,
                    stream,
                    &(payload.len() as u32).to_be_bytes(),
                ))?;
                received.extend(payload);
                responses.extend(take_message(&mut received));
            }
            // Only successful calls have a message, so the status needs no decoder.
            let is_complete = responses.len() == messages.len();
            match (flags & END_STREAM != 0, is_complete) {
                (true, false) => return Err("no response".into()),
                (is_end, true) if is_end || !is_unary => return Ok(responses.concat()),
                _ => {}
            }
        }
    }
}
