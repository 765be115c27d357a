//! Bits flip in the files of running and stopped members, which repair themselves.

use e2e::{Cluster, HealthyClient, Member, Setup, connect, eventually};
use etcd_client::GetOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const KEYS: u64 = 40;
const REPAIRED: &str = "repaired this member";

/// Returns incompressible data, large enough to be stored once and to stay out of the row cache.
fn value(number: u64) -> Vec<u8> {
    let mut state = number;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 40) as u8
    };
    (0..8 << 10).map(|_| next()).collect()
}

/// Returns a stopped cluster whose keys are in table files, and whose logs do not begin with the first entry.
async fn written(setup: Setup, size: usize) -> Cluster {
    let setup = setup
        .flag("--snapshot-count=10")
        .flag("--snapshot-catchup-entries=5");
    let mut cluster = setup.start(size).await;
    for number in 0..KEYS {
        let put = async || {
            Ok(cluster
                .client()
                .await
                .put(format!("key/{number:02}"), value(number), None)
                .await?)
        };
        eventually(TIMEOUT, put).await;
    }
    cluster.assert_same_hash().await;
    for member in &mut cluster.members {
        member.stop().await;
    }
    cluster
}

fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path());
    files
        .filter(|file| file.extension().is_some_and(|found| found == extension))
        .collect()
}

fn flip(file: &Path, at: u64) {
    let file = std::fs::File::options()
        .read(true)
        .write(true)
        .open(file)
        .expect("a file");
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).expect("a read");
    file.write_all_at(&[byte[0] ^ 1], at).expect("a write");
}

/// Flips a bit in a value.
fn damage_store(member: &Member) {
    let size = |file: &PathBuf| file.metadata().map_or(0, |file| file.len());
    let table = files(&member.data_dir().join("member/store"), "sst")
        .into_iter()
        .max_by_key(size)
        .expect("a table");
    flip(&table, size(&table) / 2);
}

pub(crate) fn damage_log(member: &Member) {
    flip(
        &files(&member.data_dir().join("member/wal"), "wal")
            .into_iter()
            .max()
            .expect("a segment"),
        30,
    );
}

/// Returns the names of the stores that are set aside.
fn set_aside(member: &Member) -> Vec<String> {
    let names = std::fs::read_dir(member.data_dir().join("member")).expect("a directory");
    let names = names.map(|entry| {
        entry
            .expect("an entry")
            .file_name()
            .to_string_lossy()
            .into_owned()
    });
    names.filter(|name| name.starts_with("damaged.")).collect()
}

async fn read_all(member: &Member) -> anyhow::Result<()> {
    let options = GetOptions::new().with_prefix().with_serializable();
    let found = connect(&[member.endpoint()])
        .await
        .get("key/", Some(options))
        .await?;
    assert!(
        found
            .kvs()
            .iter()
            .map(|kv| kv.value().to_vec())
            .eq((0..KEYS).map(value))
    );
    Ok(())
}

pub(crate) async fn wait_for_metric(member: &Member, line: &str) {
    eventually(TIMEOUT, async || {
        let (_, metrics) = e2e::get(member.client_port, "/metrics").await?;
        anyhow::ensure!(
            metrics.lines().any(|found| found == line),
            "no {line}: {}",
            member.log_tail()
        );
        Ok(())
    })
    .await;
}

