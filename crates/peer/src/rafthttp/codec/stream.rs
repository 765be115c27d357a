//! Codec of the two streams between members: `msgapp` (version 2) for appends, and `message` for everything else.
//!
//! All numbers have 8 bytes, big endian. A frame of `message` is a length and an encoded message. A frame of `msgapp`
//! begins with its type:
//!
//! | byte | followed by |
//! | --- | --- |
//! | 0 | nothing: a heartbeat of the connection |
//! | 1 | number of entries, a length and an encoded entry for each, committed index |
//! | 2 | length and an encoded message |
//!
//! Type 1 is an append that continues the previous one. Both ends therefore remember term and index of the last entry.
//! If they disagreed, the receiver would build an append with a wrong index, and nothing would detect it.

use super::message::{Message, kind};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use raft_engine::wire::{Malformed, put_bytes, put_number};

/// Largest accepted frame in bytes. A leader sends 1 MiB of entries at once, or one larger entry alone.
pub(crate) const FRAME_BYTES_MAX: u64 = 64 << 20;

/// Largest number of entries in a frame: far above what fits into 1 MiB.
const ENTRIES_MAX: u64 = 1 << 20;

const HEARTBEAT: u8 = 0;
const ENTRIES: u8 = 1;
const MESSAGE: u8 = 2;

/// Length of a number, and of the encoded heartbeat of a connection.
const NUMBER_BYTES: usize = 8;
const HEARTBEAT_MESSAGE: [u8; 2] = [8, kind::HEARTBEAT as u8];

/// The two streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// Appends only.
    Append,
    /// All messages. Also carries appends while the other stream is not open.
    Message,
}

impl StreamKind {
    /// Returns the name in the path of a request.
    pub fn name(self) -> &'static str {
        match self {
            Self::Append => "msgapp",
            Self::Message => "message",
        }
    }
}

/// Term and index of the last entry on a `msgapp` stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Position {
    term: u64,
    index: u64,
}

impl Position {
    /// Returns the position after a whole message.
    fn after(message: &Message) -> Self {
        Self {
            term: message.term,
            index: message.index.saturating_add(message.entries.len() as u64),
        }
    }
}

/// Encodes the messages of one stream.
#[derive(Debug)]
pub struct Encoder {
    kind: StreamKind,
    position: Position,
}

impl Encoder {
    /// Starts a stream.
    pub fn new(kind: StreamKind) -> Self {
        Self {
            kind,
            position: Position::default(),
        }
    }

    /// Appends a heartbeat. The receiver closes a stream that is silent for 5 seconds.
    pub fn heartbeat(&self, out: &mut BytesMut) {
        match self.kind {
            StreamKind::Append => out.put_u8(HEARTBEAT),
            StreamKind::Message => put_with_length(out, &HEARTBEAT_MESSAGE),
        }
    }

    /// Appends a message. A `msgapp` stream must get appends only.
    pub fn message(&mut self, message: &Message, out: &mut BytesMut) {
        if self.kind == StreamKind::Message {
            return put_with_length(out, message.encoded());
        }
        let before = Position {
            term: message.log_term,
            index: message.index,
        };
        if before == self.position && message.log_term == message.term {
            out.put_u8(ENTRIES);
            out.put_u64(message.entries.len() as u64);
            for entry in &message.entries {
                put_with_length(out, entry);
            }
            out.put_u64(message.commit);
        } else {
            out.put_u8(MESSAGE);
            put_with_length(out, message.encoded());
        }
        self.position = Position::after(message);
    }
}

fn put_with_length(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u64(bytes.len() as u64);
    out.put_slice(bytes);
}

/// A decoded frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The connection is alive.
    Heartbeat,
    /// A message for raft.
    Message(Message),
}

/// Decodes the frames of one stream. After an error, the stream cannot be continued.
#[derive(Debug)]
pub struct Decoder {
    kind: StreamKind,
    /// IDs of the receiver and the sender.
    to: u64,
    from: u64,
    position: Position,
    /// Entries of an incomplete frame.
    partial: Option<PartialAppend>,
}

#[derive(Debug)]
struct PartialAppend {
    missing: u64,
    bytes: u64,
    entries: Vec<Bytes>,
}

impl Decoder {
    /// Starts a stream from the member `from` to this member, `to`.
    pub fn new(kind: StreamKind, from: u64, to: u64) -> Self {
        Self {
            kind,
            to,
            from,
            position: Position::default(),
            partial: None,
        }
    }

