//! Attacks on the peer port: invalid messages must be rejected or have no effect, must not stop a member, and must not
//! keep members from connecting.

use e2e::wire::{self, RawHttp2Client, checksum, field, number};
use e2e::{Cluster, HealthyClient, eventually};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const RAFT: &str = "/quorate.peer.Peer/Raft";
const SNAPSHOT: &str = "/quorate.peer.Peer/Snapshot";
const WINDOW: u32 = 65_535;
const TIMEOUT: Duration = Duration::from_secs(20);

/// IDs of a cluster and its members.
struct Ids {
    cluster: u64,
    members: Vec<u64>,
}

async fn ids(cluster: &Cluster) -> Ids {
    let mut members = Vec::new();
    for member in 0..cluster.members.len() {
        members.push(cluster.member_id(member).await);
    }
    let status = cluster.status(0).await.expect("a status");
    Ids {
        cluster: status.header().expect("a header").cluster_id(),
        members,
    }
}

/// Calls a method of the peer service in the name of a member.
async fn call(port: u16, path: &str, ids: [u64; 3], message: &[u8]) -> RawHttp2Client {
    let [cluster, from, to] = ids.map(|id| format!("{id:x}"));
    let mut wire = RawHttp2Client::open(port, WINDOW)
        .await
        .expect("the member listens");
    let headers = [
        ("quorate-cluster-id", cluster.as_bytes()),
        ("quorate-member-id", from.as_bytes()),
        ("quorate-to", to.as_bytes()),
        ("quorate-version", b"3.7.1"),
    ];
    wire.call(1, path, &headers).await.expect("a call");
    let _ = wire.data(1, &wire::with_prefix(message), false).await;
    let _ = wire.flush().await;
    wire
}

fn assert_sound(cluster: &mut Cluster) {
    for member in &mut cluster.members {
        assert!(
            member.is_running(),
            "{} has stopped\n{}",
            member.name,
            member.log_tail()
        );
        assert!(!member.log().contains("panicked"), "{}", member.log_tail());
    }
}

