//! Missing and corrupt files. After a restart, the member must serve all data, or refuse to and log what to do.
//!
//! Corrupt logs are tested in crates/wal, corrupt files of the storage engines in crates/storage.

use e2e::{Cluster, Setup, connect, eventually};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);

type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

async fn keys(endpoint: &str) -> anyhow::Result<Keys> {
    let mut client = connect(&[endpoint.to_owned()]).await;
    let options = etcd_client::GetOptions::new().with_all_keys().with_serializable();
    let response = client.get("", Some(options)).await?;
    Ok(response
        .kvs()
        .iter()
        .map(|kv| (kv.key().to_vec(), kv.value().to_vec()))
        .collect())
}

/// Returns a stopped cluster whose stores are on disk, and whose logs do not begin with the first entry.
async fn written(mut cluster: Cluster) -> (Cluster, Keys) {
    let mut client = cluster.client().await;
    for round in 0..4 {
        for n in 0..60 {
            let value = format!("{round}/{n}/").repeat(20);
            client
                .put(format!("key/{n:03}"), value, None)
                .await
                .expect("a put");
        }
    }
    client.delete("key/007", None).await.expect("a deletion");
    for member in &mut cluster.members {
        // A graceful stop flushes the store.
        member.stop().await;
    }
    let data = cluster.members[0].data_dir();
    assert!(data.join("member/store/CURRENT").exists());
    cluster.start_all();
    cluster.wait_ready().await;
    let keys = keys(&cluster.members[0].endpoint()).await.expect("all keys");
    assert_eq!(keys.len(), 59);
    for member in &mut cluster.members {
        member.stop().await;
    }
    (cluster, keys)
}

fn copy(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([from, to])
        .status();
    assert!(
        copied.is_ok_and(|status| status.success()),
        "cp -a {}",
        from.display()
    );
}

fn flip(path: &Path, at: usize) {
    let mut bytes = std::fs::read(path).expect("a file");
    let at = at % bytes.len();
    bytes[at] ^= 4;
    std::fs::write(path, bytes).expect("a write");
}

fn tables(store: &Path) -> Vec<PathBuf> {
    let mut tables: Vec<_> = std::fs::read_dir(store)
        .expect("a store")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .collect();
    tables.sort();
    tables
}

