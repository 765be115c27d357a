//! `downgrade`

use crate::cli::Downgrade;
use crate::directory::Directory;
use crate::{Result, log, progress};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use startup::data_dir::check_log_for_downgrade;
use std::time::Duration;
use storage_engines::Engines;

pub fn run(flags: &Downgrade, timeout: Duration, engines: Engines) -> Result<Summary> {
    let shown = flags.data_dir.display().to_string();
    let Directory::Quorate(store) = Directory::find(&flags.data_dir, engines)? else {
        return Err(Failure::error(format!(
            "{shown} is a data directory of etcd: to convert it for another version of etcd, use quorateutl migrate"
        )));
    };
    let backend = store.open(timeout)?;
    let rows = backend.snapshot().map_err(Failure::error)?;
    if !check_log_for_downgrade(&flags.data_dir, flags.wal_dir.as_deref(), &*rows).map_err(Failure::error)? {
        log(
            "warn",
            "found no raft log, and cannot tell whether earlier versions can apply it; check --wal-dir",
            &[("path", &shown)],
        );
    }
    drop(rows);
    let before = mvcc::format_of(&*backend).map_err(Failure::error)?;
    let converting = progress::bar("converting");
    mvcc::downgrade(&*backend).map_err(Failure::error)?;
    drop(converting);
    let message = match before == mvcc::FORMAT_INITIAL {
        true => "earlier versions can already read the store",
        false => "converted the store for earlier versions",
    };
    log(
        "info",
        message,
        &[
            ("path", &shown),
            ("store-format", &mvcc::FORMAT_INITIAL.to_string()),
        ],
    );
    Ok(Summary::data(
        json!({"changed": before != mvcc::FORMAT_INITIAL, "storeFormat": mvcc::FORMAT_INITIAL}),
    ))
}
