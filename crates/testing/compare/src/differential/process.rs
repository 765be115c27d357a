//! Server processes: pairs of servers with the same configuration.

use crate::differential::endpoint::Endpoint;
use crate::differential::step::Step;
use anyhow::{Context, bail};
use bytes::Bytes;
use model::pb::etcdserverpb::{MemberListRequest, PutRequest};
use prost::Message;
use prost_reflect::DynamicMessage;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use test_support::process::{Process, ReservedPort, Signal, reserve_port};

const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// etcd keeps the hashes of its compactions without this gate too.
const QUORATE_FLAGS: &[&str] = &["--feature-gates=CompactHashCheck=true"];

/// A server process, which is killed when this value is dropped.
pub(crate) struct Server {
    process: Process,
    pub(crate) endpoint: Endpoint,
    _ports: [ReservedPort; 2],
}

/// Our server and the other one, both without data.
pub(super) struct Pair {
    pub(crate) ours: Server,
    pub(crate) theirs: Server,
    // Declared after the servers, because it must be deleted after they have ended.
    _dir: tempfile::TempDir,
}

impl Pair {
    /// Starts both servers in a new directory below `dir`, and waits until they are ready.
    pub(super) async fn start(ours: &Path, theirs: &Path, dir: &Path) -> anyhow::Result<Pair> {
        let dir = tempfile::Builder::new().prefix("quorate-diff-").tempdir_in(dir)?;
        let [our_data, their_data] = ["ours", "theirs"].map(|name| dir.path().join(name));
        let their_flags = if is_quorate(theirs)? { QUORATE_FLAGS } else { &[] };
        let (ours, theirs) = tokio::try_join!(
            Server::start(ours, &our_data, QUORATE_FLAGS),
            Server::start(theirs, &their_data, their_flags),
        )?;
        Ok(Pair {
            ours,
            theirs,
            _dir: dir,
        })
    }
}

fn is_quorate(binary: &Path) -> anyhow::Result<bool> {
    let output = Command::new(binary).arg("--version").output();
    let output = output.with_context(|| format!("starting {}", binary.display()))?;
    Ok(String::from_utf8_lossy(&output.stdout).contains("Quorate"))
}

impl Server {
    /// Starts a server on a data directory, which may have data, and writes its log next to it.
    pub(crate) async fn start(binary: &Path, data: &Path, extra: &[&str]) -> anyhow::Result<Server> {
        let ports = [reserve_port(), reserve_port()];
        let [client, peer] = ports.each_ref().map(ReservedPort::port);
        let mut command = Command::new(binary);
        command
            .arg(format!("--data-dir={}", data.display()))
            .arg(format!("--listen-client-urls=http://127.0.0.1:{client}"))
            .arg(format!("--listen-peer-urls=http://127.0.0.1:{peer}"))
            .args([
                // IDs are computed from these URLs, so they are equal on both servers. Nothing connects to them.
                "--name=member",
                "--advertise-client-urls=http://127.0.0.1:2379",
                "--initial-advertise-peer-urls=http://127.0.0.1:2380",
                "--initial-cluster=member=http://127.0.0.1:2380",
                // A single member waits for its own election.
                "--heartbeat-interval=10",
                "--election-timeout=100",
                // Only responses are compared, and the data is deleted at the end.
                "--unsafe-no-fsync",
                "--bcrypt-cost=4",
                "--log-level=error",
            ])
            .args(extra);
        let process = Process::start(&mut command, data.with_extension("log"))
            .with_context(|| format!("starting {}", binary.display()))?;
        let mut server = Server {
            process,
            endpoint: Endpoint::new(format!("http://127.0.0.1:{client}"))?,
            _ports: ports,
        };
        tokio::time::timeout(START_TIMEOUT, server.ready())
            .await
            .with_context(|| format!("{} is not ready after {START_TIMEOUT:?}", binary.display()))??;
        Ok(server)
    }

    /// Stops the server in the regular way, so that its files are complete.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::TERM)?;
        let ended = async {
            while self.process.exit_status().is_none() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(STOP_TIMEOUT, ended)
            .await
            .with_context(|| format!("the server has not stopped after {STOP_TIMEOUT:?}"))
    }

    /// Waits until the server accepts writes and has published its name.
    async fn ready(&mut self) -> anyhow::Result<()> {
        // Waits for a leader, then is rejected, so the store stays at its first revision.
        let rejected_put = Step::new(
            "KV/Put",
            &PutRequest {
                ignore_value: true,
                key: Bytes::from_static(b"k"),
                ..PutRequest::default()
            },
        );
        let list = Step::new("Cluster/MemberList", &MemberListRequest { linearizable: true });
        loop {
            if let Some(status) = self.process.exit_status() {
                bail!("the server ended with {status}\n{}", self.process.log());
            }
            let _ = self.call(&rejected_put).await;
            if let Ok(members) = self.call(&list).await
                && members.to_string().contains("2379")
                && self.process.exit_status().is_none()
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn call(&self, step: &Step) -> anyhow::Result<DynamicMessage> {
        let request = Bytes::from(step.request.encode_to_vec());
        let mut responses = self
            .endpoint
            .call(&step.method, None, futures::stream::iter([request]))
            .await?;
        let response = responses.message().await?.context("no response")?;
        Ok(DynamicMessage::decode(step.method.output(), response)?)
    }
}
