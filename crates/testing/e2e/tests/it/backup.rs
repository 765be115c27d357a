//! Continuous backup to a directory, and restores after all members were lost.

use crate::restore::{ok, refused};
use anyhow::{Context, ensure};
use e2e::{Cluster, Setup, binary, eventually, get};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn setup(destination: &Path) -> Setup {
    Setup::default()
        .flag(&format!("--backup-destination={}", destination.display()))
        .flag("--backup-interval=200ms")
}

/// Writes a key. Returns its revision.
async fn put(cluster: &Cluster, key: &str, value: &str) -> i64 {
    let put = cluster.client().await.put(key, value, None).await.unwrap();
    put.header().unwrap().revision()
}

/// Waits until the destination has everything up to this revision.
pub(crate) async fn wait_uploaded(destination: &Path, revision: i64) {
    eventually(TIMEOUT, async || {
        let listed = ok(&["backup", "list", "--from", text(destination), "-w", "json"]);
        let expected = format!("\"lastRevision\":{revision},");
        ensure!(
            listed.contains(&expected),
            "revision {revision} is not in {listed}"
        );
        Ok(())
    })
    .await;
}

fn list(destination: &Path) -> Vec<serde_json::Value> {
    serde_json::from_str(&ok(&[
        "backup",
        "list",
        "--from",
        text(destination),
        "-w",
        "json",
    ]))
    .unwrap()
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary paths are UTF-8")
}

fn now() -> String {
    let output = Command::new("date")
        .args(["-u", "+%Y-%m-%dT%H:%M:%S.%NZ"])
        .output();
    String::from_utf8(output.expect("date runs").stdout)
        .unwrap()
        .trim()
        .to_owned()
}

/// Returns all files in the folders of this name.
fn objects(destination: &Path, folder: &str) -> Vec<PathBuf> {
    let timelines = std::fs::read_dir(destination).unwrap();
    let folders = timelines.map(|timeline| timeline.unwrap().path().join(folder));
    let files = folders
        .filter_map(|folder| std::fs::read_dir(folder).ok())
        .flatten();
    files.map(|file| file.unwrap().path()).collect()
}

/// Fault: acknowledged writes are missing after all machines were lost, or a restore ends at the wrong point.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_cluster_is_restored_to_any_point() {
    let destination = TempDir::new().unwrap();
    let mut old = setup(destination.path()).start(3).await;
    for i in 0..50 {
        put(&old, &format!("key{}", i % 20), &i.to_string()).await;
    }
    let lease = old.client().await.lease_grant(3600, None).await.unwrap().id();
    let options = etcd_client::PutOptions::new().with_lease(lease);
    old.client()
        .await
        .put("leased", "x", Some(options))
        .await
        .unwrap();
    old.client().await.compact(30, None).await.unwrap();
    let before = put(&old, "account", "100").await;
    wait_uploaded(destination.path(), before).await;
    let time = now();
    let mistake = put(&old, "account", "0").await;
    // A hash has no read barrier, and this member may be behind the one that has responded.
    old.client_of(0).await.get("account", None).await.unwrap();
    let hash_before = old.client_of(0).await.hash_kv(before).await.unwrap().hash();
    let hash = old.client_of(0).await.hash_kv(mistake).await.unwrap().hash();
    wait_uploaded(destination.path(), mistake).await;
    old.members.iter_mut().for_each(|member| member.kill());

    let files = TempDir::new().unwrap();
    for (target, value, expected) in [
        ("--latest", "", format!("{hash}, {mistake}, 30\n")),
        ("--to-time", &time[..], format!("{hash_before}, {before}, 30\n")),
        (
            "--to-revision",
            &before.to_string(),
            format!("{hash_before}, {before}, 30\n"),
        ),
    ] {
        let file = files.path().join(target);
        let mut args = vec![
            "restore",
            "--from",
            text(destination.path()),
            "--output",
            text(&file),
            target,
        ];
        args.extend(Some(value).filter(|value| !value.is_empty()));
        ok(&args);
        assert_eq!(ok(&["hashkv", text(&file)]), expected, "{target}");
        ok(&["snapshot", "status", text(&file)]);
    }

    // Three new members, on empty disks.
    let mut new = setup(destination.path()).prepare(3);
    let initial = new.initial_cluster();
    for member in &new.members {
        let (dir, url) = (member.data_dir(), member.peer_url());
        ok(&[
            "restore",
            "--from",
            text(destination.path()),
            "--to-time",
            &time,
            "--data-dir",
            text(&dir),
            "--name",
            &member.name,
            "--initial-cluster",
            &initial,
            "--initial-cluster-token=test",
            "--initial-advertise-peer-urls",
            &url,
        ]);
    }
    new.start_all();
    new.wait_ready().await;
    let raised = new.assert_same_hash().await;
    assert!(raised > mistake, "{raised} has been used before");
    let kept = new.client_of(0).await.hash_kv(before).await.unwrap().hash();
    assert_eq!(kept, hash_before);
    let mut client = new.client().await;
    let account = client.get("account", None).await.unwrap();
    assert_eq!(account.kvs()[0].value_str().unwrap(), "100");
    assert_eq!(client.leases().await.unwrap().leases()[0].id(), lease);
    // The restored cluster continues with a history of its own.
    let after = put(&new, "account", "200").await;
    assert_eq!(after, raised + 1);
    let timeline = eventually(TIMEOUT, async || {
        let rows = list(destination.path());
        let row = rows
            .last()
            .filter(|row| rows.len() > 1 && row["lastRevision"] == after);
        Ok(row.context("the new timeline is incomplete")?["timeline"]
            .to_string()
            .replace('"', ""))
    })
    .await;
    let file = files.path().join("again");
    let from = text(destination.path());
    ok(&[
        "restore",
        "--from",
        from,
        "--latest",
        "--output",
        text(&file),
        "--timeline",
        &timeline,
    ]);
    let expected = new.client_of(0).await.hash_kv(after).await.unwrap().hash();
    let found = ok(&["hashkv", text(&file)]);
    assert!(found.starts_with(&format!("{expected}, {after}, ")), "{found}");
}

