//! The audit log of a real member, on disks and collectors that work and that do not.

use e2e::{Cluster, Setup, eventually, get};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use telemetry::collector::{Code, Collector, Status};

const TIMEOUT: Duration = Duration::from_secs(20);

async fn start(output: &Path) -> Cluster {
    let mut cluster = Setup::default().prepare(1);
    let settings = format!("audit:\n  output: {}\n", output.display());
    cluster.members[0].use_config_file(&settings);
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
}

async fn metric(cluster: &Cluster, name: &str) -> u64 {
    let (_, text) = get(cluster.members[0].client_port, "/metrics").await.unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|value| value.trim().parse().ok())
        .unwrap_or_default()
}

/// Fault: records are missing after a clean stop, or other users of the machine can read them.
#[tokio::test]
async fn all_writes_are_in_a_private_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("logs/audit.log");
    let mut cluster = start(&path).await;
    let mut client = cluster.client().await;
    for number in 0..500 {
        client.put(format!("key/{number}"), "secret", None).await.unwrap();
    }
    client.get("key/1", None).await.unwrap();
    assert!(cluster.members[0].stop().await.code().is_none());
    let text = std::fs::read_to_string(&path).unwrap();
    let records = text
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let keys: Vec<String> = records
        .map(|record| record["parameters"]["key"].as_str().unwrap().to_owned())
        .collect();
    let expected: Vec<String> = (0..500).map(|number| format!("key/{number}")).collect();
    assert_eq!(keys, expected);
    assert!(!text.contains("secret"));
    let mode = std::fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// Fault: a full disk for the audit log stops writes, or fills the server's log with messages.
#[tokio::test]
async fn a_full_disk_costs_only_records() {
    let cluster = start(Path::new("/dev/full")).await;
    let mut client = cluster.client().await;
    eventually(TIMEOUT, async || {
        client.clone().put("key", "value", None).await?;
        let failures = metric(&cluster, "quorate_audit_failures_total").await;
        anyhow::ensure!(failures >= 2, "{failures} failures");
        Ok(())
    })
    .await;
    client.put("key", "value", None).await.unwrap();
    assert!(metric(&cluster, "quorate_audit_records_total{result=\"dropped\"}").await > 0);
    let log = cluster.members[0].log();
    assert_eq!(log.matches("cannot write the audit log").count(), 1, "{log}");
}

/// Fault: requests, or the end of the member, wait for a file that blocks.
#[tokio::test]
async fn a_blocked_file_delays_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut cluster = start(&pipe).await;
    let mut client = cluster.client().await;
    for _ in 0..100 {
        client.put("key", "value", None).await.unwrap();
    }
    cluster.members[0].stop().await;
}

/// Starts a member with a collector that fails its first two requests.
async fn start_with_collector(code: Code) -> (Cluster, Collector) {
    let requests = AtomicU32::new(0);
    let respond = move || match requests.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => Err(Status::new(code, "not now")),
        _ => Ok(Default::default()),
    };
    let collector = Collector::start_with(Arc::new(respond)).await;
    let url = format!("otlp://{}", collector.address);
    (start(Path::new(&url)).await, collector)
}

/// Fault: a short outage of the collector loses or reorders records.
#[tokio::test]
async fn a_collector_receives_all_writes_after_an_outage() {
    let (cluster, collector) = start_with_collector(Code::Unavailable).await;
    let mut client = cluster.client().await;
    for number in 0..100 {
        client.put(format!("key/{number}"), "", None).await.unwrap();
    }
    eventually(TIMEOUT, async || {
        anyhow::ensure!(collector.logs().len() == 100, "{:?}", collector.logs());
        Ok(())
    })
    .await;
    for (number, body) in collector.logs().iter().enumerate() {
        let record: serde_json::Value = serde_json::from_str(body).unwrap();
        assert_eq!(record["parameters"]["key"], format!("key/{number}"));
    }
}

/// Fault: rejected records stop the log for good, or are lost without a trace.
#[tokio::test]
async fn records_that_a_collector_rejects_are_reported() {
    let (cluster, collector) = start_with_collector(Code::InvalidArgument).await;
    let client = cluster.client().await;
    eventually(TIMEOUT, async || {
        client.clone().put("key", "", None).await?;
        anyhow::ensure!(collector.logs().concat().contains("records dropped"), "no report");
        Ok(())
    })
    .await;
    assert!(cluster.members[0].log().contains("not now"));
}
