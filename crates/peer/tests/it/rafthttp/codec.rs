//! Tests of the codec of both streams.

use crate::rafthttp::util::{entry, message, request};
use bytes::{Bytes, BytesMut};
use peer::rafthttp::message::Message;
use peer::rafthttp::stream::{Decoder, Encoder, Frame, StreamKind};
use proptest::prelude::*;

const FROM: u64 = 7;
const TO: u64 = 9;

/// Decodes a stream that arrives in parts of these lengths.
fn decode(kind: StreamKind, stream: &[u8], mut parts: impl Iterator<Item = usize>) -> Vec<Frame> {
    let mut decoder = Decoder::new(kind, FROM, TO);
    let (mut buffer, mut rest, mut frames) = (BytesMut::new(), stream, Vec::new());
    loop {
        while let Some(frame) = decoder.decode(&mut buffer).expect("a valid stream") {
            frames.push(frame);
        }
        if rest.is_empty() {
            assert!(buffer.is_empty(), "{} bytes remain", buffer.len());
            return frames;
        }
        let (part, later) = rest.split_at(parts.next().unwrap_or(rest.len()).clamp(1, rest.len()));
        buffer.extend_from_slice(part);
        rest = later;
    }
}

/// Returns an append of `count` entries after `index`.
fn append(term: u64, log_term: u64, index: u64, count: u64, commit: u64) -> Message {
    let entries: Vec<_> = (1..=count)
        .map(|offset| entry(0, term, index + offset, &request(offset)))
        .collect();
    let fields = [
        (1, 3),
        (2, TO),
        (3, FROM),
        (4, term),
        (5, log_term),
        (6, index),
        (8, commit),
    ];
    message(&fields, &entries)
}

/// The parts of a message that raft uses. The encodings may differ in zeros.
fn content(message: &Message) -> ([u64; 7], Vec<Bytes>) {
    let Message {
        kind,
        to,
        from,
        term,
        log_term,
        index,
        commit,
        ..
    } = *message;
    (
        [kind, to, from, term, log_term, index, commit],
        message.entries.clone(),
    )
}

proptest! {
    /// A position that the two ends count differently would give entries another index.
    #[test]
    fn appends_arrive_as_they_were_sent(
        steps in prop::collection::vec((0u64..3, any::<bool>(), 0u64..4, 0u64..9), 1..20),
        parts in prop::collection::vec(1usize..40, 0..200),
    ) {
        let (mut encoder, mut stream, mut sent) = (Encoder::new(StreamKind::Append), BytesMut::new(), Vec::new());
        let (mut term, mut index) = (1, 0);
        for (newer, rewinds, count, commit) in steps {
            let log_term = if index == 0 { 0 } else { term };
            term += newer;
            if rewinds {
                index /= 2;
            }
            let append = append(term, if index == 0 { 0 } else { log_term }, index, count, commit);
            encoder.message(&append, &mut stream);
            encoder.heartbeat(&mut stream);
            sent.push(append);
            index += count;
        }
        let received = decode(StreamKind::Append, &stream, parts.into_iter());
        let messages: Vec<_> = received.iter().filter_map(|frame| match frame {
            Frame::Message(message) => Some(content(message)),
            Frame::Heartbeat => None,
        }).collect();
        prop_assert_eq!(messages, sent.iter().map(content).collect::<Vec<_>>());
        prop_assert_eq!(received.len(), 2 * sent.len());
    }

    #[test]
    fn messages_arrive_as_they_were_sent(
        commits in prop::collection::vec(any::<u64>(), 1..20),
        parts in prop::collection::vec(1usize..40, 0..200),
    ) {
        let mut stream = BytesMut::new();
        let mut encoder = Encoder::new(StreamKind::Message);
        let sent: Vec<_> = commits
            .iter()
            .map(|commit| message(&[(1, 8), (2, TO), (3, FROM), (4, 1), (8, *commit)], &[]))
            .collect();
        for message in &sent {
            encoder.message(message, &mut stream);
        }
        let received = decode(StreamKind::Message, &stream, parts.into_iter());
        prop_assert_eq!(received, sent.into_iter().map(Frame::Message).collect::<Vec<_>>());
    }

    #[test]
    fn any_bytes_are_decoded_or_rejected(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        for kind in [StreamKind::Append, StreamKind::Message] {
            let mut decoder = Decoder::new(kind, FROM, TO);
            let mut buffer = BytesMut::from(&bytes[..]);
            while let Ok(Some(_)) = decoder.decode(&mut buffer) {}
        }
    }
}

