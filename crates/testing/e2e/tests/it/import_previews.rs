//! The process in which a member parses the files of the console's import.

use anyhow::{Context, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use e2e::{Cluster, Setup, eventually, server_binary};
use flate2::{Compression, write::GzEncoder};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::io::Write;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const PATIENCE: Duration = Duration::from_secs(30);

async fn upload(cluster: &Cluster, name: &str, text: &str) -> anyhow::Result<TcpStream> {
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    file.write_all(text.as_bytes())?;
    let body =
        json!({"name": name, "file": BASE64_STANDARD.encode(file.finish()?), "flatten": true}).to_string();
    let head = "POST /v3/console/preview-import HTTP/1.1\r\nHost: localhost\r\nConnection: close";
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.members[0].client_port)).await?;
    let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;
    Ok(stream)
}

async fn expect(mut stream: TcpStream, part: &str) -> anyhow::Result<()> {
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    ensure!(
        response.contains(part) && response.len() < 4096,
        "{response:.4096}"
    );
    Ok(())
}

/// Returns the fields of a process that follow its name, which begin with its state and its parent.
fn stat(pid: i32) -> Option<Vec<String>> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some(stat.rsplit_once(") ")?.1.split(' ').map(str::to_owned).collect())
}

/// Uploads a file that takes a while, and stops its parser once that is confined and has greeted the member.
async fn stopped_parser(cluster: &Cluster) -> anyhow::Result<(TcpStream, Pid)> {
    let member = cluster.members[0].pid().context("the member runs")?.to_string();
    let is_parser = |pid: &i32| {
        let limits = || std::fs::read_to_string(format!("/proc/{pid}/limits")).unwrap_or_default();
        let opens_nothing = |line: &str| {
            line.split_whitespace()
                .take(5)
                .eq(["Max", "open", "files", "0", "0"])
        };
        stat(*pid).is_some_and(|fields| fields[1] == member) && limits().lines().any(opens_nothing)
    };
    let stream = upload(cluster, "a.yaml", &format!("a: 1\n{}", "---\n".repeat(3 << 20))).await?;
    let find = async {
        loop {
            let names = std::fs::read_dir("/proc")?
                .flatten()
                .map(|entry| entry.file_name());
            let mut pids = names.filter_map(|name| name.to_str()?.parse().ok());
            if let Some(pid) = pids.find(is_parser).and_then(Pid::from_raw) {
                return anyhow::Ok(pid);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let pid = tokio::time::timeout(PATIENCE, find).await??;
    // The greeting follows the confinement after a few system calls, long before two more ticks of CPU time.
    let user_ticks = || stat(pid.as_raw_pid()).and_then(|fields| fields[11].parse::<u64>().ok());
    let confined = user_ticks().context("the parser has ended")?;
    while user_ticks().context("the parser has ended")? < confined + 2 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    kill_process(pid, Signal::STOP)?;
    Ok((stream, pid))
}

#[tokio::test]
async fn a_parser_ends_with_its_client_and_with_its_member() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await;
    let (stream, parser) = stopped_parser(&cluster).await?;
    let adjustment = std::fs::read_to_string(format!("/proc/{}/oom_score_adj", parser.as_raw_pid()))?;
    assert_eq!(adjustment, "1000\n");
    kill_process(parser, Signal::KILL)?;
    expect(stream, "SIGKILL").await?;

    let (stream, parser) = stopped_parser(&cluster).await?;
    drop(stream);
    eventually(PATIENCE, || async {
        ensure!(
            stat(parser.as_raw_pid()).is_none(),
            "the parser or its zombie is left"
        );
        Ok(())
    })
    .await;
    expect(upload(&cluster, "a.yaml", "a: 1").await?, "changes").await?;

    let (_stream, parser) = stopped_parser(&cluster).await?;
    let member = cluster.members[0].pid().and_then(|pid| Pid::from_raw(pid as i32));
    kill_process(member.context("the member runs")?, Signal::KILL)?;
    cluster.members[0].wait(PATIENCE).await;
    eventually(PATIENCE, || async {
        ensure!(
            stat(parser.as_raw_pid()).is_none_or(|fields| fields[0] == "Z"),
            "the parser is left"
        );
        Ok(())
    })
    .await;
    Ok(())
}

#[tokio::test]
async fn previews_outlast_bad_files_and_the_binary_and_write_nothing() -> anyhow::Result<()> {
    let setup = Setup::default().flag("--client-memory-bytes=16777216");
    let mut cluster = setup.flag("--quota-backend-bytes=1048576").prepare(1);
    let binary = cluster.dir().join("etcd");
    ensure!(
        std::process::Command::new("cp")
            .arg(server_binary())
            .arg(&binary)
            .status()?
            .success()
    );
    cluster.members[0].set_binary(&binary);
    cluster.members[0].set_env(&[("PATH", "")]);
    cluster.start_all();
    cluster.wait_ready().await;
    std::fs::remove_file(&binary)?;
    std::fs::write(&binary, "another version")?;
    cluster.client().await.put("settled", "", None).await?;
    let index = cluster.status(0).await?.raft_index();
    let lines =
        |count, bytes| String::from_iter((0..count).map(|key| format!("k{key}={}\n", "v".repeat(bytes))));
    for (name, text, expected) in [
        ("a.toml", format!("a = {}", "[}".repeat(30_000)), "invalid TOML"),
        (
            "a.json",
            format!("{{\"a\": \"{}\"}}", "v".repeat(12 << 20)),
            "MiB of memory",
        ),
        ("a.env", lines(100, 14_000), "database space exceeded"),
        ("a.env", lines(1, 1_600_000), "request is too large"),
        ("a.env", lines(1, 1), "changes"),
    ] {
        expect(upload(&cluster, name, &text).await?, expected).await?;
    }
    let status = cluster.status(0).await?;
    assert_eq!((status.raft_index(), status.errors()), (index, &[][..]));
    Ok(())
}
