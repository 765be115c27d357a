//! Tests of snapshots between members.

use crate::util::{Node, checksum, message};
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::snapshot_chunk::Part;
use api::quorate::peer::{SnapshotBegin, SnapshotChunk, SnapshotData, SnapshotFile, SnapshotProgress};
use bytes::Bytes;
use raft_engine::{Checkpoint, Transport};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

type Files = BTreeMap<String, Vec<u8>>;

fn files() -> Files {
    let bytes = |count: usize, seed: usize| (0..count).map(|at| (at * 31 + at / 256 + seed) as u8).collect();
    BTreeMap::from([
        ("CURRENT".to_owned(), bytes(16, 1)),
        ("000001.sst".to_owned(), bytes(3_000_000, 2)),
        ("000002.sst".to_owned(), bytes(512 << 10, 3)),
        ("empty".to_owned(), vec![]),
        ("sub/dir/000003.sst".to_owned(), bytes(1_200_000, 4)),
    ])
}

fn checkpoint(dir: &Path, files: &Files) -> Checkpoint {
    for (name, content) in files {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().expect("parent")).expect("create");
        fs::write(path, content).expect("write");
    }
    Checkpoint::new(dir.to_owned(), 100, 3)
}

fn read(dir: &Path) -> Files {
    let mut files = Files::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(below) = dirs.pop() {
        for entry in fs::read_dir(below).expect("read") {
            let path = entry.expect("entry").path();
            if path.is_dir() {
                dirs.push(path);
            } else {
                let name = path
                    .strip_prefix(dir)
                    .expect("below")
                    .to_str()
                    .expect("name")
                    .to_owned();
                files.insert(name, fs::read(path).expect("read"));
            }
        }
    }
    files
}

#[tokio::test]
async fn a_snapshot_of_several_files_arrives() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    let source = a.dir.path().join("checkpoint");
    let sent = checkpoint(&source, &files());
    a.peers.send_snapshot(b.id.0, message(a.id, "snapshot"), sent);
    let received = a
        .raft
        .until("the report", |received| !received.reports.is_empty())
        .await;
    assert_eq!(received.reports, [(b.id, true)]);
    let (with, dir) = b.raft.now().snapshots.remove(0);
    assert_eq!(with, message(a.id, "snapshot"));
    assert!(read(&dir) == files());
    assert!(!source.exists(), "the checkpoint must be deleted once it is sent");

    // Another snapshot right after it does not affect the first.
    let again = checkpoint(
        &a.dir.path().join("again"),
        &Files::from([("x".to_owned(), vec![1])]),
    );
    a.peers.send_snapshot(b.id.0, message(a.id, "snapshot"), again);
    a.raft
        .until("the second report", |received| received.reports.len() == 2)
        .await;
    assert!(read(&dir) == files());
    assert_eq!(read(&b.raft.now().snapshots[1].1).len(), 1);
}

#[tokio::test]
async fn an_interrupted_snapshot_is_resumed() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    let sent = checkpoint(&a.dir.path().join("checkpoint"), &files());
    let bytes: usize = files().values().map(Vec::len).sum();
    a.network.cut_after(bytes as i64 * 3 / 4);
    let before = a.network.written.load(Ordering::SeqCst);
    a.peers.send_snapshot(b.id.0, message(a.id, "snapshot"), sent);
    let received = a
        .raft
        .until("the report", |received| !received.reports.is_empty())
        .await;
    assert_eq!(received.reports, [(b.id, true)]);
    assert!(
        received.unreachable.contains(&b.id),
        "the connection must have been cut"
    );
    assert!(read(&b.raft.now().snapshots[0].1) == files());
    // Only data in flight is sent twice. Starting over would add three quarters of the bytes.
    let written = (a.network.written.load(Ordering::SeqCst) - before) as usize;
    assert!(written < bytes * 3 / 2, "{written} bytes for {bytes}");
}

#[tokio::test]
async fn a_snapshot_to_an_unreachable_member_fails() {
    let a = Node::start(1).await;
    let b = model::MemberId(2);
    let sent = |name: &str| checkpoint(&a.dir.path().join(name), &files());
    a.peers
        .send_snapshot(b.0, message(a.id, "snapshot"), sent("unknown"));
    a.raft
        .until("the report", |received| received.reports == [(b, false)])
        .await;
    a.peers.add(b, vec!["http://127.0.0.1:1".to_owned()]);
    a.peers
        .send_snapshot(b.0, message(a.id, "snapshot"), sent("unreachable"));
    a.raft
        .until("the second report", |received| received.reports.len() == 2)
        .await;
}

