//! Data directories with the records of compactions: the deletions in the store, and `member/history-ages`.

use crate::compatibility::data::start;
use crate::compatibility::{Build, TIMEOUT, archive};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, eventually};
use etcd_client::{CompactionOptions, WatchOptions};
use std::path::Path;

/// Name of the archive in a recorded release. It has a data directory for each engine.
pub const FILE: &str = "compactions.tar.gz";
const FOLDER: &str = "compactions";
const ENGINES: [&str; 2] = ["rocksdb", "fjall"];
const AGES: &str = "member/history-ages";

/// The keys that exist at revision 4, and whether one changes before the compaction.
const KEYS: [(&str, bool); 3] = [("quiet/key", false), ("deleted/key", true), ("changed/key", true)];
const RESUMED_AT: i64 = 5;

fn prepare(build: &Build, engine: &str) -> Cluster {
    let setup = Setup::default().flag("--auto-compaction-retention=1h");
    build.prepare(setup.flag(&format!("--storage-backend={engine}")), 1)
}

pub(super) async fn record(build: &Build, dir: &Path) -> Result<()> {
    let work = tempfile::tempdir()?;
    std::fs::create_dir(work.path().join(FOLDER))?;
    for engine in ENGINES {
        let mut cluster = prepare(build, engine);
        start(&mut cluster).await?;
        let mut client = cluster.client().await;
        for (key, _) in KEYS {
            client.put(key, "first", None).await?;
        }
        client.delete("deleted/key", None).await?;
        client.put("changed/key", "second", None).await?;
        client.put("other", "compacted", None).await?;
        let last = client.put("other", "kept", None).await?;
        let physical = Some(CompactionOptions::new().with_physical());
        client
            .compact(last.header().context("a header")?.revision(), physical)
            .await?;
        client.put("other", "has an age", None).await?;
        let data_dir = cluster.members[0].data_dir();
        // The first mark is as new as the file, and gets an age at the next write.
        for _ in 0..2 {
            wait_for_write(&data_dir.join(AGES), std::fs::read(data_dir.join(AGES)).ok()).await;
        }
        cluster.members[0].stop().await;
        std::fs::rename(data_dir, work.path().join(FOLDER).join(engine))?;
    }
    archive::pack(work.path(), FOLDER, &dir.join(FILE))
}

async fn wait_for_write(file: &Path, before: Option<Vec<u8>>) {
    eventually(TIMEOUT, async || {
        ensure!(Some(std::fs::read(file)?) != before, "the file is unchanged");
        Ok(())
    })
    .await;
}

/// Starts the build on each recorded directory. A watch from before the compaction must end only if it has missed a change.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    for engine in ENGINES {
        let mut cluster = prepare(build, engine);
        archive::unpack(file, cluster.dir())?;
        let data_dir = cluster.members[0].data_dir();
        std::fs::rename(cluster.dir().join(FOLDER).join(engine), &data_dir)?;
        let ages = std::fs::read(data_dir.join(AGES))?;
        start(&mut cluster).await?;
        let mut client = cluster.client().await;
        for (key, has_changed) in KEYS {
            let folder = key.trim_end_matches("key");
            let options = WatchOptions::new().with_prefix().with_start_revision(RESUMED_AT);
            let mut stream = client.watch(folder, Some(options)).await?;
            client.put(format!("{folder}new"), "", None).await?;
            let is_canceled = loop {
                let response = tokio::time::timeout(TIMEOUT, stream.message()).await??;
                let response = response.context("the stream ended")?;
                if response.canceled() || !response.events().is_empty() {
                    break response.canceled();
                }
            };
            ensure!(
                is_canceled == has_changed,
                "{engine}: the watch on {folder} is canceled: {is_canceled}"
            );
        }
        // A member reads the file before it writes it, and names it in the log only if it cannot use it.
        wait_for_write(&data_dir.join(AGES), Some(ages)).await;
        let log = cluster.members[0].log();
        ensure!(
            !log.contains(AGES),
            "{engine}: the ages of the history are lost:\n{log}"
        );
    }
    Ok(())
}
