//! Connections between members that flip bits undetected by TCP, as faulty network cards and routers do.

use e2e::{Cluster, RegisterWorkload, Setup, TcpProxy, Writer, connect};
use etcd_client::GetOptions;
use prerequisites::needs;

const FILLERS: u64 = 300;
const FILLER_BYTES: usize = 8 << 10;

/// Returns incompressible data.
fn filler(number: u64) -> Vec<u8> {
    let mut rng_state = number;
    let mut next = || {
        rng_state = rng_state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (rng_state >> 40) as u8
    };
    (0..FILLER_BYTES).map(|_| next()).collect()
}

/// Returns how often a member has logged corrupt raft messages, and corrupt snapshot chunks.
fn corruption_reports(cluster: &Cluster, member: usize) -> [usize; 2] {
    let log = cluster.members[member].log();
    let messages = log.matches("checksum mismatch in raft messages").count();
    [messages, log.matches("checksum mismatch").count() - messages]
}

/// Catches corrupt entries or snapshots that are stored, and members that stop or never catch up because of a bad
/// connection.
#[needs(exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn flipped_bits_between_members_are_detected() {
    let mut cluster = Setup::default()
        .flag("--snapshot-count=50")
        .flag("--snapshot-catchup-entries=10")
        .prepare(3);
    let mut proxies = Vec::new();
    for member in &cluster.members {
        proxies.push(TcpProxy::start(member.peer_port).await);
    }
    let ports: Vec<u16> = proxies.iter().map(|proxy| proxy.port).collect();
    cluster.route_peers_through(&ports);
    cluster.start_all();
    cluster.wait_ready().await;
    let mut client = cluster.client().await;
    for number in 0..FILLERS {
        let key = format!("filler/{number}");
        client.put(key, filler(number), None).await.expect("a put");
    }
    let registers = RegisterWorkload::start(&cluster.endpoints(), 5, 6);
    let writer = Writer::start(&cluster.endpoints(), "lines", 4);
    let (mut messages, mut snapshots) = (0, 0);
    for round in 0..4 {
        // One member needs a snapshot of some megabytes, and receives it over a bad connection.
        let lagging = round % 3;
        let [more_messages, more_snapshots] = corruption_reports(&cluster, lagging);
        (messages, snapshots) = (messages + more_messages, snapshots + more_snapshots);
        cluster.members[lagging].kill();
        writer.progress(100).await;
        proxies[lagging].corrupt(1_500_000);
        cluster.members[lagging].start();
        cluster.wait_serving(lagging).await;
        // All connections are bad.
        let rejected = || -> usize { (0..3).map(|member| corruption_reports(&cluster, member)[0]).sum() };
        let before = rejected();
        proxies.iter().for_each(|proxy| proxy.corrupt(50_000));
        registers.progress(100).await;
        // Which bytes are hit is random, and many belong to snapshots or to the framing.
        for _ in 0..50 {
            writer.progress(200).await;
            if rejected() >= before + 3 {
                break;
            }
        }
        proxies.iter().for_each(|proxy| proxy.corrupt(0));
        cluster.wait_ready().await;
    }
    for member in 0..3 {
        let [more_messages, more_snapshots] = corruption_reports(&cluster, member);
        (messages, snapshots) = (messages + more_messages, snapshots + more_snapshots);
        assert!(
            cluster.members[member].is_running(),
            "{}",
            cluster.members[member].log_tail()
        );
    }
    let operations = registers.finish_and_check().await;
    writer.finish_and_check(&cluster.endpoints(), "lines").await;
    cluster.assert_same_hash().await;
    for endpoint in cluster.endpoints() {
        let options = GetOptions::new().with_prefix().with_serializable();
        let found = connect(&[endpoint]).await.get("filler/", Some(options)).await;
        let found = found.expect("a read");
        assert_eq!(found.count() as u64, FILLERS);
        for kv in found.kvs() {
            let number = kv.key_str().expect("a text").trim_start_matches("filler/");
            assert!(
                kv.value() == filler(number.parse().expect("a number")),
                "value of filler/{number} is corrupt"
            );
        }
    }
    let damaged: u64 = proxies.iter().map(TcpProxy::corrupted_bits).sum();
    println!(
        "{damaged} bits changed, {messages} message batches and {snapshots} snapshot chunks rejected, \
         {operations} operations are linearizable"
    );
    assert!(messages > 10 && snapshots > 0, "the corruption was not detected");
}
