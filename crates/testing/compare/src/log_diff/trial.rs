//! One comparison: an etcd and our state machine apply the same log.

use crate::differential::{ApiVersion, generate, read_script, record};
use crate::log_diff::entries::Draft;
use crate::log_diff::{Generator, LogWriter, Replica, buckets, etcd_log};
use anyhow::Context;
use model::Revision;
use model::pb::etcdserverpb as pb;
use prost::Message;
use snapshot::BboltReader;
use std::path::{Path, PathBuf};

/// Flags that keep the whole log, and let the etcd accept and finish everything at once.
const FLAGS: &[&str] = &[
    "--snapshot-count=1000000000",
    "--max-wals=0",
    "--strict-reconfig-check=false",
    "--compaction-batch-limit=10000000",
    "--quota-backend-bytes=8589934592",
];
/// Revisions before the last one whose history is compared.
const HISTORY: i64 = 2000;

/// An etcd to compare with.
pub struct Setup {
    etcd: PathBuf,
    dir: PathBuf,
    /// Data directory of a member that was started once.
    template: tempfile::TempDir,
}

/// Result of a comparison.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// Descriptions of the rows that differ; none if all are equal.
    pub differences: Vec<String>,
    /// The last random entry.
    pub last: String,
    /// Number of entries in the log.
    pub entries: u64,
    /// Number of entries that were rejected.
    pub rejected: u64,
}

impl Setup {
    /// Prepares comparisons with an etcd 3.7. Temporary data is written below `dir`.
    pub async fn new(etcd: PathBuf, dir: PathBuf) -> anyhow::Result<Setup> {
        let version = ApiVersion::of(&etcd)?;
        anyhow::ensure!(version == ApiVersion::V37, "the etcd must have version 3.7");
        let template = temporary(&dir)?;
        record(&etcd, &template.path().join("data"), FLAGS, &[]).await?;
        Ok(Setup { etcd, dir, template })
    }

    /// Lets the etcd serve a random history of `steps` requests, and then writes `entries` random entries to its log.
    /// Compares what it has made of the log with what our state machine makes of it.
    pub async fn compare(&self, seed: u64, steps: usize, entries: u64) -> anyhow::Result<Outcome> {
        let dir = temporary(&self.dir)?;
        let data = dir.path().join("data");
        let wal = data.join("member/wal");
        let database = data.join("member/snap/db");
        if steps > 0 {
            let history = generate(seed, steps, ApiVersion::V37);
            record(&self.etcd, &data, FLAGS, &history).await?;
        } else {
            let template = self.template.path().join("data/member");
            etcd_log::copy(&template.join("wal"), &wal)?;
            std::fs::create_dir_all(data.join("member/snap"))?;
            std::fs::copy(template.join("snap/db"), &database)?;
        }

        let mut replica = Replica::new()?;
        replica.apply_log(&wal, u64::MAX)?;
        let mut log = LogWriter::open(&wal)?;
        let mut generator = Generator::new(seed);
        let mut last = String::new();
        for _ in 0..entries {
            let draft = generator.next(&replica);
            last.clone_from(&draft.description);
            append(&mut log, &mut replica, draft)?;
        }
        replica.commit()?;
        for draft in generator.epilogue(&replica) {
            append(&mut log, &mut replica, draft)?;
        }
        replica.commit()?;
        log.finish()?;

        let (revision, compacted) = replica.revisions();
        let target = (revision.0 - HISTORY).max(compacted.0 + 1).max(1);
        let script = format!(
            "KV/Put key:\"end\"\nKV/Compact revision:{target},physical:true\nMaintenance/HashKV revision:0"
        );
        let responses = record(&self.etcd, &data, FLAGS, &read_script(&script)?)
            .await
            .context("the etcd cannot apply the log")?;
        let (applied, _) = BboltReader::open(&database)?.applied()?;
        replica.apply_log(&wal, applied.0)?;
        replica.compact()?;
        let copy = dir.path().join("ours.db");
        replica.back_up(&copy)?;
        let mut differences = buckets::differences(&database, &copy)?;
        let hash = responses.last().and_then(Option::as_ref);
        let hash = hash.context("etcd rejected HashKV")?.encode_to_vec();
        let hash = pb::HashKvResponse::decode(&hash[..])?;
        differences.extend(compare_hash(&replica, &hash));
        Ok(Outcome {
            differences,
            last,
            entries: applied.0,
            rejected: replica.rejected(),
        })
    }
}

fn append(log: &mut LogWriter, replica: &mut Replica, draft: Draft) -> anyhow::Result<()> {
    let entry = log.append(draft.kind, draft.data);
    replica
        .apply(&entry)
        .with_context(|| format!("applying {}", draft.description))
}

/// Compares etcd's hash of the history with ours at the same revision.
fn compare_hash(replica: &Replica, theirs: &pb::HashKvResponse) -> Option<String> {
    let ours = replica.hash_kv(Revision(theirs.hash_revision));
    let equal = ours
        .as_ref()
        .is_ok_and(|ours| (ours.hash, ours.compact_revision.0) == (theirs.hash, theirs.compact_revision));
    (!equal).then(|| format!("HashKV: etcd has {theirs:?}, Quorate has {ours:?}"))
}

fn temporary(dir: &Path) -> anyhow::Result<tempfile::TempDir> {
    Ok(tempfile::Builder::new()
        .prefix("quorate-log-diff-")
        .tempdir_in(dir)?)
}