/// Fault: without the key, a backup whose encryption was turned on later seems to have lost its end.
#[tokio::test(flavor = "multi_thread")]
async fn verify_asks_only_for_the_missing_key() {
    let (storage, secrets) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let key = secrets.path().join("key");
    std::fs::write(&key, "7f".repeat(32)).unwrap();
    let mut cluster = setup(storage.path()).start(1).await;
    wait_uploaded(storage.path(), put(&cluster, "key", "plain").await).await;
    cluster.members[0].stop().await;
    let flag = format!("--backup-encryption-key-file={}", key.display());
    cluster.members[0].replace_flag("backup-encryption-key-file", &[flag]);
    cluster.members[0].start();
    cluster.wait_ready().await;
    wait_uploaded(storage.path(), put(&cluster, "key", "secret").await).await;
    cluster.members[0].stop().await;

    let (_, output) = refused(&["backup", "verify", "--from", text(storage.path())]);
    assert!(
        output.contains("it is encrypted") && !output.contains("has a gap"),
        "{output}"
    );
}

/// Fault: a damaged backup is noticed only when it is needed.
#[tokio::test(flavor = "multi_thread")]
async fn verify_finds_damaged_objects() {
    let destination = TempDir::new().unwrap();
    let key = destination.path().join("key");
    std::fs::write(&key, "7f".repeat(32)).unwrap();
    let storage = destination.path().join("backup");
    std::fs::create_dir(&storage).unwrap();
    let mut cluster = setup(&storage)
        .flag("--backup-snapshot-interval=1s")
        .flag(&format!("--backup-encryption-key-file={}", key.display()))
        .start(1)
        .await;
    put(&cluster, "secret", "plaintext").await;
    // A second base snapshot, with the log between the two.
    eventually(TIMEOUT, async || {
        let revision = put(&cluster, "key", "value").await;
        wait_uploaded(&storage, revision).await;
        let snapshots = objects(&storage, "snapshot").len();
        ensure!(snapshots >= 2, "{snapshots} snapshots");
        Ok(())
    })
    .await;
    cluster.members[0].stop().await;

    let verify = [
        "backup",
        "verify",
        "--from",
        text(&storage),
        "--encryption-key-file",
        text(&key),
    ];
    assert!(ok(&verify).contains("The backup is valid up to"));
    let (_, output) = refused(&verify[..4]);
    let (_, message) = output.split_once("Error:").unwrap();
    assert_eq!(message.matches("it is encrypted").count(), 1, "{message}");
    assert!(!message.contains("damaged"), "{message}");
    let all = [objects(&storage, "snapshot"), objects(&storage, "log")].concat();
    for object in &all {
        let content = std::fs::read(object).unwrap();
        assert!(
            !content.windows(9).any(|window| window == b"plaintext"),
            "encrypted"
        );
    }
    for folder in ["snapshot", "log"] {
        let mut files = objects(&storage, folder);
        files.sort();
        let damaged = files.last().unwrap();
        let content = std::fs::read(damaged).unwrap();
        let mut flipped = content.clone();
        *flipped.last_mut().unwrap() ^= 1;
        std::fs::write(damaged, flipped).unwrap();
        let (code, message) = refused(&verify);
        let name = damaged.file_name().unwrap().to_str().unwrap();
        assert!(
            code == 1 && message.contains(name) && message.contains("checksum"),
            "{message}"
        );
        std::fs::write(damaged, content).unwrap();
    }
    ok(&verify);

    let prune = [&["backup", "prune", "--retention=0s"], &verify[2..]].concat();
    assert!(ok(&prune).contains("preview") && objects(&storage, "snapshot").len() >= 2);
    ok(&[&prune[..], &["--apply"]].concat());
    assert_eq!(objects(&storage, "snapshot").len(), 1);
    ok(&verify);
}