/// Fault: raft learns of the failure at once, and fills the receiver's disk again and again.
#[tokio::test]
async fn a_receiver_that_cannot_save_gets_a_pause_in_which_others_are_served() {
    let (a, b, c) = (Node::start(1).await, Node::start(2).await, Node::start(3).await);
    a.add_peer(&b);
    a.add_peer(&c);
    let incoming = b.dir.path().join("incoming");
    fs::remove_dir(&incoming).expect("remove");
    fs::write(incoming, "not a directory").expect("write");
    for (to, files) in [(b.id, Files::from([("x".to_owned(), vec![1])])), (c.id, files())] {
        let sent = checkpoint(&a.dir.path().join(to.to_string()), &files);
        a.peers.send_snapshot(to.0, message(a.id, "snapshot"), sent);
    }
    let received = a
        .raft
        .until("both reports", |received| received.reports.len() == 2)
        .await;
    assert_eq!(received.reports, [(c.id, true), (b.id, false)]);
}

fn begin(id: u64, files: &[(&str, u64)]) -> SnapshotBegin {
    begin_from(9, id, files)
}

fn begin_from(sender: u64, id: u64, files: &[(&str, u64)]) -> SnapshotBegin {
    let message = message(model::MemberId(sender), "s");
    let mut parts = vec![id.to_le_bytes().to_vec(), message.to_vec()];
    for (name, bytes) in files {
        parts.extend([name.as_bytes().to_vec(), bytes.to_le_bytes().to_vec()]);
    }
    let files = files.iter().map(|(name, bytes)| SnapshotFile {
        name: (*name).to_owned(),
        bytes: *bytes,
    });
    SnapshotBegin {
        id,
        message,
        files: files.collect(),
        crc: checksum(parts.iter().map(|part| &part[..])),
    }
}

/// Sender controlled by the test.
struct Sender {
    chunks: mpsc::Sender<SnapshotChunk>,
    progress: Streaming<SnapshotProgress>,
}

impl Sender {
    async fn begin(to: &Node, id: u64, files: &[(&str, u64)]) -> Result<(Self, SnapshotProgress), Status> {
        Self::begin_with(to, begin(id, files)).await
    }

    async fn begin_with(to: &Node, begin: SnapshotBegin) -> Result<(Self, SnapshotProgress), Status> {
        let mut client = PeerClient::connect(to.url.clone()).await.expect("connect");
        let (chunks, stream) = mpsc::channel(16);
        chunks
            .send(SnapshotChunk {
                part: Some(Part::Begin(begin)),
            })
            .await
            .expect("send");
        let mut request = Request::new(ReceiverStream::new(stream));
        for (name, value) in [
            ("quorate-cluster-id", "c1"),
            ("quorate-member-id", "9"),
            ("quorate-to", "1"),
        ] {
            request.metadata_mut().insert(name, value.parse().expect("value"));
        }
        let mut progress = client.snapshot(request).await?.into_inner();
        let first = progress.message().await?.expect("progress");
        Ok((Self { chunks, progress }, first))
    }

    async fn part(&self, part: SnapshotData) {
        let _ = self
            .chunks
            .send(SnapshotChunk {
                part: Some(Part::Data(part)),
            })
            .await;
    }

    async fn end(mut self) -> Result<SnapshotProgress, Status> {
        drop(self.chunks);
        self.progress
            .message()
            .await
            .map(|progress| progress.expect("progress"))
    }
}

fn part(file: u32, offset: u64, data: &'static [u8]) -> SnapshotData {
    SnapshotData {
        file,
        offset,
        data: Bytes::from_static(data),
        crc: crc32c::crc32c(data),
        file_crc: None,
    }
}

fn last(part: SnapshotData, whole: &[u8]) -> SnapshotData {
    SnapshotData {
        file_crc: Some(crc32c::crc32c(whole)),
        ..part
    }
}

