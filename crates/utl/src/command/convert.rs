//! `convert`: changes the storage engine of a stopped member.

use super::revert::check_owner;
use crate::directory::{Directory, in_use, open_store, wait};
use crate::{Result, cli, log, progress};
use ctl::Failure;
use data_dir::{DataDir, Disk, Error, Options, StoreOpener};
use std::sync::Arc;
use std::time::Duration;

pub fn run(flags: &cli::Convert, timeout: Duration) -> Result {
    let (data_dir, engine) = (&flags.member.data_dir, flags.storage_backend);
    if let Directory::Quorate(_) = Directory::find(data_dir)? {
        check_owner(&data_dir.join("member"))?;
    }
    let options = Options {
        data_dir,
        wal_dir: flags.member.wal_dir.as_deref(),
        open_store: Arc::new(open_store),
        disk: Disk::default(),
    };
    let open_new: StoreOpener = Arc::new(move |path| engine.open(path));
    let converted = wait(timeout, || {
        match DataDir::open(options.clone()).and_then(|dir| dir.convert(engine.name(), &open_new, step)) {
            Err(Error::InUse(_)) => Ok(None),
            converted => converted.map(Some).map_err(Failure::error),
        }
    })?;
    let backend = ("storage-backend", engine.name());
    match converted.ok_or_else(|| in_use(data_dir))? {
        Some(store) => log(
            "info",
            "converted the store; start the member with this --storage-backend",
            &[
                backend,
                ("revision", &store.revision.to_string()),
                ("hash", &store.hash.to_string()),
                ("size", &ctl::go::bytes(store.bytes)),
            ],
        ),
        None => log("info", "the store already has this storage engine", &[backend]),
    }
    Ok(())
}

/// Shows a step as a bar, or without a terminal as a line.
fn step(label: &'static str) -> backup::Progress {
    if !ctl::progress::is_visible() {
        log("info", "converting the store", &[("step", label)]);
    }
    progress::bar(label)
}
