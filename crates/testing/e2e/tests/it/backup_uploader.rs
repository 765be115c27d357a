//! The uploader of real members: requested snapshots, metrics, and the timeline in use.

use crate::restore::{ok, refused};
use anyhow::ensure;
use e2e::{Cluster, Setup, eventually, get};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Writes a key, and waits until every member reports it as restorable. Returns its revision.
async fn put_restorable(cluster: &Cluster) -> i64 {
    let put = cluster.client().await.put("key", "value", None).await.unwrap();
    let revision = put.header().unwrap().revision();
    for member in &cluster.members {
        eventually(TIMEOUT, async || {
            let (_, metrics) = get(member.client_port, "/metrics").await?;
            let expected = format!("quorate_backup_restorable_revision {revision}");
            ensure!(metrics.lines().any(|line| line == expected), "no {expected}");
            Ok(())
        })
        .await;
    }
    revision
}

/// Returns the number of timelines that name their founding.
fn foundings(destination: &Path) -> usize {
    let timelines = std::fs::read_dir(destination).unwrap();
    timelines
        .filter(|timeline| timeline.as_ref().unwrap().path().join("founding").is_dir())
        .count()
}

/// Fault: an operator cannot get a base snapshot before its time, or waits for ever if no member runs.
#[tokio::test(flavor = "multi_thread")]
async fn a_base_snapshot_is_taken_on_request() {
    let destination = TempDir::new().unwrap();
    let from = destination.path().to_str().unwrap();
    let setup = Setup::default().flag(&format!("--backup-destination={from}"));
    let mut cluster = setup.flag("--backup-interval=200ms").start(3).await;
    put_restorable(&cluster).await;
    let revision = put_restorable(&cluster).await;
    // The status must not be older than the metrics.
    let top = crate::ctl::quoratectl(&cluster.endpoints()).ok(&["top"]);
    assert!(top.contains(&format!(", revision {revision}\n")), "{top}");
    let printed = ok(&["backup", "snapshot", "--from", from, "--wait=2m"]);
    assert!(
        printed.contains(&format!("snapshot of revision {revision} ")),
        "{printed}"
    );
    assert!(foundings(destination.path()) > 0);

    cluster.members.iter_mut().for_each(|member| member.kill());
    let (code, message) = refused(&["backup", "snapshot", "--from", from, "--wait=3s"]);
    assert!(code == 1 && message.contains("no new base snapshot"), "{message}");
}

/// Waits until the first member reports two timelines, or until it does not.
async fn wait_contested(cluster: &Cluster, expected: bool) {
    eventually(TIMEOUT, async || {
        let status = cluster.status(0).await?;
        let is_contested = status
            .errors()
            .iter()
            .any(|error| error.contains("backup choose"));
        ensure!(is_contested == expected, "{:?}", status.errors());
        Ok(())
    })
    .await;
}

/// Fault: after a restore is undone, `restore --latest` returns the abandoned history, and the member reports health.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_returns_needs_a_choice() {
    let destination = TempDir::new().unwrap();
    let from = destination.path().to_str().unwrap();
    let setup = || Setup::default().flag(&format!("--backup-destination={from}"));
    let mut first = setup().start(1).await;
    put_restorable(&first).await;
    first.members[0].stop().await;
    let newest = || {
        let listed = ok(&["backup", "list", "--from", from, "-w", "json"]);
        let rows: Vec<serde_json::Value> = serde_json::from_str(&listed).unwrap();
        rows.last().unwrap()["timeline"].as_str().unwrap().to_owned()
    };
    let timeline = &newest();
    let mut second = setup().start(1).await;
    put_restorable(&second).await;
    second.members[0].stop().await;
    ok(&["backup", "choose", "--from", from, "--timeline", &newest()]);
    ok(&["backup", "verify", "--from", from]);

    first.start_all();
    wait_contested(&first, true).await;
    let (_, message) = refused(&["backup", "verify", "--from", from]);
    assert!(message.contains(timeline), "{message}");
    ok(&["backup", "choose", "--from", from, "--timeline", timeline]);
    wait_contested(&first, false).await;
    let revision = put_restorable(&first).await;
    let printed = ok(&["backup", "verify", "--from", from]);
    assert!(printed.contains(&format!("revision {revision},")), "{printed}");
}
