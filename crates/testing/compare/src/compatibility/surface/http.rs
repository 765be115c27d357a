//! Routes and metrics of a running cluster.

use super::Surface;
use crate::compatibility::{Build, TIMEOUT};
use anyhow::{Context, Result, bail};
use e2e::{Cluster, Setup, get};
use etcd_client::CompactionOptions;
use regex::Regex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Returns the routes that these literals from the sources may stand for.
pub(super) fn route_candidates(literals: &BTreeSet<String>) -> Surface {
    let mut items = Surface::from(["route client POST /v3beta/kv/range".to_owned()]);
    for literal in literals {
        if !literal.starts_with('/') {
            items.insert(format!("route client POST /v3/{literal}"));
            items.extend(["livez", "readyz"].map(|probe| format!("route client GET /{probe}/{literal}")));
            continue;
        }
        for route in ["client GET", "client POST", "peer GET", "peer POST"] {
            items.insert(format!("route {route} {literal}"));
        }
    }
    items
}

/// Two members, because some metrics are about peers. They have served each kind of request.
pub(super) struct Server(Cluster);

impl Server {
    pub(super) async fn start(build: &Build) -> Result<Server> {
        let mut cluster = build.prepare(Setup::default().flag("--metrics=extensive"), 2);
        cluster.start_all();
        cluster.wait_ready().await;
        let client = cluster.client().await;
        e2e::eventually(TIMEOUT, async || {
            let mut client = client.clone();
            let _watch = client.watch("key", None).await?;
            let lease = client.lease_grant(60, None).await?.id();
            client.lease_keep_alive(lease).await?;
            client.put("key", "value", None).await?;
            let revision = client
                .delete("key", None)
                .await?
                .header()
                .context("a header")?
                .revision();
            client
                .compact(revision, Some(CompactionOptions::new().with_physical()))
                .await?;
            Ok(())
        })
        .await;
        for member in &cluster.members {
            for path in ["/health", "/livez", "/readyz"] {
                get(member.client_port, path).await?;
            }
        }
        Ok(Server(cluster))
    }

    /// Returns whether a GET succeeds, or a POST gets as far as its body. The body is invalid, so that it has no effect.
    pub(super) async fn has_route(&self, listener: &str, method: &str, path: &str) -> Result<bool> {
        let member = &self.0.members[0];
        let port = match listener {
            "client" => member.client_port,
            "peer" => member.peer_port,
            _ => bail!("unknown listener {listener}"),
        };
        let body = if method == "GET" { "" } else { "!" };
        let head = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}",
            body.len()
        );
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut stream = BufReader::new(TcpStream::connect(("127.0.0.1", port)).await?);
            stream
                .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
                .await?;
            let mut line = String::new();
            tokio::time::timeout(TIMEOUT, stream.read_line(&mut line)).await??;
            match line
                .split(' ')
                .nth(1)
                .with_context(|| format!("no response to {method} {path}"))?
            {
                // During an election.
                "503" if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(100)).await,
                status => {
                    return Ok(matches!(
                        (method, status),
                        (_, "200" | "301" | "302" | "307" | "308") | ("POST", "400")
                    ));
                }
            }
        }
    }

    /// Returns the metrics of all members, with their types and the names of their labels.
    pub(super) async fn metrics(&self) -> Result<Surface> {
        let label = Regex::new(r#"[{,](\w+)=""#)?;
        let mut items = Surface::new();
        for member in &self.0.members {
            let (_, text) = get(member.client_port, "/metrics").await?;
            let mut family = "";
            for line in text.lines() {
                if let Some(declaration) = line.strip_prefix("# TYPE ") {
                    family = declaration.split(' ').next().unwrap_or_default();
                    items.insert(format!("metric {declaration}"));
                } else if !line.starts_with('#') {
                    items.extend(
                        label
                            .captures_iter(line)
                            .map(|found| format!("label {family} {}", &found[1])),
                    );
                }
            }
        }
        Ok(items)
    }

    /// Like [`Server::metrics`], but waits a while for those in `wanted`. Some appear only with their first value.
    pub(super) async fn metrics_with(&self, wanted: &Surface) -> Result<Surface> {
        let deadline = Instant::now() + TIMEOUT / 3;
        loop {
            let found = self.metrics().await?;
            let mut missing = wanted.difference(&found);
            if !missing.any(|item| item.starts_with("metric ")) || Instant::now() > deadline {
                return Ok(found);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}