    /// Removes the next frame from `buffer`. Returns `None` if it is incomplete: call again with more bytes.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Frame>, Malformed> {
        if self.kind == StreamKind::Message {
            let Some(message) = take_with_length(buffer, 0, FRAME_BYTES_MAX)? else {
                return Ok(None);
            };
            let message = Message::decode(message)?;
            return Ok(Some(match message.is_connection_heartbeat() {
                true => Frame::Heartbeat,
                false => Frame::Message(message),
            }));
        }
        if self.partial.is_some() {
            return self.entries(buffer);
        }
        match buffer.first().copied() {
            None => Ok(None),
            Some(HEARTBEAT) => {
                buffer.advance(1);
                Ok(Some(Frame::Heartbeat))
            }
            Some(ENTRIES) => {
                let Some(count) = number_at(buffer, 1) else {
                    return Ok(None);
                };
                if count > ENTRIES_MAX {
                    return Err("too many entries in a frame");
                }
                buffer.advance(1 + NUMBER_BYTES);
                self.partial = Some(PartialAppend {
                    missing: count,
                    bytes: 0,
                    entries: Vec::new(),
                });
                self.entries(buffer)
            }
            Some(MESSAGE) => {
                let Some(message) = take_with_length(buffer, 1, FRAME_BYTES_MAX)? else {
                    return Ok(None);
                };
                let message = Message::decode(message)?;
                if message.kind != kind::APPEND {
                    return Err("message on the stream for appends is not an append");
                }
                self.position = Position::after(&message);
                Ok(Some(Frame::Message(message)))
            }
            Some(_) => Err("unknown type of frame"),
        }
    }

    /// Continues a frame of type 1.
    fn entries(&mut self, buffer: &mut BytesMut) -> Result<Option<Frame>, Malformed> {
        let Some(partial) = &mut self.partial else {
            return Ok(None);
        };
        while partial.missing > 0 {
            let Some(entry) = take_with_length(buffer, 0, FRAME_BYTES_MAX - partial.bytes)? else {
                return Ok(None);
            };
            partial.bytes += entry.len() as u64;
            partial.missing -= 1;
            partial.entries.push(entry);
        }
        let Some(commit) = number_at(buffer, 0) else {
            return Ok(None);
        };
        buffer.advance(NUMBER_BYTES);
        let entries = self.partial.take().map(|partial| partial.entries);
        self.append(&entries.unwrap_or_default(), commit).map(Some)
    }

    /// Builds the append that continues the previous one.
    fn append(&mut self, entries: &[Bytes], commit: u64) -> Result<Frame, Malformed> {
        let Position { term, index } = self.position;
        let bytes: usize = entries.iter().map(|entry| entry.len() + 10).sum();
        let mut message = Vec::with_capacity(bytes + 64);
        for (field, value) in [
            (1, kind::APPEND),
            (2, self.to),
            (3, self.from),
            (4, term),
            (5, term),
            (6, index),
        ] {
            put_number(&mut message, field, value);
        }
        for entry in entries {
            put_bytes(&mut message, 7, entry);
        }
        put_number(&mut message, 8, commit);
        self.position.index = index.saturating_add(entries.len() as u64);
        Message::decode(message.into()).map(Frame::Message)
    }
}

/// Returns the number at `offset`, if `buffer` contains all of it.
fn number_at(buffer: &[u8], offset: usize) -> Option<u64> {
    let bytes = buffer.get(offset..)?.first_chunk()?;
    Some(u64::from_be_bytes(*bytes))
}

/// Removes `offset` bytes, a length, and as many bytes as it says. Returns these, or `None` if they are incomplete.
pub(crate) fn take_with_length(
    buffer: &mut BytesMut,
    offset: usize,
    bytes_max: u64,
) -> Result<Option<Bytes>, Malformed> {
    let Some(length) = number_at(buffer, offset) else {
        return Ok(None);
    };
    if length > bytes_max {
        return Err("frame too long");
    }
    let start = offset + NUMBER_BYTES;
    let length = length as usize;
    if buffer.len() < start + length {
        // Otherwise, the buffer would grow in small steps and copy its contents each time.
        buffer.reserve(start + length - buffer.len());
        return Ok(None);
    }
    buffer.advance(start);
    Ok(Some(buffer.split_to(length).freeze()))
}