/// Catches damage that stays or spreads, requests that fail at the others, and copies that fill the disk.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_member_repairs_its_store_and_its_log() {
    let mut cluster = written(Setup::default().own_flag(0, "--verify-files-interval=1s"), 3).await;
    cluster.start_all();
    cluster.wait_ready().await;
    let id = cluster.member_id(0).await;
    eventually(TIMEOUT, async || {
        for member in 0..3 {
            // Only the leader accepts it.
            let _ = cluster.client_of(member).await.move_leader(id).await;
        }
        anyhow::ensure!(cluster.status(0).await?.leader() == id);
        Ok(())
    })
    .await;
    let client = HealthyClient::start(cluster.members[1].endpoint()).await;
    let member = &cluster.members[0];
    member.wait_for_log("verified files").await;
    for (count, damage) in (1..).zip([damage_store, damage_log]) {
        damage(member);
        wait_for_metric(member, &format!("quorate_repairs_total {count}")).await;
        read_all(member).await.expect("all keys");
        assert_eq!(set_aside(member).len(), 1);
    }
    assert_eq!(client.finish().await.failures, [""; 0]);
    assert_eq!(cluster.member_id(0).await, id);
    cluster.assert_same_hash().await;
    // The process still reacts to signals.
    cluster.members[0].stop().await;
    assert!(cluster.members[0].log().contains("received signal"));
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_that_a_start_or_a_read_meets_is_repaired() {
    let mut cluster = written(Setup::default(), 3).await;
    // Without a quorum, the only intact member supplies both others.
    for member in &cluster.members[1..] {
        flip(&member.data_dir().join("member/store/CURRENT"), 3);
    }
    cluster.members[1].start();
    cluster.members[1]
        .wait_for_log("no member has supplied a store")
        .await;
    assert_eq!(set_aside(&cluster.members[1]), [""; 0]);
    cluster.members[1].kill();
    cluster.start_all();
    cluster.wait_ready().await;
    for member in &cluster.members[1..] {
        assert!(member.log().contains(REPAIRED));
        read_all(member).await.expect("all keys");
    }

    cluster.members[0].stop().await;
    damage_store(&cluster.members[0]);
    cluster.members[0].start();
    eventually(TIMEOUT, async || read_all(&cluster.members[0]).await).await;
    assert!(cluster.members[0].log().contains(REPAIRED));

    cluster.members[2].kill();
    damage_log(&cluster.members[2]);
    cluster.members[2].start();
    cluster.members[2].wait_for_log(REPAIRED).await;
    cluster.wait_ready().await;
    cluster.assert_same_hash().await;
}

/// Catches damage that reaches a new member or a backup, and the loss of the only copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_keeps_its_files_and_copies_no_damage() {
    let mut cluster = written(Setup::default(), 1).await;
    damage_store(&cluster.members[0]);
    cluster.start_all();
    cluster.wait_ready().await;
    let learner = cluster.add_member(true).await;
    cluster.members[learner].start();
    let member = &cluster.members[0];
    member.wait_for_log("no other member can repair this one").await;
    wait_for_metric(member, "quorate_corruption_found{part=\"store\"} 1").await;
    wait_for_metric(
        member,
        "quorate_verification_last_success_timestamp_seconds{part=\"store\"} 0",
    )
    .await;
    assert!(!cluster.members[learner].log().contains("applied snapshot"));

    let mut client = cluster.client_of(0).await;
    client.put("still", "serving", None).await.expect("a put");
    assert!(client.status().await.expect("a status").errors()[0].contains("corrupt"));
    let saved = async {
        let mut stream = client.snapshot().await?;
        while stream.message().await?.is_some() {}
        Ok::<_, etcd_client::Error>(())
    };
    assert!(
        saved
            .await
            .expect_err("a snapshot with damage")
            .to_string()
            .contains("corrupt")
    );
    assert!(client.defragment().await.is_err());
    assert_eq!(set_aside(member), [""; 0]);
}

/// Catches copies that wait for each other's repair, because each log was read before its store.
#[tokio::test(flavor = "multi_thread")]
async fn copies_with_older_logs_continue_from_their_stores() {
    for (size, returning) in [(1, 1), (3, 3), (3, 2)] {
        let mut cluster = Cluster::start(size).await;
        let mut logs = Vec::new();
        for member in &cluster.members {
            let dir = member.data_dir().join("member/wal");
            for file in [dir.join("synced.tmp")].into_iter().chain(files(&dir, "wal")) {
                logs.push((std::fs::read(&file).expect("a read"), file));
            }
        }
        eventually(TIMEOUT, async || {
            Ok(cluster.client().await.put("late", "", None).await?)
        })
        .await;
        let revision = cluster.assert_same_hash().await;
        for member in &mut cluster.members {
            member.stop().await;
        }
        for (bytes, file) in logs {
            std::fs::write(file, bytes).expect("a write");
        }
        cluster.members.truncate(returning);
        for member in &mut cluster.members {
            member.replace_flag(
                "unsafe-accept-log-loss",
                &["--unsafe-accept-log-loss=1000".to_owned()],
            );
        }
        cluster.start_all();
        cluster.wait_ready().await;
        assert!(cluster.assert_same_hash().await > revision);
        assert_eq!(cluster.client().await.get("late", None).await.unwrap().count(), 1);
        assert!(
            cluster
                .members
                .iter()
                .any(|member| member.log().contains("continuing from the store"))
        );
    }
}
