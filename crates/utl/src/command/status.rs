//! `snapshot status`

use super::must_exist;
use crate::cli::Status;
use crate::directory::open_database;
use crate::{Result, log, print, progress};
use ctl::Failure;
use ctl::print::Summary;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

/// The size of a database without a checksum is a multiple of this.
const SECTOR_BYTES: u64 = 512;

pub(crate) fn run(flags: &Status, timeout: Duration) -> Result<Summary> {
    let [path] = &flags.args[..] else {
        return Err(Failure::arguments(
            "snapshot status requires exactly one argument",
        ));
    };
    must_exist(path)?;
    let database = open_database(path, timeout)?;
    let wrong = database.check().map_err(Failure::error)?;
    if !wrong.is_empty() {
        return Err(Failure::error(format!(
            "snapshot file integrity check failed. {} errors found.\n{}",
            wrong.len(),
            wrong.join("\n")
        )));
    }
    verify_checksum(path)?;
    let database = database.with_progress(progress::bar("reading"));
    let status = database.status().map_err(Failure::error)?;
    drop(database);
    Ok(print::status(&status))
}

/// The structure of the database does not reveal a changed key or value.
fn verify_checksum(path: &Path) -> Result {
    let verified = File::open(path)
        .map_err(snapshot::Error::Read)
        .and_then(|mut file| snapshot::verify_hash(&mut file, &progress::bar("verifying")));
    match verified {
        Err(snapshot::Error::NoHash) if path.metadata().is_ok_and(|file| file.len() % SECTOR_BYTES != 0) => {
            Err(Failure::error(format!(
                "snapshot file integrity check failed. {} is damaged: it was cut off, or something was appended to it",
                path.display()
            )))
        }
        Err(snapshot::Error::NoHash) => {
            let message = "the file has no checksum, so its contents were not verified; it is a copy of a database, or a \
                           snapshot that was cut off";
            log("warn", message, &[("path", &path.display().to_string())]);
            Ok(())
        }
        Err(snapshot::Error::Hash { .. }) => Err(Failure::error(format!(
            "snapshot file integrity check failed. {} is damaged: it does not match its SHA-256 checksum",
            path.display()
        ))),
        verified => verified.map_err(Failure::error),
    }
}