#[tokio::test]
async fn a_snapshot_resumes_before_a_corrupted_part() {
    let a = Node::start(1).await;
    let list = [("f", 6), ("g", 0)];
    let (sender, first) = Sender::begin(&a, 7, &list).await.expect("begin");
    assert_eq!((first.file, first.offset, first.done), (0, 0, false));
    sender.part(part(0, 0, b"abc")).await;
    sender
        .part(SnapshotData {
            data: Bytes::from_static(b"dXf"),
            ..part(0, 3, b"def")
        })
        .await;
    let status = sender.end().await.expect_err("rejected");
    assert!(status.message().contains("checksum mismatch"), "{status}");

    let (sender, first) = Sender::begin(&a, 7, &list).await.expect("begin again");
    assert_eq!((first.file, first.offset), (0, 3));
    sender.part(last(part(0, 3, b"def"), b"abcdef")).await;
    sender.part(last(part(1, 0, b""), b"")).await;
    assert!(sender.end().await.expect("progress").done);
    let files = read(&a.raft.now().snapshots[0].1);
    assert_eq!(
        files,
        Files::from([("f".to_owned(), b"abcdef".to_vec()), ("g".to_owned(), vec![])])
    );
}

/// A flipped bit in the list could change the raft message or the file names.
#[tokio::test]
async fn a_corrupted_file_list_is_rejected() {
    let a = Node::start(1).await;
    let valid = begin(7, &[("f", 1)]);
    let mut message = valid.message.to_vec();
    *message.last_mut().expect("a message") ^= 1;
    let name = SnapshotFile {
        name: "g".to_owned(),
        bytes: 1,
    };
    let corrupted = [
        SnapshotBegin {
            message: message.into(),
            ..valid.clone()
        },
        SnapshotBegin {
            files: vec![name],
            ..valid.clone()
        },
        SnapshotBegin {
            id: 6,
            ..valid.clone()
        },
        SnapshotBegin { crc: 0, ..valid },
    ];
    for begin in corrupted {
        let rejected = Sender::begin_with(&a, begin.clone()).await;
        let status = rejected.err().unwrap_or_else(|| panic!("{begin:?} was accepted"));
        // The sender may try again.
        assert_eq!(status.code(), Code::Unavailable);
    }
    assert!(a.raft.now().snapshots.is_empty());
}

#[tokio::test]
async fn a_snapshot_with_a_forged_sender_is_rejected() {
    let a = Node::start(1).await;
    let rejected = Sender::begin_with(&a, begin_from(8, 7, &[("f", 1)])).await;
    assert_eq!(rejected.err().expect("rejected").code(), Code::InvalidArgument);
}

#[tokio::test]
async fn a_file_with_a_wrong_checksum_discards_the_snapshot() {
    let a = Node::start(1).await;
    let (sender, _) = Sender::begin(&a, 7, &[("f", 6)]).await.expect("begin");
    sender.part(part(0, 0, b"abc")).await;
    sender.part(last(part(0, 3, b"def"), b"abcdeX")).await;
    assert_eq!(sender.end().await.expect_err("rejected").code(), Code::DataLoss);
    let (_, first) = Sender::begin(&a, 7, &[("f", 6)]).await.expect("begin again");
    assert_eq!((first.file, first.offset), (0, 0));
}

#[tokio::test]
async fn a_different_snapshot_does_not_resume_the_previous_one() {
    let a = Node::start(1).await;
    let (sender, _) = Sender::begin(&a, 7, &[("f", 6)]).await.expect("begin");
    sender.part(part(0, 0, b"abc")).await;
    sender.end().await.expect_err("incomplete");
    for (id, bytes) in [(8, 6), (7, 7)] {
        let (sender, first) = Sender::begin(&a, id, &[("f", bytes)])
            .await
            .expect("begin another");
        assert_eq!((first.file, first.offset), (0, 0));
        sender.end().await.expect_err("incomplete");
    }
    let left = fs::read_dir(a.dir.path().join("incoming")).expect("read").count();
    assert!(left <= 1, "{left} directories are left");
}