/// Fault: a member does not start or serve without its backup destination, or never uses it once it exists.
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_destination_does_not_affect_clients() {
    let root = TempDir::new().unwrap();
    let destination = root.path().join("not-mounted");
    let mut cluster = setup(&destination).start(1).await;
    let revision = put(&cluster, "key", "value").await;
    let port = cluster.members[0].client_port;
    eventually(TIMEOUT, async || {
        let (_, metrics) = get(port, "/metrics").await?;
        let failures = metrics
            .lines()
            .find(|line| line.starts_with("quorate_backup_failures_total"));
        ensure!(failures.is_some_and(|line| !line.ends_with(" 0")), "{failures:?}");
        Ok(())
    })
    .await;
    assert!(cluster.members[0].log().contains("mount its disk"));
    std::fs::create_dir(&destination).unwrap();
    wait_uploaded(&destination, revision).await;

    // After a restart, the same history continues without another base snapshot.
    cluster.members[0].stop().await;
    cluster.members[0].start();
    cluster.wait_ready().await;
    let revision = put(&cluster, "key", "value").await;
    wait_uploaded(&destination, revision).await;
    assert_eq!(objects(&destination, "snapshot").len(), 1);
}

/// Fault: a restore or a check succeeds although writes are missing, or a flag has no effect.
#[tokio::test(flavor = "multi_thread")]
async fn a_gap_fails_until_the_loss_is_accepted() {
    let (destination, files) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let mut cluster = setup(destination.path()).start(1).await;
    // A write in the millisecond of the first snapshot would belong to the state at its time.
    wait_uploaded(destination.path(), 1).await;
    let mut revisions = Vec::new();
    for _ in 0..3 {
        revisions.push(put(&cluster, "key", "value").await);
        wait_uploaded(destination.path(), revisions[revisions.len() - 1]).await;
    }
    cluster.members[0].kill();
    let (from, file) = (text(destination.path()), files.path().join("out.db"));
    let restore = ["restore", "--from", from, "--output", text(&file)];
    let restored_revision = |flags: &[&str]| {
        ok(&[&restore, flags].concat());
        let hash = ok(&["hashkv", text(&file)]);
        std::fs::remove_file(&file).unwrap();
        hash.split(", ").nth(1).unwrap().parse::<i64>().unwrap()
    };
    let row = list(destination.path()).remove(0);
    for (time, revision) in [("from", "firstRevision"), ("to", "lastRevision")] {
        assert!(
            row[revision] == restored_revision(&["--to-time", row[time].as_str().unwrap()]),
            "{row}"
        );
    }
    // The backup cannot show that no write followed its last one.
    let (_, message) = refused(&[&restore[..], &["--to-time=2999-01-01T00:00:00Z"]].concat());
    assert!(message.contains("ends before the requested state"), "{message}");
    for flag in [
        "--bump-revision=1",
        "--mark-compacted",
        "--name=a",
        "--data-dir=a",
    ] {
        let (_, message) = refused(&[&restore[..], &["--latest", flag]].concat());
        assert!(message.contains("has no effect with --output"), "{message}");
    }

    let mut segments = objects(destination.path(), "log");
    segments.sort();
    std::fs::remove_file(&segments[segments.len() - 2]).unwrap();
    let (code, message) = refused(&[&restore[..], &["--latest"]].concat());
    let named = format!("can be restored is revision {} ", revisions[0]);
    assert!(
        code == 1 && message.contains(&named) && message.contains("--accept-loss"),
        "{message}"
    );
    let (code, message) = refused(&[&restore[..], &["--latest", "--accept-loss"]].concat());
    assert!(code == 1 && message.contains("--restore-users"), "{message}");
    assert_eq!(
        restored_revision(&["--latest", "--accept-loss", "--restore-users"]),
        revisions[0]
    );
    for depth in ["--quick", "--quick=false"] {
        let (code, message) = refused(&["backup", "verify", "--from", from, depth]);
        assert!(code == 1 && message.contains("gap"), "{message}");
    }
}

