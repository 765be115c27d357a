//! A real Prometheus with our alerts.

use anyhow::{Context, ensure};
use e2e::{Member, Process, ReservedPort, reserve_port};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(super) fn config_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../config")
        .join(name)
}

/// Returns a scrape target whose `instance` is the member's name.
pub(super) fn target(job: &str, member: &Member) -> Value {
    let address = member.endpoint().replace("http://", "");
    json!({"targets": [address], "labels": {"job": job, "instance": member.name}})
}

pub(super) struct Prometheus {
    process: Process,
    port: ReservedPort,
    dir: TempDir,
}

impl Prometheus {
    pub(crate) fn start(targets: &[Value]) -> Prometheus {
        let dir = TempDir::new().unwrap();
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [config_file("prometheus/alerts.yml")],
            "scrape_configs": [{
                "job_name": "members",
                "file_sd_configs": [{"files": ["targets.json"], "refresh_interval": "1s"}],
            }],
        });
        std::fs::write(dir.path().join("prometheus.yml"), config.to_string()).unwrap();
        let port = reserve_port();
        let mut command = Command::new("prometheus");
        command
            .current_dir(&dir)
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={}", port.address()));
        let process = Process::start(&mut command, dir.path().join("log")).unwrap();
        let prometheus = Prometheus { process, port, dir };
        prometheus.set_targets(targets);
        prometheus
    }

    pub(crate) fn set_targets(&self, targets: &[Value]) {
        let draft = self.dir.path().join("draft");
        std::fs::write(&draft, json!(targets).to_string()).unwrap();
        std::fs::rename(draft, self.dir.path().join("targets.json")).unwrap();
    }

    /// Returns the series of an instant query.
    pub(crate) async fn query(&self, query: &str) -> anyhow::Result<Vec<Value>> {
        let encoded = Vec::from_iter(query.bytes().map(|byte| format!("%{byte:02x}"))).concat();
        let data = self.get(&format!("query?query={encoded}")).await?;
        Ok(data["result"].as_array().context("a result")?.clone())
    }

    /// Returns the names of a job's pending and firing alerts. Fails if any rule cannot be evaluated.
    pub(crate) async fn alerts(&self, job: &str) -> anyhow::Result<Vec<String>> {
        let data = self.get("rules").await?;
        let mut names = Vec::new();
        for group in data["groups"].as_array().context("groups")? {
            for rule in group["rules"].as_array().context("rules")? {
                ensure!(rule["health"] == "ok", "{rule}");
                let alerts = rule["alerts"].as_array().context("alerts")?;
                if alerts.iter().any(|alert| alert["labels"]["job"] == job) {
                    names.push(rule["name"].as_str().context("a name")?.to_owned());
                }
            }
        }
        Ok(names)
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let mut stream = TcpStream::connect(self.port.address())
            .await
            .with_context(|| self.process.log())?;
        // HTTP/1.0, so that the response is not chunked.
        stream
            .write_all(format!("GET /api/v1/{path} HTTP/1.0\r\n\r\n").as_bytes())
            .await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        ensure!(response.starts_with("HTTP/1.0 200"), "{response}");
        let (_, body) = response.split_once("\r\n\r\n").context("a body")?;
        Ok(serde_json::from_str::<Value>(body)?["data"].take())
    }
}
