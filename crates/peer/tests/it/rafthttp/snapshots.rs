//! Tests of snapshots between members.

use crate::rafthttp::util::{message, pair};
use bytes::BytesMut;
use model::MemberId;
use model::pb::etcdserverpb as pb;
use peer::rafthttp::message::Message;
use peer::rafthttp::snapshot_body::{decode_message, encode_message, metadata, with_snapshot, without_data};
use raft_engine::Checkpoint;
use raft_engine::wire::{put_bytes, put_number};

/// Returns a snapshot message as the raft engine creates it.
fn snapshot_message(from: u64, to: u64) -> Message {
    let mut metadata = Vec::new();
    put_bytes(&mut metadata, 1, &[8, 1]);
    put_number(&mut metadata, 2, 50);
    put_number(&mut metadata, 3, 4);
    let mut snapshot = Vec::new();
    put_bytes(&mut snapshot, 1, b"token");
    put_bytes(&mut snapshot, 2, &metadata);
    let mut encoded = message(&[(1, 7), (2, to), (3, from), (4, 5)], &[])
        .encoded()
        .to_vec();
    put_bytes(&mut encoded, 9, &snapshot);
    Message::decode(encoded.into()).expect("a valid message")
}

/// The receiver gets the state and position of the export, not those that raft had chosen.
#[tokio::test]
async fn a_snapshot_is_sent_converted_and_installed() {
    let (a, b) = pair().await;
    let checkpoint = Checkpoint::new(a.dir.path().join("checkpoint"), 50, 4);
    let message = snapshot_message(a.id.0, b.id.0).encoded().clone();
    raft_engine::Transport::send_snapshot(&a.peers, b.id.0, message, checkpoint);
    let received = b
        .raft
        .until("a snapshot", |received| !received.snapshots.is_empty())
        .await;
    let (message, dir) = &received.snapshots[0];
    let found = metadata(message).expect("metadata");
    assert_eq!(
        (found.index, found.term, &found.configuration[..]),
        (77, 5, &[8, 1][..])
    );
    raft_engine::PeerMessage::decode(message.encoded().clone()).expect("the engine accepts the message");
    let store = std::fs::read(dir.join("store")).expect("the store");
    assert_eq!(store.len(), 3 << 20);
    assert!(
        store
            .iter()
            .enumerate()
            .skip(2)
            .all(|(at, byte)| *byte == at as u8)
    );
    let reported = a
        .raft
        .until("the report", |received| received.empty_entries == 1)
        .await;
    assert_eq!(reported.reports, [(b.id, true)]);
    let left = std::fs::read_dir(b.dir.path().join("received-etcd")).expect("the directory");
    assert_eq!(left.count(), 1, "only the store remains");
}

#[tokio::test]
async fn a_failed_snapshot_is_reported() {
    let (a, b) = pair().await;
    // Names another sender, which the receiver rejects.
    let message = snapshot_message(9, b.id.0).encoded().clone();
    let checkpoint = Checkpoint::new(a.dir.path().join("checkpoint"), 50, 4);
    raft_engine::Transport::send_snapshot(&a.peers, b.id.0, message, checkpoint);
    let reported = a
        .raft
        .until("the report", |received| !received.reports.is_empty())
        .await;
    assert_eq!(reported.reports, [(b.id, false)]);
}

#[test]
fn snapshot_messages_are_framed_and_changed() {
    let message = snapshot_message(1, 2);
    let mut body = BytesMut::new();
    for byte in encode_message(message.encoded()) {
        assert_eq!(decode_message(&mut body), Ok(None));
        body.extend_from_slice(&[byte]);
    }
    body.extend_from_slice(b"database");
    assert_eq!(decode_message(&mut body), Ok(Some(message.clone())));
    assert_eq!(&body[..], b"database");

    let stripped = Message::decode(without_data(&message).unwrap()).unwrap();
    assert_eq!(metadata(&stripped), metadata(&message));
    assert!(!stripped.encoded().windows(5).any(|part| part == b"token"));
    let other = peer::rafthttp::snapshot_body::SnapshotMetadata {
        index: 9,
        term: 3,
        ..Default::default()
    };
    let changed = Message::decode(with_snapshot(&message, &other, b"data").unwrap()).unwrap();
    assert_eq!(metadata(&changed), Ok(other));
    assert_eq!(
        (changed.kind, changed.from, changed.to, changed.term),
        (7, 1, 2, 5)
    );

    let mut heartbeat = BytesMut::from(&encode_message(&[8, 8])[..]);
    decode_message(&mut heartbeat).expect_err("no snapshot");
}

/// etcd 3.6 panics if a member is missing here.
#[test]
fn the_v2_store_contains_all_members() {
    let members = [
        pb::Member {
            id: 0x1f,
            name: "a".to_owned(),
            peer_urls: vec!["http://a:1".to_owned()],
            client_urls: vec!["http://a:2".to_owned()],
            is_learner: false,
        },
        pb::Member {
            id: 2,
            peer_urls: vec!["http://b:1".to_owned()],
            is_learner: true,
            ..Default::default()
        },
    ];
    let store = state_machine::membership::v2_store(&members, &[MemberId(3)], "3.7.0", 9);
    let store: serde_json::Value = serde_json::from_slice(&store).unwrap();
    let cluster = &store["Root"]["Children"]["0"]["Children"];
    let member = &cluster["members"]["Children"]["1f"]["Children"];
    assert_eq!(
        member["raftAttributes"]["Value"],
        r#"{"peerURLs":["http://a:1"]}"#
    );
    assert_eq!(member["raftAttributes"]["Path"], "/0/members/1f/raftAttributes");
    assert_eq!(
        member["attributes"]["Value"],
        r#"{"clientURLs":["http://a:2"],"name":"a"}"#
    );
    let learner = &cluster["members"]["Children"]["2"]["Children"];
    assert_eq!(
        learner["raftAttributes"]["Value"],
        r#"{"isLearner":true,"peerURLs":["http://b:1"]}"#
    );
    assert!(learner.get("attributes").is_none(), "it was not started");
    assert_eq!(
        cluster["removed_members"]["Children"]["3"]["Path"],
        "/0/removed_members/3"
    );
    assert_eq!(cluster["version"]["Value"], "3.7.0");
    assert_eq!(store["CurrentIndex"], 9);
}