/// Fault: the commands in the manual do not work.
#[tokio::test(flavor = "multi_thread")]
async fn the_commands_of_the_manual_work() {
    let (destination, work) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let cluster = setup(destination.path()).start(1).await;
    put(&cluster, "/app/deleted", "saved").await;
    let before = put(&cluster, "/app/changed", "saved").await;
    wait_uploaded(destination.path(), before).await;
    let time = now();
    let mut client = cluster.client().await;
    client.delete("/app/deleted", None).await.unwrap();
    wait_uploaded(destination.path(), put(&cluster, "/app/changed", "newer").await).await;

    let pages = [
        include_str!("../../../../../docs/operate/backup.md"),
        include_str!("../../../../../docs/recover/restore.md"),
        include_str!("../../../../../docs/apps/undo.md"),
        include_str!("../../../../../docs/recover/rare.md"),
    ];
    let page = pages.concat().replace("\\\n", "");
    // `quorateutl member` needs the machines of a cluster, which `manual.rs` has.
    let commands: Vec<&str> = page
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("quorateutl ") && !line.starts_with("quorateutl member "))
        .collect();
    assert!(commands.len() >= 8, "{commands:?}");
    for command in commands {
        let command = command
            .replace("s3://my-bucket/quorate", text(destination.path()))
            .replace("2026-12-18T16:45:00Z", &time)
            .replace(
                "TIMELINE",
                list(destination.path())[0]["timeline"].as_str().unwrap(),
            );
        let output = Command::new(binary("QUORATEUTL_BIN", "quorateutl"))
            .args(command.split_whitespace().skip(1))
            .env("ETCDCTL_ENDPOINTS", cluster.members[0].endpoint())
            .current_dir(work.path())
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        if command.contains("restore-prefix") {
            let printed = String::from_utf8(output.stdout).unwrap();
            assert!(
                printed.starts_with("keep-changed \"/app/changed\"\ncreate \"/app/deleted\"\n"),
                "{printed}"
            );
            let found = client.get("/app/deleted", None).await.unwrap().count();
            assert_eq!(found == 1, command.contains("--apply"));
        }
    }
    assert_eq!(
        client.get("/app/changed", None).await.unwrap().kvs()[0].value(),
        b"newer"
    );
}

