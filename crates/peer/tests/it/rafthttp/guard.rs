//! Tests that messages which stop an etcd are never sent.

use crate::rafthttp::util::{entry, message, request};
use model::{Command, MemberId, Request};
use peer::rafthttp::guard::check;
use raft_engine::wire::{put_bytes, put_number};
use state_machine::membership::{Change, Member, Version};

const ETCD: Version = Version::new(3, 7);

fn append(entries: &[Vec<u8>]) -> peer::rafthttp::message::Message {
    message(&[(1, 3), (2, 2), (3, 1), (4, 5)], entries)
}

fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, number, value);
    out
}

/// Returns a request with a header and one more field.
fn request_of(number: u32, value: &[u8]) -> Vec<u8> {
    [field(100, &[8, 1]), field(number, value)].concat()
}

fn conf_change(change: &Change) -> Vec<u8> {
    let kind = match change.kind() {
        state_machine::membership::ChangeKind::AddVoter => 0,
        state_machine::membership::ChangeKind::Remove => 1,
        state_machine::membership::ChangeKind::Update => 2,
        state_machine::membership::ChangeKind::AddLearner => 3,
    };
    let mut out = Vec::new();
    put_number(&mut out, 1, 77);
    put_number(&mut out, 2, kind);
    put_number(&mut out, 3, change.member().0);
    put_bytes(&mut out, 4, &change.encode());
    out
}

fn add(url: &str) -> Change {
    Change::Add(Member {
        id: MemberId(7),
        name: String::new(),
        peer_urls: vec![url.to_owned()],
        client_urls: Vec::new(),
        is_learner: false,
    })
}

#[test]
fn entries_that_stop_an_etcd_are_rejected() {
    let version = |text: &str| request_of(1300, &field(1, text.as_bytes()));
    for (what, kind, data) in [
        ("conf change of several steps", 2, Vec::new()),
        ("unknown entry type", 3, request(1)),
        ("request without a header", 0, field(4, b"")),
        ("truncated header", 0, [field(100, &[8]), field(4, b"")].concat()),
        ("no request", 0, field(100, &[8, 1])),
        ("unknown request", 0, request_of(77, b"")),
        ("request of the v2 API", 0, request_of(2, b"")),
        ("not a request", 0, b"text".to_vec()),
        ("unreadable cluster version", 0, version("next")),
        ("cluster version without a patch number", 0, version("3.7")),
        ("no cluster version", 0, request_of(1300, b"")),
        ("cluster version above that of etcd", 0, version("3.8.0")),
        ("attributes of no member", 0, request_of(1301, b"")),
        ("attributes of member 0", 0, request_of(1301, &[8, 0])),
        ("downgrade to nothing", 0, request_of(1302, &[8, 1])),
        ("invalid peer URL", 1, conf_change(&add("http://a b:1"))),
        ("peer URL with a path", 1, conf_change(&add("http://a:1/path"))),
        (
            "no peer URL",
            1,
            conf_change(&Change::Update(MemberId(7), Vec::new())),
        ),
        ("conf change without a context", 1, vec![16, 0, 24, 7]),
        ("unknown conf change", 1, vec![16, 9, 24, 7]),
    ] {
        let entry = entry(kind, 5, 1, &data);
        check(&append(std::slice::from_ref(&entry)), ETCD).expect_err(what);
        let proposal = message(&[(1, 2), (2, 2), (3, 1)], &[entry]);
        check(&proposal, ETCD).expect_err(what);
    }
}

#[test]
fn entries_that_members_write_are_accepted() {
    for (kind, data) in [
        (0, Vec::new()),
        (0, request(1)),
        // The expiry of a lease. Rejecting it would block the log of every etcd member for good.
        (
            0,
            Command::new(0, Request::LeaseRevoke(Default::default()))
                .encode()
                .to_vec(),
        ),
        // etcd's older form of the ID.
        (0, [vec![8, 1], field(4, b"")].concat()),
        (0, request_of(1300, &field(1, b"3.7.0"))),
        (0, request_of(1300, &field(1, b"3.6.0"))),
        (0, request_of(1301, &[8, 7])),
        (0, request_of(1302, &[&[8, 1][..], &field(2, b"3.6.0")].concat())),
        (0, request_of(1302, b"")),
        (0, request_of(1203, b"")),
        (1, conf_change(&add("http://127.0.0.1:2380"))),
        (1, conf_change(&Change::Promote(MemberId(7)))),
        (1, conf_change(&Change::Remove(MemberId(7)))),
        (
            1,
            conf_change(&Change::Update(MemberId(7), vec!["https://[::1]:1".to_owned()])),
        ),
    ] {
        let append = append(&[entry(kind, 5, 1, &data)]);
        assert_eq!(check(&append, ETCD), Ok(()), "{kind} {data:?}");
    }
}

#[test]
fn messages_that_stop_an_etcd_are_rejected() {
    let two = [entry(0, 5, 1, b""), entry(0, 5, 3, b"")];
    let mut truncated = vec![8, 9, 16, 2, 24, 1, 32, 5];
    put_bytes(&mut truncated, 12, &[1, 2, 3]);
    let truncated = peer::rafthttp::message::Message::decode(truncated.into()).unwrap();
    for (what, message) in [
        ("gap between entries", append(&two)),
        (
            "index that wraps around",
            message(
                &[(1, 3), (2, 2), (3, 1), (4, 5), (6, u64::MAX)],
                &[entry(0, 5, 0, b"")],
            ),
        ),
        ("empty proposal", message(&[(1, 2), (2, 2), (3, 1)], &[])),
        ("read without a context", message(&[(1, 15), (2, 2), (3, 1)], &[])),
        ("heartbeat response with a short context", truncated),
        ("no receiver", message(&[(1, 8), (3, 1), (4, 5)], &[])),
        (
            "type for a member's own threads",
            message(&[(1, 19), (2, 2), (3, 1), (4, 5)], &[]),
        ),
        ("local type", message(&[(2, 2), (3, 1), (4, 5)], &[])),
    ] {
        check(&message, ETCD).expect_err(what);
    }
    for kind in [15, 16] {
        let read = message(&[(1, kind), (2, 2), (3, 1)], &[field(4, b"context")]);
        assert_eq!(check(&read, ETCD), Ok(()));
    }
    for kind in [4, 5, 6, 8, 9, 14, 17, 18] {
        assert_eq!(
            check(&message(&[(1, kind), (2, 2), (3, 1), (4, 5)], &[]), ETCD),
            Ok(())
        );
    }
}

/// Fault: etcd 3.5 never becomes ready under a leader that runs Quorate, because its own attributes do not reach it.
#[test]
fn requests_of_the_v2_api_reach_the_versions_that_apply_them() {
    for (path, newest) in [("/0/members/7/attributes", 6), ("/1/key", 5)] {
        let data = [
            vec![8, 1],
            field(2, b"PUT"),
            field(3, path.as_bytes()),
            field(4, b"{}"),
        ]
        .concat();
        let proposal = message(&[(1, 2), (2, 2), (3, 1)], &[field(4, &data)]);
        for minor in 5..=7 {
            assert_eq!(
                check(&proposal, Version::new(3, minor)).is_ok(),
                minor <= newest,
                "{path} to 3.{minor}"
            );
        }
    }
}