/// Catches panics in the `raft` crate, which trusts its messages. Any client of the peer port could otherwise stop the
/// cluster.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_peer_messages_do_no_harm() {
    let mut cluster = Cluster::start(3).await;
    let ids = ids(&cluster).await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.expect("a status").raft_term();
    cluster
        .client()
        .await
        .put("before", "1", None)
        .await
        .expect("a put");
    let port = cluster.members[leader].peer_port;
    let (to, from) = (ids.members[leader], ids.members[(leader + 1) % 3]);
    let message =
        |kind: u64, term: u64| [number(1, kind), number(2, to), number(3, from), number(4, term)].concat();
    let batch = |message: &[u8]| [field(1, message), checksum(2, &[message])].concat();

    // Wrong cluster, wrong target, sent by the target itself, or unknown sender.
    for (place, ids) in [
        [ids.cluster ^ 1, from, to],
        [ids.cluster, from, from],
        [ids.cluster, to, to],
        [0, 0, 0],
    ]
    .into_iter()
    .enumerate()
    {
        let heartbeat = batch(&message(8, term + 10));
        let wire = call(port, RAFT, ids, &heartbeat).await;
        let refused = wire
            .wait(TIMEOUT, |wire| wire.responses() > 0 || wire.resets() > 0)
            .await;
        assert!(refused, "call {place} was not rejected");
        let wire = call(port, SNAPSHOT, ids, &heartbeat).await;
        assert!(
            wire.wait(TIMEOUT, |wire| wire.responses() > 0 || wire.resets() > 0)
                .await
        );
    }
    let now = cluster.status(leader).await.expect("a status").raft_term();
    assert_eq!(now, term, "rejected messages have forced an election");

    // Valid sender, every message type, and numbers of all sizes.
    let sizes = [
        0,
        1,
        term,
        term + 1,
        1 << 31,
        1 << 61,
        (1 << 62) - 1,
        1 << 62,
        u64::MAX,
    ];
    let entry = [number(2, term), number(3, u64::MAX), field(4, b"entry")].concat();
    let snapshot = field(2, &[number(2, 1 << 61), number(3, 1)].concat());
    let mut sent = 0;
    for kind in 0..20 {
        for size in sizes {
            let shapes = [
                vec![number(6, size), number(8, size)],
                vec![number(5, size), number(6, size), field(7, &entry)],
                vec![number(8, size), field(9, &snapshot), field(12, &[0; 100])],
                vec![number(6, size), number(10, 1), number(11, size), number(13, size)],
            ];
            for shape in shapes {
                // Not with higher terms: those are valid, and would win elections.
                let message = [message(kind, term), shape.concat()].concat();
                drop(call(port, RAFT, [ids.cluster, from, to], &batch(&message)).await);
                sent += 1;
            }
        }
    }
    for bytes in [&[0xff; 64][..], &[0x0a, 0xff, 0xff, 0xff, 0x7f], &[0x0b; 100_000]] {
        drop(call(port, RAFT, [ids.cluster, from, to], bytes).await);
        drop(call(port, RAFT, [ids.cluster, from, to], &batch(bytes)).await);
        drop(call(port, SNAPSHOT, [ids.cluster, from, to], bytes).await);
    }
    // Files outside the directory, and files larger than the disk.
    for (name, bytes) in [
        ("../../escape", 1),
        ("/escape", 1),
        ("huge", u64::MAX),
        ("large", 1 << 60),
    ] {
        let announced = message(7, term);
        let file = [field(1, name.as_bytes()), number(2, bytes)].concat();
        let id = 7u64.to_le_bytes();
        let parts = [&id[..], &announced, name.as_bytes(), &u64::to_le_bytes(bytes)];
        let begin = [
            number(1, 7),
            field(2, &announced),
            field(3, &file),
            checksum(4, &parts),
        ]
        .concat();
        drop(call(port, SNAPSHOT, [ids.cluster, from, to], &field(1, &begin)).await);
    }
    // Very high terms may force elections, but nothing else.
    for high in [term + 100, 1 << 40, (1 << 62) - 1] {
        for kind in [4, 6, 8, 9, 18] {
            drop(call(port, RAFT, [ids.cluster, from, to], &batch(&message(kind, high))).await);
        }
    }
    println!("{sent} messages sent");
    assert_sound(&mut cluster);
    eventually(TIMEOUT, async || {
        let mut client = cluster.client().await;
        client.put("after", "1", None).await?;
        anyhow::ensure!(
            !client.get("before", None).await?.kvs().is_empty(),
            "a write is lost"
        );
        Ok(())
    })
    .await;
    cluster.assert_same_hash().await;
    assert_sound(&mut cluster);
}

/// Catches idle or unauthenticated connections that keep members from connecting.
#[tokio::test(flavor = "multi_thread")]
async fn unauthenticated_connections_do_not_block_members() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let healthy_client = HealthyClient::start(cluster.members[leader].endpoint()).await;
    let (one, two) = ((leader + 1) % 3, (leader + 2) % 3);
    let [before, _] = cluster.members[leader].memory();
    let mut silent = Vec::new();
    let mut polite = Vec::new();
    for member in &cluster.members {
        let port = member.peer_port;
        for n in 0..400 {
            match n % 2 {
                0 => {
                    if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)).await {
                        let word: &[u8] =
                            [b"".as_slice(), b"GET /ver", &[0x16, 3, 1, 2, 0], b"PRI * HT"][n / 2 % 4];
                        let _ = stream.write_all(word).await;
                        silent.push(stream);
                    }
                }
                // Completes the HTTP/2 handshake and sends nothing more.
                _ => polite.extend(RawHttp2Client::open(port, WINDOW).await),
            }
        }
    }
    // All connections of this member are new.
    cluster.members[one].kill();
    cluster.members[one].start();
    cluster.wait_serving(one).await;
    cluster.members[two].kill();
    let mut client = cluster.client_of(one).await;
    eventually(TIMEOUT, async || {
        client.clone().put("with", "two of three", None).await?;
        Ok(())
    })
    .await;
    cluster.members[two].start();
    cluster.wait_serving(two).await;
    client.put("with", "three of three", None).await.expect("a put");
    let [_, most] = cluster.members[leader].memory();
    assert!(most < before + 100, "{most} MiB, {before} before");
    println!(
        "{} idle and {} unauthenticated HTTP/2 connections",
        silent.len(),
        polite.len()
    );
    let report = healthy_client.finish().await;
    assert!(report.served > 10, "{report:?}");
    assert_sound(&mut cluster);
    cluster.assert_same_hash().await;
}
