//! Members with different storage engines, and the conversion of a member.

use crate::restore::ok;
use e2e::{Cluster, Member, Setup, Writer, binary, eventually};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const EXPORTED: &str = "exporting a snapshot for a member with another storage engine";

fn setup() -> Setup {
    Setup::default()
        .flag("--snapshot-count=10")
        .flag("--snapshot-catchup-entries=5")
}

fn set_engine(member: &mut Member, engine: &str) {
    member.replace_flag("storage-backend", &[format!("--storage-backend={engine}")]);
}

/// Runs `quorateutl convert`, and returns whether it has succeeded and what it has printed.
fn convert(dir: &Path, engine: &str) -> (bool, String) {
    let output = Command::new(binary("QUORATEUTL_BIN", "quorateutl"))
        .args([
            "convert",
            "--timeout=100ms",
            "--storage-backend",
            engine,
            "--data-dir",
        ])
        .arg(dir)
        .output()
        .expect("quorateutl runs");
    (
        output.status.success(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

async fn put(cluster: &Cluster, member: usize, times: usize) {
    let client = cluster.client_of(member).await;
    for number in 0..times {
        eventually(TIMEOUT, async || {
            Ok(client.clone().put("key", number.to_string(), None).await?)
        })
        .await;
    }
}

/// Catches a conversion or a snapshot between engines that loses or changes anything.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_changes_its_engine_and_goes_back_under_load() {
    let mut cluster = setup().start(3).await;
    let writer = Writer::start(&cluster.endpoints(), "swap", 3);
    writer.set_pause(Duration::from_millis(5));
    for engine in ["fjall", "rocksdb"] {
        for number in 0..3 {
            let id = cluster.member_id(number).await;
            cluster.members[number].stop().await;
            let (is_converted, said) = convert(&cluster.members[number].data_dir(), engine);
            assert!(is_converted && said.contains("converted the store"), "{said}");
            writer.progress(40).await;
            set_engine(&mut cluster.members[number], engine);
            cluster.members[number].start();
            cluster.wait_serving(number).await;
            assert_eq!(cluster.member_id(number).await, id);
            let revision = cluster.assert_same_hash().await;
            // Leaves obsolete records in RocksDB, which the next conversion must tell from the others.
            put(&cluster, number, 5).await;
            cluster
                .client_of(number)
                .await
                .compact(revision, None)
                .await
                .unwrap();
        }
    }
    writer.finish_and_check(&cluster.endpoints(), "swap").await;
    cluster.assert_same_hash().await;
}

/// Catches a member that cannot use the snapshots of another engine, when it joins or repairs itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_and_repairs_itself_from_another_engine() {
    let run = async |first: &str, second: &str| {
        let mut cluster = setup().flag(&format!("--storage-backend={first}")).start(1).await;
        put(&cluster, 0, 50).await;
        let new = cluster.add_member(true).await;
        set_engine(&mut cluster.members[new], second);
        cluster.members[new].start();
        cluster.promote(new).await;
        cluster.assert_same_hash().await;
        assert_eq!(cluster.members[0].log().contains(EXPORTED), first != second);

        cluster.members[new].stop().await;
        let store = cluster.members[new].data_dir().join("member/store");
        let file = if second == "fjall" {
            "keyspaces/1/current"
        } else {
            "CURRENT"
        };
        std::fs::remove_file(store.join(file)).unwrap();
        cluster.members[new].start();
        cluster.members[new].wait_for_log("repaired this member").await;
        put(&cluster, new, 1).await;
        cluster.assert_same_hash().await;
    };
    tokio::join!(
        run("rocksdb", "fjall"),
        run("fjall", "rocksdb"),
        run("fjall", "fjall")
    );
}

/// Catches a member that accepts a key which stops the members with another engine.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_another_member_cannot_store_is_rejected() {
    let mut cluster = Setup::default()
        .own_flag(1, "--storage-backend=fjall")
        .start(2)
        .await;
    let client = cluster.client_of(0).await;
    // The comparison fails, so an attempt before the member knows the limit writes nothing.
    let never = etcd_client::Compare::version("key", etcd_client::CompareOp::Equal, 7);
    let long = etcd_client::TxnOp::put(vec![b'k'; 70_000], "", None);
    let txn = etcd_client::Txn::new().when([never]).and_then([long]);
    let error = eventually(TIMEOUT, async || {
        let result = client.clone().txn(txn.clone()).await;
        result.err().ok_or_else(|| anyhow::anyhow!("accepted"))
    })
    .await;
    assert!(error.to_string().contains("request is too large"), "{error}");

    cluster.members[1].stop().await;
    assert!(convert(&cluster.members[1].data_dir(), "rocksdb").0);
    set_engine(&mut cluster.members[1], "rocksdb");
    cluster.members[1].start();
    eventually(TIMEOUT, async || {
        Ok(client.clone().put(vec![b'k'; 70_000], "", None).await?)
    })
    .await;
    cluster.assert_same_hash().await;
    cluster.members[1].stop().await;
    let (is_converted, said) = convert(&cluster.members[1].data_dir(), "fjall");
    // A key that has passed must not stop a member with fjall.
    assert!(is_converted, "{said}");
    set_engine(&mut cluster.members[1], "fjall");
    cluster.members[1].start();
    cluster.assert_same_hash().await;
}

/// Catches unclear errors, and a restored directory that cannot be converted before its first start.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_engine_names_the_conversion() {
    let mut cluster = setup().flag("--storage-backend=fjall").start(1).await;
    put(&cluster, 0, 3).await;
    let (snapshot, initial) = (cluster.dir().join("snapshot.db"), cluster.initial_cluster());
    let member = &mut cluster.members[0];
    let dir = member.data_dir();
    let (is_converted, said) = convert(&dir, "rocksdb");
    assert!(!is_converted && said.contains("is in use"), "{said}");
    member.save_snapshot(&snapshot);
    member.stop().await;
    std::fs::remove_dir_all(&dir).unwrap();
    ok(&[
        "snapshot",
        "restore",
        &snapshot.display().to_string(),
        &format!("--data-dir={}", dir.display()),
        &format!("--name={}", member.name),
        &format!("--initial-cluster={initial}"),
        &format!("--initial-advertise-peer-urls={}", member.peer_url()),
    ]);

    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    let command = format!(
        "quorateutl convert --data-dir {} --storage-backend fjall",
        dir.display()
    );
    assert!(member.log().contains(&command), "{}", member.log_tail());
    assert!(convert(&dir, "fjall").0);
    let (is_converted, said) = convert(&dir, "fjall");
    assert!(
        is_converted && said.contains("already has this storage engine"),
        "{said}"
    );
    member.start();
    cluster.wait_serving(0).await;
    let found = cluster.client().await.get("key", None).await.unwrap();
    assert_eq!((found.kvs()[0].value(), found.kvs()[0].version()), (&b"2"[..], 3));
}
