//! Imports the data directory of a stopped etcd: converts its database into a store and continues its WAL.
//!
//! The WAL needs no conversion, because its files and entries have etcd's format. The database contains the effects of
//! all entries up to its `consistent_index`. The member applies later entries as after any restart.

use crate::etcd_database::check;
use anyhow::{Context, bail};
use backup::BboltReader;
use model::{Command, V2Request};
use node::StoreOpener;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use tracing::info;
use wal::{Recovered, Wal};

/// Creates a store if the directory contains etcd's database but no store yet. Leaves the database unchanged.
pub fn import_etcd_data_dir(data_dir: &Path, log_dir: &Path, open_store: &StoreOpener) -> anyhow::Result<()> {
    let Some(database) = backup::etcd_database(data_dir)? else {
        return Ok(());
    };
    let doing = || {
        format!(
            "cannot import etcd's database {}; start that etcd again, take a snapshot, and restore it with \
             quorateutl snapshot restore",
            database.display()
        )
    };
    convert(&data_dir.join("member"), &database, log_dir, open_store).with_context(doing)
}

fn convert(member: &Path, path: &Path, log_dir: &Path, open_store: &StoreOpener) -> anyhow::Result<()> {
    let file = File::open(path)?;
    // The same lock that etcd holds while its database is open.
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Err(rustix::io::Errno::WOULDBLOCK) => bail!("another process uses it: stop that etcd first"),
        other => other.context("cannot lock the database")?,
    }
    let database = BboltReader::read(file)?;
    let (index, _) = database.applied()?;
    if !Wal::exists(log_dir)? {
        bail!("there is no raft log in {}", log_dir.display());
    }
    check_log(&Wal::read(log_dir)?.context("the raft log is empty")?, index.0)?;

    info!(
        path = %path.display(),
        bytes = database.bytes(),
        "found etcd's database; importing it"
    );
    check(&database)?;
    let unfinished = member.join("store.unfinished");
    match fs::remove_dir_all(&unfinished) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let restored = database.import_data_dir(open_store(&unfinished)?)?;
    fs::rename(&unfinished, member.join("store"))?;
    support::fs::sync_dir(member)?;
    info!(
        revision = restored.revision.0,
        compacted = restored.compacted.0,
        keys = restored.keys,
        index = index.0,
        "imported etcd's data directory; its database is unchanged and no longer needed"
    );
    Ok(())
}

/// Checks that the log continues where the database ends.
fn check_log(log: &Recovered, applied: u64) -> anyhow::Result<()> {
    let first = log.marker.index;
    let last = log.entries.last().map_or(first, |entry| entry.index);
    if applied < first {
        bail!(
            "the raft log begins after entry {first}, but the database ends with entry {applied}: etcd had not finished \
             installing a snapshot from its leader"
        );
    }
    if applied > last {
        bail!("the raft log ends with entry {last}, but the database has entry {applied}");
    }
    for entry in log.entries.iter().filter(|entry| entry.index > applied) {
        let is_request = entry.kind == 0 && !entry.data.is_empty();
        if is_request
            && let Err(error) = Command::decode(entry.data.clone())
            && V2Request::from_entry(&entry.data).is_none()
        {
            bail!(
                "entry {} of the raft log cannot be applied ({error}); was it written by a newer etcd?",
                entry.index
            );
        }
    }
    Ok(())
}