/// Frames as the documentation of the format describes them.
#[test]
fn frames_have_the_documented_form() {
    let mut stream = BytesMut::new();
    let mut encoder = Encoder::new(StreamKind::Append);
    encoder.heartbeat(&mut stream);
    assert_eq!(&stream[..], [0]);

    stream.clear();
    let first = append(5, 0, 0, 1, 0);
    encoder.message(&first, &mut stream);
    let encoded = first.encoded();
    assert_eq!(&stream[..9], [2, 0, 0, 0, 0, 0, 0, 0, encoded.len() as u8]);
    assert_eq!(&stream[9..], &encoded[..]);

    stream.clear();
    let second = append(5, 5, 1, 1, 1);
    encoder.message(&second, &mut stream);
    let entry = &second.entries[0];
    assert_eq!(&stream[..9], [1, 0, 0, 0, 0, 0, 0, 0, 1]);
    assert_eq!(&stream[9..17], (entry.len() as u64).to_be_bytes());
    assert_eq!(&stream[17..17 + entry.len()], &entry[..]);
    assert_eq!(&stream[17 + entry.len()..], 1u64.to_be_bytes());

    stream.clear();
    Encoder::new(StreamKind::Message).heartbeat(&mut stream);
    assert_eq!(&stream[..], [0, 0, 0, 0, 0, 0, 0, 2, 8, 8]);
}

/// etcd 3.5 and 3.6 also write the fields that are 0.
#[test]
fn heartbeats_with_all_fields_are_recognized() {
    let message = [
        8, 8, 16, 0, 24, 0, 32, 0, 40, 0, 48, 0, 64, 0, 74, 0, 80, 0, 88, 0,
    ];
    let mut stream = (message.len() as u64).to_be_bytes().to_vec();
    stream.extend(message);
    let frames = decode(StreamKind::Message, &stream, std::iter::empty());
    assert_eq!(frames, [Frame::Heartbeat]);
}

#[test]
fn invalid_frames_are_rejected() {
    let long = [0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let heartbeat = [2, 0, 0, 0, 0, 0, 0, 0, 2, 8, 8];
    for (kind, stream) in [
        (StreamKind::Append, &[3][..]),
        (StreamKind::Append, &[&[1], &long[..]].concat()),
        (StreamKind::Append, &[&[2], &long[..]].concat()),
        (
            StreamKind::Append,
            &[&[1, 0, 0, 0, 0, 0, 0, 0, 1], &long[..]].concat(),
        ),
        // Only appends continue a position.
        (StreamKind::Append, &heartbeat),
        (StreamKind::Message, &long),
        (StreamKind::Message, &[0, 0, 0, 0, 0, 0, 0, 1, 0xff]),
    ] {
        let mut buffer = BytesMut::from(stream);
        let decoded = Decoder::new(kind, FROM, TO).decode(&mut buffer);
        decoded.expect_err(&format!("{stream:?}"));
    }
}

/// Streams of etcd 3.7.1 to a learner: a probe, then two puts, each followed by the new committed index.
const RECORDED_APPENDS: &str = concat!(
    "00",
    "02000000000000001e080310b1f2afa1e097b49f2c1892e7e1d882ffe6b2022002280230064006",
    "010000000000000001000000000000001b10021807221522060a016b120176a2060a0885ea9fe5a2d1a8c973",
    "0000000000000006",
    "0100000000000000000000000000000007",
    "010000000000000001000000000000001b10021808221522060a016b120177a2060a0886ea9fe5a2d1a8c973",
    "0000000000000007",
    "0100000000000000000000000000000008",
);
const RECORDED_MESSAGES: &str = concat!(
    "00000000000000020808",
    "000000000000001a080810b1f2afa1e097b49f2c1892e7e1d882ffe6b20220024000",
);
const RECORDED_IDS: (u64, u64) = (0x0265_9bf8_2b18_7392, 0x2c3e_d0be_042b_f931);

fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<u8> = hex
        .bytes()
        .map(|digit| (digit as char).to_digit(16).unwrap() as u8)
        .collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

#[test]
fn recorded_streams_of_etcd_are_decoded_and_encoded_again() {
    let (from, to) = RECORDED_IDS;
    for (kind, recorded) in [
        (StreamKind::Append, bytes(RECORDED_APPENDS)),
        (StreamKind::Message, bytes(RECORDED_MESSAGES)),
    ] {
        let (mut decoder, mut encoder) = (Decoder::new(kind, from, to), Encoder::new(kind));
        let (mut buffer, mut encoded) = (BytesMut::from(&recorded[..]), BytesMut::new());
        let mut messages = Vec::new();
        while let Some(frame) = decoder.decode(&mut buffer).unwrap() {
            match frame {
                Frame::Heartbeat => encoder.heartbeat(&mut encoded),
                Frame::Message(message) => {
                    encoder.message(&message, &mut encoded);
                    messages.push(message);
                }
            }
        }
        assert_eq!(&encoded[..], &recorded[..], "{}", kind.name());
        for message in &messages {
            raft_engine::PeerMessage::decode(message.encoded().clone()).unwrap();
            assert_eq!(
                peer::rafthttp::guard::check(message, state_machine::membership::Version::new(3, 7)),
                Ok(())
            );
            assert_eq!((message.from, message.to, message.term), (from, to, 2));
        }
        if kind == StreamKind::Append {
            let positions: Vec<_> = messages
                .iter()
                .map(|message| (message.index, message.commit))
                .collect();
            assert_eq!(positions, [(6, 6), (6, 6), (7, 7), (7, 7), (8, 8)]);
        }
    }
}