/// Fault: after the loss of all disks, the cluster starts empty, or with different data on its members.
#[tokio::test(flavor = "multi_thread")]
async fn empty_members_found_the_cluster_from_its_backup() {
    let destination = TempDir::new().unwrap();
    let mut cluster = setup(destination.path())
        .flag("--backup-restore-on-start")
        .prepare(3);
    // An empty destination can be a misspelled one.
    let first = &mut cluster.members[0];
    first.start();
    assert!(!first.wait(TIMEOUT).await.success());
    assert!(first.log().contains("backup init"), "{}", first.log_tail());
    ok(&["backup", "init", "--destination", text(destination.path())]);
    cluster.start_all();
    cluster.wait_ready().await;
    for round in 0..2 {
        let revision = put(&cluster, &format!("key{round}"), "value").await;
        wait_uploaded(destination.path(), revision).await;
        cluster.members.iter_mut().for_each(|member| member.kill());
        for member in &cluster.members {
            std::fs::remove_dir_all(member.data_dir()).unwrap();
        }
        // The restored state survives a restart while the member waits.
        cluster.members[0].start();
        cluster.members[0]
            .wait_for_log("waiting for all initial members")
            .await;
        cluster.members[0].kill();
        cluster.start_all();
        cluster.wait_ready().await;
        let raised = cluster.assert_same_hash().await;
        assert!(
            raised > (revision + 1_000_000_000).max(10_000_000_000_000),
            "{raised} is behind the clock"
        );
        assert_eq!(cluster.client().await.get("key0", None).await.unwrap().count(), 1);
    }

    // Three timelines, of which the first two were replaced.
    wait_uploaded(destination.path(), put(&cluster, "key", "value").await).await;
    let rows = list(destination.path());
    let [oldest, newest] = [&rows[0], &rows[rows.len() - 1]].map(|row| row["timeline"].as_str().unwrap());
    let prune = [
        "backup",
        "prune",
        "--from",
        text(destination.path()),
        "--all",
        "--timeline",
    ];
    assert!(
        refused(&[&prune[..], &[newest, "--apply"]].concat())
            .1
            .contains("it is the newest")
    );
    let folder = destination.path().join(oldest);
    let upload = std::fs::read_dir(folder.join("snapshot"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    std::fs::write(format!("{}#1", text(&upload)), "unfinished").unwrap();
    std::fs::write(folder.join("other"), "not an object").unwrap();
    assert!(ok(&[&prune[..], &[oldest]].concat()).contains("preview") && upload.exists());
    ok(&[&prune[..], &[oldest, "--apply"]].concat());
    assert!(!folder.exists());
    ok(&[
        "backup",
        "verify",
        "--from",
        text(destination.path()),
        "--accept-old-gaps",
    ]);

    // One empty member must not return to the backup's state.
    let lost = &mut cluster.members[0];
    lost.kill();
    std::fs::remove_dir_all(lost.data_dir()).unwrap();
    lost.start();
    assert!(!lost.wait(TIMEOUT).await.success());
    assert!(
        lost.log().contains("already been bootstrapped"),
        "{}",
        lost.log_tail()
    );
}

/// Fault: the proxy variables are ignored, or a misspelled path looks like an empty backup.
#[test]
fn cloud_storage_is_listed_through_a_proxy() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            // Only a request to a proxy has the whole URL.
            let has_objects = head[0].starts_with("GET http://") && !head[0].contains("typo");
            let object = "<Contents><Key>path/a</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>";
            let body = format!(
                "<ListBucketResult>{}</ListBucketResult>",
                if has_objects { object } else { "" }
            );
            let len = body.len();
            write!(
                stream,
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{body}"
            )
            .unwrap();
        }
    });
    let list = |from: &str, variable: &str, endpoint: &str| {
        let output = Command::new(binary("QUORATEUTL_BIN", "quorateutl"))
            .args(["backup", "list", "--from", from])
            .env_clear()
            .envs([
                ("AWS_ACCESS_KEY_ID", "made-up"),
                ("AWS_SECRET_ACCESS_KEY", "made-up"),
            ])
            .envs([("AWS_ENDPOINT_URL", endpoint), (variable, &proxy)])
            .output()
            .unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    for variable in ["HTTP_PROXY", "http_proxy", "AWS_PROXY_URL"] {
        assert_eq!(
            list("s3://bucket/path", variable, &proxy),
            (Some(0), String::new())
        );
        let (code, message) = list("s3://bucket/typo", variable, &proxy);
        assert!(
            code == Some(1) && message.contains("does not exist"),
            "{variable}: {message}"
        );
    }
    let (code, message) = list("s3://bucket/path", "HTTP_PROXY", &proxy["http://".len()..]);
    assert!(
        code == Some(1) && message.contains("AWS_ENDPOINT_URL"),
        "{message}"
    );
}
