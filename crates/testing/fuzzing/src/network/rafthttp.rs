//! Data from members that run etcd: both streams, snapshots, and translated messages.

use bytes::{Bytes, BytesMut};
use peer::rafthttp::message::Message;
use peer::rafthttp::read_context::ReadContexts;
use peer::rafthttp::snapshot_body::{decode_message, metadata, without_data};
use peer::rafthttp::stream::{Decoder, Encoder, Frame, StreamKind};
use peer::rafthttp::translate::{from_etcd, to_etcd};
use raft_engine::PeerMessage;
use state_machine::membership::Version;

const FROM: u64 = 2;
const TO: u64 = 1;

/// Decodes the data. The first byte selects its type.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    match kind % 4 {
        0 => stream(StreamKind::Append, body),
        1 => stream(StreamKind::Message, body),
        2 => snapshot(body),
        _ => message(Bytes::copy_from_slice(body)),
    }
}

fn stream(kind: StreamKind, body: &[u8]) -> bool {
    let (mut decoder, mut buffer) = (Decoder::new(kind, FROM, TO), BytesMut::from(body));
    let (mut encoder, mut encoded, mut messages) = (Encoder::new(kind), BytesMut::new(), Vec::new());
    while let Ok(Some(frame)) = decoder.decode(&mut buffer) {
        if let Frame::Message(message) = frame {
            encoder.message(&message, &mut encoded);
            messages.push(message);
        }
    }
    let mut decoder = Decoder::new(kind, FROM, TO);
    for message in &messages {
        let again = decoder.decode(&mut encoded);
        let Ok(Some(Frame::Message(again))) = again else {
            panic!("{message:?} was encoded, but decoded as {again:?}");
        };
        assert_eq!((again.index, &again.entries), (message.index, &message.entries));
        translate(&again);
    }
    !messages.is_empty()
}

fn snapshot(body: &[u8]) -> bool {
    let Ok(Some(message)) = decode_message(&mut BytesMut::from(body)) else {
        return false;
    };
    let stripped = without_data(&message).and_then(Message::decode);
    metadata(&message).is_ok() && stripped.is_ok()
}

fn message(body: Bytes) -> bool {
    Message::decode(body).is_ok_and(|message| translate(&message))
}

fn translate(message: &Message) -> bool {
    let received = from_etcd(message, &ReadContexts::default());
    let accepted =
        received.is_ok_and(|message| message.is_some_and(|message| PeerMessage::decode(message).is_ok()));
    to_etcd(message.clone(), Version::new(3, 7)).is_ok() | accepted
}
