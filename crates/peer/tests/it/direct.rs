//! Tests of the stream of raft messages that bypasses HTTP/2.

use crate::util::{CLUSTER, Network, Node, TIMEOUT, batch, body, message};
use futures::future::BoxFuture;
use model::MemberId;
use peer::{BoxIo, Connector, Plain};
use prost::Message;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use url::Url;

/// Requests a stream as member 9, and returns the status.
async fn upgrade(to: &Node, cluster: &str) -> (TcpStream, String) {
    let mut socket = TcpStream::connect(to.url.trim_start_matches("http://"))
        .await
        .unwrap();
    let request = format!(
        "GET /quorate/raft HTTP/1.1\r\nHost: peer\r\nConnection: upgrade\r\nUpgrade: quorate-raft/1\r\n\
         quorate-cluster-id: {cluster}\r\nquorate-member-id: 9\r\nquorate-to: 1\r\n\r\n"
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(socket.read_u8().await.unwrap().into());
    }
    (socket, head[9..12].to_owned())
}

fn frame(from: u64) -> Vec<u8> {
    let batch = batch(vec![message(MemberId(from), "value")]).encode_to_vec();
    [&(batch.len() as u32).to_be_bytes()[..], &batch].concat()
}

#[tokio::test]
async fn foreign_and_removed_members_get_no_stream() {
    let a = Node::start(1).await;
    assert_eq!(upgrade(&a, "c2").await.1, "412");
    assert_eq!(upgrade(&a, "c1").await.1, "101");
    a.raft.removed.lock().unwrap().insert(MemberId(9));
    assert_eq!(upgrade(&a, "c1").await.1, "412");
}

/// A damaged length is either above the limit, or makes the receiver wait until its timeout.
#[tokio::test]
async fn any_flipped_bit_or_a_forged_sender_closes_the_stream() {
    let a = Node::start(1).await;
    let flipped = (0..frame(9).len() * 8).map(|bit| {
        let mut frame = frame(9);
        frame[bit / 8] ^= 1 << (bit % 8);
        frame
    });
    let mut sockets = Vec::new();
    for frame in flipped.chain([frame(8)]) {
        let (mut socket, _) = upgrade(&a, "c1").await;
        socket.write_all(&frame).await.unwrap();
        sockets.push(socket);
    }
    for mut socket in sockets {
        let _ = tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut Vec::new()))
            .await
            .expect("closed");
    }
    assert!(a.raft.now().messages.is_empty());

    let (mut socket, _) = upgrade(&a, "c1").await;
    for byte in frame(9) {
        socket.write_u8(byte).await.unwrap();
        tokio::task::yield_now().await;
    }
    a.raft
        .until("the intact message", |received| received.messages.len() == 1)
        .await;
}

/// A proxy with a buffer of 100 bytes, so that most writes are incomplete.
struct NarrowProxy {
    passes_upgrades: bool,
}

impl Connector for NarrowProxy {
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let (near, mut far) = tokio::io::duplex(100);
        let passes_upgrades = self.passes_upgrades;
        tokio::spawn(async move {
            let first = far.read_u8().await?;
            if first == b'G' && !passes_upgrades {
                far.write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n")
                    .await?;
                return far.read_to_end(&mut Vec::new()).await.map(drop);
            }
            let mut target = Plain.connect(url).await?;
            target.write_u8(first).await?;
            tokio::io::copy_bidirectional(&mut far, &mut target)
                .await
                .map(drop)
        });
        Box::pin(async { Ok(Box::new(near) as BoxIo) })
    }
}

/// Catches a message that overtakes the queue or lands inside a frame, and a member that cannot talk to an older one.
#[tokio::test(flavor = "multi_thread")]
async fn messages_stay_in_order_with_full_sockets_and_without_the_upgrade() {
    for passes_upgrades in [true, false] {
        let proxy = Arc::new(NarrowProxy { passes_upgrades });
        let incoming = Box::pin(futures::stream::pending());
        let a = Node::start_with(
            CLUSTER,
            1,
            "http://127.0.0.1:1".into(),
            incoming,
            proxy,
            Network::new(),
        );
        let b = Node::start(2).await;
        a.add_peer(&b);
        a.connected(&b).await;
        let bodies: Vec<_> = (0..600).map(|n| format!("{n:0len$}", len = n % 120)).collect();
        for (n, text) in bodies.iter().enumerate() {
            a.send(&b, &[text]);
            if n % 7 == 4 {
                b.raft
                    .until("an idle stream", |received| received.messages.len() > n)
                    .await;
            }
        }
        assert_eq!(b.raft.now().messages.iter().map(body).collect::<Vec<_>>(), bodies);
    }
}

