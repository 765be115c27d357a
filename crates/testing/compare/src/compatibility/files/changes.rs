//! A data directory whose store says which revisions belong to one import, and with which message.

use crate::compatibility::data::start;
use crate::compatibility::{Build, archive};
use anyhow::{Result, ensure};
use e2e::Setup;
use serde_json::Value;
use std::path::Path;

/// Name of the data directory's archive in a recorded release.
pub const FILE: &str = "changes.tar.gz";
const DATA_DIR: &str = "changes";
const KEYS: usize = 300;
const MESSAGE: &str = "release 7";

/// Writes the archive into `dir`. Needs a version after 0.6.
pub async fn record(build: &Build, dir: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default(), 1);
    start(&mut cluster).await?;
    let file = cluster.dir().join("keys.env");
    std::fs::write(
        &file,
        String::from_iter((0..KEYS).map(|number| format!("key{number}=1\n"))),
    )?;
    let endpoint = format!("--endpoints={}", cluster.members[0].endpoint());
    let file = file.to_string_lossy();
    build.ctl(&[
        &endpoint,
        "import",
        &file,
        "--prefix=config/",
        "--message",
        MESSAGE,
    ])?;
    cluster.members[0].stop().await;
    std::fs::rename(cluster.members[0].data_dir(), cluster.dir().join(DATA_DIR))?;
    archive::pack(cluster.dir(), DATA_DIR, &dir.join(FILE))
}

/// Starts the build on the recorded directory, and checks that it lists the import as one change.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default(), 1);
    archive::unpack(file, cluster.dir())?;
    std::fs::rename(cluster.dir().join(DATA_DIR), cluster.members[0].data_dir())?;
    start(&mut cluster).await?;
    let endpoint = format!("--endpoints={}", cluster.members[0].endpoint());
    let output = build.ctl(&[&endpoint, "--write-out=json", "rollback", "config/"])?;
    let newest = &serde_json::from_str::<Value>(&output)?["revisions"][0];
    ensure!(
        newest["created"] == KEYS && newest["message"] == MESSAGE,
        "the import is not one change: {output}"
    );
    Ok(())
}