/// Catches a member that creates a new store or log in place of a missing one, and serves less than it has
/// acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn missing_files_are_not_replaced_by_empty_ones() {
    let setup = Setup::default()
        .flag("--snapshot-count=20")
        .flag("--snapshot-catchup-entries=5");
    let (mut cluster, expected) = written(setup.start(1).await).await;
    let data = cluster.members[0].data_dir();
    let intact = cluster.dir().join("intact");
    copy(&data, &intact);
    let member = |path: &str| data.join("member").join(path);
    type Damage<'a> = Box<dyn Fn() + 'a>;
    let relink = |target: &'static str| -> Damage<'_> {
        Box::new(move || {
            std::fs::remove_file(member("store")).expect("a link");
            std::os::unix::fs::symlink(target, member("store")).expect("a link");
        })
    };
    let removed = |file: &'static str| -> Damage<'_> {
        Box::new(move || std::fs::remove_file(member("store").join(file)).expect("a file"))
    };
    let damages: Vec<(&str, Damage<'_>)> = vec![
        ("dangling link", relink("store.9")),
        ("link with a wrong name", relink("stose.1")),
        ("link of another member", relink("/somewhere/store.1")),
        (
            "no link",
            Box::new(|| std::fs::remove_file(member("store")).expect("a link")),
        ),
        (
            "no store",
            Box::new(|| {
                std::fs::remove_dir_all(std::fs::canonicalize(member("store")).expect("a store"))
                    .expect("a store")
            }),
        ),
        (
            "neither store nor link",
            Box::new(|| {
                std::fs::remove_dir_all(std::fs::canonicalize(member("store")).expect("a store"))
                    .expect("a store");
                std::fs::remove_file(member("store")).expect("a link");
            }),
        ),
        (
            "empty store",
            Box::new(|| {
                let store = std::fs::canonicalize(member("store")).expect("a store");
                std::fs::remove_dir_all(&store).expect("a store");
                std::fs::create_dir(&store).expect("a directory");
            }),
        ),
        ("no CURRENT", removed("CURRENT")),
        (
            "bit flip in CURRENT",
            Box::new(|| flip(&member("store/CURRENT"), 3)),
        ),
        (
            "no tables",
            Box::new(|| {
                tables(&member("store"))
                    .iter()
                    .for_each(|table| std::fs::remove_file(table).expect("a table"))
            }),
        ),
        (
            "one table missing",
            Box::new(|| std::fs::remove_file(&tables(&member("store"))[0]).expect("a table")),
        ),
        (
            "bit flip in every table",
            Box::new(|| tables(&member("store")).iter().for_each(|table| flip(table, 20))),
        ),
        (
            "no log",
            Box::new(|| std::fs::remove_dir_all(member("wal")).expect("a log")),
        ),
        (
            "empty log",
            Box::new(|| {
                std::fs::remove_dir_all(member("wal")).expect("a log");
                std::fs::create_dir(member("wal")).expect("a directory");
            }),
        ),
    ];
    for (description, damage) in damages {
        std::fs::remove_dir_all(&data).expect("the data");
        copy(&intact, &data);
        damage();
        cluster.members[0].start();
        let endpoint = cluster.members[0].endpoint();
        let mut served = None;
        for _ in 0..200 {
            if cluster.members[0].ended().is_some() {
                break;
            }
            if let Ok(Ok(found)) = tokio::time::timeout(Duration::from_secs(1), keys(&endpoint)).await {
                served = Some(found);
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let log = cluster.members[0].log();
        assert!(
            !log.contains("panicked"),
            "{description}: {}",
            cluster.members[0].log_tail()
        );
        match served {
            Some(found) => {
                assert!(
                    found == expected,
                    "{description}: serves {} of {} keys",
                    found.len(),
                    expected.len()
                );
                println!("{description}: serves all data");
            }
            None => {
                let last = cluster.members[0].log_tail();
                let last = last.lines().last().unwrap_or_default().to_owned();
                println!("{description}: {last}");
                let helps = ["from a backup", "rebuild this member", "make it a symbolic link"];
                assert!(
                    helps.iter().any(|word| log.contains(word)),
                    "{description}: the log does not tell what to do: {last}"
                );
            }
        }
        cluster.members[0].kill();
    }
}

/// Catches wrong data from one corrupt member of three that does not repair itself. The others must continue, and the
/// member must be rebuilt from them.
#[tokio::test(flavor = "multi_thread")]
async fn corrupt_member_serves_no_wrong_data_and_is_rebuilt() {
    let setup = Setup::default()
        .flag("--snapshot-count=20")
        .flag("--snapshot-catchup-entries=5")
        .flag("--auto-repair=false");
    let (mut cluster, expected) = written(setup.start(3).await).await;
    let intact = cluster.dir().join("intact");
    let data = cluster.members[2].data_dir();
    copy(&data, &intact);
    (0..2).for_each(|member| cluster.members[member].start());
    cluster.wait_serving(0).await;
    let (mut refused, mut right) = (0, 0);
    for trial in 0..24usize {
        std::fs::remove_dir_all(&data).expect("the data");
        copy(&intact, &data);
        for (n, table) in tables(&data.join("member/store")).iter().enumerate() {
            let length = std::fs::metadata(table).expect("a table").len() as usize;
            flip(table, (trial * 997 + n * 61) % length);
        }
        cluster.members[2].start();
        let endpoint = cluster.members[2].endpoint();
        let mut outcome = None;
        for _ in 0..100 {
            if cluster.members[2].ended().is_some() {
                outcome = Some(false);
                break;
            }
            match tokio::time::timeout(Duration::from_secs(1), keys(&endpoint)).await {
                Ok(Ok(found)) => {
                    assert!(found == expected, "trial {trial}: serves wrong data");
                    outcome = Some(true);
                    break;
                }
                Ok(Err(error)) if error.to_string().contains("corrupt") => {
                    outcome = Some(false);
                    break;
                }
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
        assert!(
            !cluster.members[2].log().contains("panicked"),
            "{}",
            cluster.members[2].log_tail()
        );
        match outcome {
            Some(true) => right += 1,
            Some(false) => refused += 1,
            None => panic!(
                "trial {trial}: the member neither responds nor stops\n{}",
                cluster.members[2].log_tail()
            ),
        }
        cluster.members[2].kill();
    }
    println!("{refused} starts or reads failed, {right} served all data");
    assert!(refused > 0);

    // The manual way: remove the member, delete its data, add it again.
    let mut client = cluster.client_of(0).await;
    let list = client.member_list().await.expect("members").members().to_vec();
    let id = list
        .iter()
        .find(|member| member.name() == "m2")
        .expect("it is known")
        .id();
    eventually(TIMEOUT, async || Ok(client.clone().member_remove(id).await?)).await;
    let mut removed = cluster.members.remove(2);
    removed.kill();
    std::fs::remove_dir_all(&data).expect("the data");
    let added = cluster.add_member(false).await;
    cluster.members[added].start();
    cluster.wait_serving(added).await;
    assert_eq!(
        keys(&cluster.members[added].endpoint()).await.expect("all keys"),
        expected
    );
    cluster.assert_same_hash().await;
}