/// A proxy whose connections stop for good after 20 kB, like a link that is full.
struct CloggedProxy;

impl Connector for CloggedProxy {
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let (near, far) = tokio::io::duplex(1000);
        tokio::spawn(async move {
            let (from_sender, mut to_sender) = tokio::io::split(far);
            let (mut from_target, mut to_target) = tokio::io::split(Plain.connect(url).await?);
            let mut from_sender = from_sender.take(20_000);
            tokio::try_join!(
                tokio::io::copy(&mut from_sender, &mut to_target),
                tokio::io::copy(&mut from_target, &mut to_sender)
            )
        });
        Box::pin(async { Ok(Box::new(near) as BoxIo) })
    }
}

/// Catches: heartbeats wait behind entries, in the outbox or in a socket.
#[tokio::test]
async fn a_heartbeat_overtakes_appends() {
    let incoming = Box::pin(futures::stream::pending());
    let a = Node::start_with(
        CLUSTER,
        1,
        "http://127.0.0.1:1".into(),
        incoming,
        Arc::new(CloggedProxy),
        Network::new(),
    );
    let b = Node::start(2).await;
    a.add_peer(&b);
    a.connected(&b).await;
    a.send(&b, &["an entry that fills the link"; 2000]);
    let heartbeat = bytes::Bytes::from_static(&[0x08, 0x08, 0x10, 0x02, 0x18, 0x01, 0x62, 0x00]);
    raft_engine::Transport::send(&a.peers, 2, vec![heartbeat.clone()]);
    b.raft
        .until("the heartbeat", |received| received.messages.contains(&heartbeat))
        .await;
}

/// Refuses the first upgrades, as a member does before it has admitted the sender. Counts the bytes of the later ones.
#[derive(Clone, Default)]
struct LateUpgrades {
    attempts: Arc<AtomicUsize>,
    bytes: Arc<AtomicUsize>,
}

impl Connector for LateUpgrades {
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let ((near, far), counters) = (tokio::io::duplex(1 << 16), self.clone());
        tokio::spawn(async move {
            let (mut from_sender, mut to_sender) = tokio::io::split(far);
            let (mut from_target, mut to_target) = tokio::io::split(Plain.connect(url).await?);
            let mut part = vec![from_sender.read_u8().await?];
            let is_upgrade = part == b"G";
            if is_upgrade && counters.attempts.fetch_add(1, Ordering::Relaxed) < 4 {
                return to_sender
                    .write_all(b"HTTP/1.1 503 Not Yet\r\ncontent-length: 0\r\n\r\n")
                    .await;
            }
            tokio::spawn(async move { tokio::io::copy(&mut from_target, &mut to_sender).await });
            while !part.is_empty() {
                counters
                    .bytes
                    .fetch_add(usize::from(is_upgrade) * part.len(), Ordering::Relaxed);
                to_target
                    .write_all(&std::mem::replace(&mut part, Vec::with_capacity(1 << 16)))
                    .await?;
                from_sender.read_buf(&mut part).await?;
            }
            Ok(())
        });
        Box::pin(async { Ok(Box::new(near) as BoxIo) })
    }
}

/// Catches: after one refused upgrade, all messages take the slower gRPC stream until the next restart.
#[tokio::test]
async fn a_refused_upgrade_is_repeated_without_losing_a_message() {
    let (incoming, proxy) = (Box::pin(futures::stream::pending()), LateUpgrades::default());
    let a = Node::start_with(
        CLUSTER,
        1,
        "http://127.0.0.1:1".into(),
        incoming,
        Arc::new(proxy.clone()),
        Network::new(),
    );
    let b = Node::start(2).await;
    a.add_peer(&b);
    a.connected(&b).await;
    // Too large to bypass the outbox.
    let (text, mut sent) = ("x".repeat(20_000), 0);
    let sending = async {
        while proxy.bytes.load(Ordering::Relaxed) < 10 * text.len() {
            a.send(&b, &[&text]);
            sent += 1;
            b.raft
                .until("the message", |received| received.messages.len() == sent)
                .await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, sending)
        .await
        .expect("messages on the direct stream");
}