#[tokio::test]
async fn invalid_parts_are_rejected() {
    let a = Node::start(1).await;
    static LARGE: [u8; (1 << 20) + 1] = [0; (1 << 20) + 1];
    // Each part follows three valid bytes. The reason matters, because an incomplete snapshot fails in any case.
    for (id, (bytes, bad, reason)) in (1..).zip([
        (6, part(0, 4, b"ef"), "out of order"),
        (6, part(1, 3, b"def"), "out of order"),
        (6, part(0, 3, b"defg"), "invalid length"),
        (6, part(0, 3, b""), "invalid length"),
        (6, part(0, 3, b"def"), "checksum mismatch of file"),
        (2 << 20, part(0, 3, &LARGE), "invalid length"),
    ]) {
        let (sender, _) = Sender::begin(&a, id, &[("f", bytes), ("g", 3)])
            .await
            .expect("begin");
        sender.part(part(0, 0, b"abc")).await;
        sender.part(bad).await;
        let status = sender.end().await.expect_err("rejected");
        assert!(status.message().contains(reason), "case {id}: {status}");
    }
    assert!(a.raft.now().snapshots.is_empty());
}

#[tokio::test]
async fn file_names_outside_the_directory_are_rejected() {
    let a = Node::start(1).await;
    for name in ["../escape", "/etc/escape", "a/../../escape", "", ".", "a//b"] {
        let rejected = Sender::begin(&a, 7, &[(name, 1)]).await;
        assert_eq!(
            rejected.err().expect("rejected").code(),
            Code::InvalidArgument,
            "{name:?}"
        );
    }
    Sender::begin(&a, 7, &[("a", 1), ("a", 1)])
        .await
        .err()
        .expect("rejected");
    assert_eq!(
        fs::read_dir(a.dir.path().join("incoming")).expect("read").count(),
        0
    );
}

#[tokio::test]
async fn a_file_in_place_of_a_directory_fails_the_snapshot() {
    let a = Node::start(1).await;
    let (sender, _) = Sender::begin(&a, 7, &[("a", 1), ("a/b", 1)])
        .await
        .expect("begin");
    sender.part(last(part(0, 0, b"x"), b"x")).await;
    sender.part(last(part(1, 0, b"y"), b"y")).await;
    assert_eq!(
        sender.end().await.expect_err("rejected").code(),
        Code::ResourceExhausted
    );
}

#[tokio::test]
async fn a_snapshot_that_fails_its_verification_does_not_reach_raft() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    let sent = checkpoint(
        &a.dir.path().join("checkpoint"),
        &Files::from([("rotten".to_owned(), vec![1])]),
    );
    a.peers.send_snapshot(b.id.0, message(a.id, "snapshot"), sent);
    let received = a
        .raft
        .until("the report", |received| !received.reports.is_empty())
        .await;
    assert_eq!(received.reports, [(b.id, false)]);
    assert_eq!(b.raft.now().snapshots, []);
    assert_eq!(read(&b.dir.path().join("incoming")), Files::new());
}

#[tokio::test]
async fn a_store_for_a_repair_is_fetched_or_refused_with_a_reason() {
    use crate::util::{CLUSTER, Leader};
    use model::{ClusterId, MemberId};
    let leader = Leader::start(1).await;
    let (source, learner) = (Node::serve(&leader.node).await, leader.add_learner().await.0);
    let dir = source.dir.path().join("fetched");
    let fetch = async |cluster: ClusterId, member, index_min| {
        let request = peer::StoreRequest {
            member: MemberId(member),
            index_min,
            needs_new_entry: true,
        };
        peer::fetch_store(
            (None, None),
            &peer::Plain,
            &source.url,
            (cluster, None),
            request,
            &dir,
        )
        .await
    };
    let refusal = fetch(CLUSTER, learner, 77)
        .await
        .expect_err("no store")
        .to_string();
    assert!(refusal.contains("77 is needed"), "{refusal}");

    source.raft.removed.lock().expect("lock").insert(MemberId(3));
    assert!(matches!(
        fetch(CLUSTER, 3, 0).await,
        Err(peer::FetchError::Removed)
    ));
    let refusal = fetch(ClusterId(5), learner, 0)
        .await
        .expect_err("another cluster")
        .to_string();
    assert!(
        refusal.contains("cluster ID mismatch") && !dir.exists(),
        "{refusal}"
    );

    let applied = leader.node.applied();
    let bytes = fetch(CLUSTER, learner, 0).await.expect("a store");
    assert!(
        leader.node.applied() > applied,
        "the copy must contain a new entry"
    );
    assert_eq!(
        read(&dir).values().map(|file| file.len() as u64).sum::<u64>(),
        bytes
    );
    assert_eq!(leader.node.maintenance().verify_received_snapshot(&dir), Ok(()));
}
