//! The uploader of real members: requested snapshots, metrics, and the founding of a timeline.

use crate::restore::{ok, refused};
use anyhow::ensure;
use e2e_tests::{Cluster, Setup, eventually, get};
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
