//! A data directory whose `member/tokens` keeps a client logged in. The token belongs to no real cluster.

use crate::compatibility::data::start;
use crate::compatibility::{Build, TIMEOUT, archive};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup};
use serde_json::{Value, json};
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Name of the data directory's archive in a recorded release.
pub const FILE: &str = "tokens.tar.gz";
/// A token that is valid in the directory, and one that was revoked.
const EXPECTED: &str = "tokens.json";
const DATA_DIR: &str = "tokens";

/// The time since the recording counts against a token, so it lasts for fifty years.
fn prepare(build: &Build) -> Cluster {
    let setup = Setup::default().flag("--bcrypt-cost=4");
    build.prepare(setup.flag("--auth-token-ttl=1576800000"), 1)
}

pub(super) async fn record(build: &Build, dir: &Path) -> Result<()> {
    let mut cluster = prepare(build);
    start(&mut cluster).await?;
    let mut client = cluster.client().await;
    for user in ["root", "ada"] {
        client.user_add(user, "secret", None).await?;
        client.user_grant_role(user, "root").await?;
    }
    client.auth_enable().await?;
    let log_in = async |user: &str| {
        let response = post(
            &cluster,
            "auth/authenticate",
            "",
            json!({"name": user, "password": "secret"}),
        )
        .await?;
        anyhow::Ok(response["token"].as_str().context("a token")?.to_owned())
    };
    let (valid, revoked) = (log_in("root").await?, log_in("ada").await?);
    post(
        &cluster,
        "auth/user/changepw",
        &valid,
        json!({"name": "ada", "password": "other"}),
    )
    .await?;
    cluster.members[0].stop().await;
    std::fs::rename(cluster.members[0].data_dir(), cluster.dir().join(DATA_DIR))?;
    archive::pack(cluster.dir(), DATA_DIR, &dir.join(FILE))?;
    let tokens = json!({"valid": valid, "revoked": revoked});
    Ok(std::fs::write(dir.join(EXPECTED), format!("{tokens}\n"))?)
}

/// Starts the build on the recorded directory, and uses both tokens.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    let tokens: Value = serde_json::from_slice(&std::fs::read(file.with_file_name(EXPECTED))?)?;
    let mut cluster = prepare(build);
    archive::unpack(file, cluster.dir())?;
    std::fs::rename(cluster.dir().join(DATA_DIR), cluster.members[0].data_dir())?;
    start(&mut cluster).await?;
    for (name, works) in [("valid", true), ("revoked", false)] {
        let token = tokens[name].as_str().context("a token")?;
        let response = post(&cluster, "kv/range", token, json!({"key": "YQ=="})).await?;
        ensure!(
            response["header"].is_object() == works,
            "the {name} token gets the response {response}"
        );
    }
    Ok(())
}

/// Calls the JSON API, because the gRPC client keeps its token to itself.
async fn post(cluster: &Cluster, path: &str, token: &str, body: Value) -> Result<Value> {
    let (body, mut response) = (body.to_string(), String::new());
    let request = format!(
        "POST /v3/{path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: {token}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", cluster.members[0].client_port)).await?;
    stream.write_all(request.as_bytes()).await?;
    tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut response)).await??;
    let (_, body) = response.split_once("\r\n\r\n").context("an HTTP response")?;
    Ok(serde_json::from_str(body)?)
}
