//! A data directory whose `member/authors` says who has changed a key, and when.

use crate::compatibility::data::start;
use crate::compatibility::{Build, TIMEOUT, archive};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, eventually};
use serde_json::{Value, json};
use std::path::Path;

/// Name of the data directory's archive in a recorded release.
pub const FILE: &str = "authors.tar.gz";
/// What the release itself has read from the directory.
const EXPECTED: &str = "authors.json";
const DATA_DIR: &str = "authors";
const KEY: &str = "config/colour";
const WRITERS: [&str; 3] = ["ada", "root", "ada"];

pub(super) async fn record(build: &Build, dir: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default().flag("--bcrypt-cost=4"), 1);
    start(&mut cluster).await?;
    let mut client = cluster.client().await;
    for user in ["root", "ada"] {
        client.user_add(user, "secret", None).await?;
        client.user_grant_role(user, "root").await?;
    }
    client.auth_enable().await?;
    for user in WRITERS {
        let login = (user.to_owned(), "secret".to_owned());
        client.update_user(Some(login)).await?;
        client.put(KEY, user, None).await?;
    }
    // A member notes the time of its revision once a second.
    eventually(TIMEOUT, async || describe(build, &cluster)).await;
    cluster.members[0].stop().await;
    std::fs::rename(cluster.members[0].data_dir(), cluster.dir().join(DATA_DIR))?;
    archive::pack(cluster.dir(), DATA_DIR, &dir.join(FILE))?;
    let authors = read(build, &dir.join(FILE)).await?;
    Ok(std::fs::write(dir.join(EXPECTED), format!("{authors}\n"))?)
}

async fn read(build: &Build, file: &Path) -> Result<Value> {
    let mut cluster = build.prepare(Setup::default(), 1);
    archive::unpack(file, cluster.dir())?;
    std::fs::rename(cluster.dir().join(DATA_DIR), cluster.members[0].data_dir())?;
    start(&mut cluster).await?;
    describe(build, &cluster)
}

/// Starts the build on the recorded directory, and compares the user and the time of each change.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    let expected: Value = serde_json::from_slice(&std::fs::read(file.with_file_name(EXPECTED))?)?;
    let found = read(build, file).await?;
    ensure!(
        found == expected,
        "the authors differ\nexpected: {expected}\nfound:    {found}"
    );
    Ok(())
}

/// Returns the revision, the user and the time of each change. Fails if one of them is unknown.
fn describe(build: &Build, cluster: &Cluster) -> Result<Value> {
    let endpoint = format!("--endpoints={}", cluster.members[0].endpoint());
    let login = "--user=root:secret";
    let output = build.ctl(&[&endpoint, login, "--write-out=json", "history", "--users", KEY])?;
    let history: Value = serde_json::from_str(&output)?;
    let authors = history["attribution"]["authors"].as_array();
    let authors = authors.with_context(|| format!("the authors are unknown: {output}"))?;
    ensure!(
        authors
            .iter()
            .map(|author| author["user"].as_str())
            .eq(WRITERS.map(Some))
            && authors.iter().all(|author| author["time_ms"].is_number()),
        "the authors are unknown: {output}"
    );
    let facts = |author: &Value| json!([author["revision"], author["user"], author["time_ms"]]);
    Ok(authors.iter().map(facts).collect())
}
