//! Reads one prefix from a snapshot file, without restoring the rest of the store.

use crate::backup_cli::RestorePrefix;
use crate::directory::open_database;
use crate::point_cli::Point;
use crate::{Result, log, progress};
use bytes::Bytes;
use ctl::Failure;
use import::prefix::{Kv, RunError, Sorted, Sorter};
use model::KeyRange;
use snapshot::BboltReader;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

/// Time to wait for a database that a running etcd has locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the history of `range` up to the requested revision, and that revision.
pub(super) fn read(flags: &RestorePrefix, range: &KeyRange) -> Result<(Sorted, i64)> {
    let (source, point) = (&flags.source, &flags.point);
    if point.to_time.is_some() || source.timeline.is_some() || !source.encryption_key_files.is_empty() {
        return Err(Failure::arguments(
            "--to-time, --timeline and --encryption-key-file need a continuous backup, but --from is a snapshot file",
        ));
    }
    if point.latest && point.to_revision.is_some() {
        return Err(Failure::arguments("use either --latest or --to-revision"));
    }
    let database = open(Path::new(&source.from)).map_err(|failure| Failure {
        message: failure
            .message
            .map(|message| format!("cannot read the snapshot {}: {message}", source.from)),
        ..failure
    })?;
    let revision = revision(&database, point)?;
    let mut sorter = Sorter::new(&flags.temp_dir.clone().unwrap_or_else(std::env::temp_dir));
    let spool_failure = |error| Failure::io(RunError::Spool(error));
    let mut add = |encoded: &[u8]| {
        let kv = Kv::decode(Bytes::copy_from_slice(encoded)).map_err(Failure::error)?;
        if range.contains(&kv.key) {
            sorter.push(kv).map_err(spool_failure)?;
        }
        Ok(())
    };
    let mut result: Result = Ok(());
    let visited = database
        .with_progress(progress::bar("reading"))
        .versions(|at, _, encoded| {
            if at.main.0 <= revision && result.is_ok() {
                result = add(encoded);
            }
        });
    visited.map_err(Failure::error).and(result)?;
    Ok((sorter.finish().map_err(spool_failure)?, revision))
}

fn open(path: &Path) -> Result<BboltReader> {
    let database = open_database(path, LOCK_TIMEOUT)?;
    let mut file = File::open(path).map_err(Failure::io)?;
    match snapshot::verify_hash(&mut file, &progress::bar("verifying")) {
        // A copy of etcd's member/snap/db has none, and may be all that the user has.
        Err(snapshot::Error::NoHash) => log(
            "warn",
            "the file has no hash, so only its structure is checked",
            &[],
        ),
        verified => verified.map_err(Failure::error)?,
    }
    let faults = database.check_with_progress(progress::bar("checking"));
    match faults.map_err(Failure::error)?.first() {
        Some(fault) => Err(Failure::error(fault)),
        None => Ok(database),
    }
}

fn revision(database: &BboltReader, point: &Point) -> Result<i64> {
    let (newest, compacted) = database.position().map_err(Failure::error)?;
    let (oldest, newest) = (compacted.0.max(1), newest.0);
    match point.to_revision.unwrap_or(newest) {
        revision if (oldest..=newest).contains(&revision) => Ok(revision),
        revision if revision > newest && point.accept_loss => Ok(newest),
        revision => Err(Failure::error(format!(
            "the snapshot has revisions {oldest} to {newest}, but not {revision}"
        ))),
    }
}
