//! `convert`: changes the storage engine of a stopped member.

use super::revert::check_owner;
use crate::directory::{Directory, in_use, wait};
use crate::{Result, cli, log, progress};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use startup::data_dir::{DataDir, Disk, Error, Options, StoreOpener};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use storage::Backend;
use storage_engines::Engines;
use support::member_dir;

pub(crate) fn run(flags: &cli::Convert, timeout: Duration, engines: Engines) -> Result<Summary> {
    let (data_dir, engine) = (&flags.member.data_dir, flags.storage_backend);
    if !member_dir::path(data_dir).is_dir() {
        let data_dir = data_dir.display();
        return Err(Failure::error(format!(
            "{data_dir} is not a data directory: it has no directory named member"
        )));
    }
    if let Directory::Quorate(_) = Directory::find(data_dir, engines)? {
        check_owner(&member_dir::path(data_dir))?;
    }
    let filled = Arc::new(OnceLock::new());
    let open_new: StoreOpener = {
        let filled = filled.clone();
        Arc::new(move |path| {
            engine
                .open(path)
                .inspect(|store| drop(filled.set(Arc::downgrade(store))))
        })
    };
    let (data_dir, wal_dir) = (data_dir.clone(), flags.member.wal_dir.clone());
    let converted = unless_stuck(&filled, move || {
        let options = Options {
            data_dir: &data_dir,
            wal_dir: wal_dir.as_deref(),
            open_store: crate::engine::opener(engines),
            disk: Disk::default(),
        };
        let mut locked = &data_dir;
        let converted = wait(timeout, || {
            match DataDir::open(options.clone()).and_then(|dir| dir.convert(engine.name(), &open_new, step)) {
                Err(Error::InUse(path)) => {
                    locked = wal_dir
                        .as_ref()
                        .filter(|wal_dir| path.starts_with(wal_dir))
                        .unwrap_or(&data_dir);
                    Ok(None)
                }
                converted => converted.map(Some).map_err(Failure::error),
            }
        })?;
        converted.ok_or_else(|| in_use(locked))
    })?;
    let backend = ("storage-backend", engine.name());
    match &converted {
        Some(store) => log(
            "info",
            "converted the store; start the member with this --storage-backend",
            &[
                backend,
                ("revision", &store.revision.to_string()),
                ("hash", &store.hash.to_string()),
                ("size", &ctl::go::bytes(store.bytes)),
                ("entries-only-in-the-log", &store.unapplied_entries.to_string()),
            ],
        ),
        None => log("info", "the store already has this storage engine", &[backend]),
    }
    Ok(Summary::data(
        json!({"changed": converted.is_some(), "storageBackend": engine.name()}),
    ))
}

/// Runs `convert`, and fails if the store that it has `filled` stalls after an error. RocksDB would wait for ever for a full
/// disk to have ample space again. A conversion may end at any moment, so the program simply exits.
fn unless_stuck<T: Send + 'static>(
    filled: &OnceLock<Weak<dyn Backend>>,
    convert: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || drop(sender.send(convert())));
    loop {
        match receiver.recv_timeout(Duration::from_secs(1)) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Disconnected) => return Err(Failure::error("the conversion has failed")),
            Err(RecvTimeoutError::Timeout) => {}
        }
        let trouble = filled.get().and_then(Weak::upgrade).map(|store| store.trouble());
        if trouble.is_some_and(|trouble| trouble.errors > 0 && trouble.is_stalled) {
            return Err(Failure::error(
                "the new store cannot be written, probably because the disk is full; the old store stays in use. Free some \
                 space, and run the command again",
            ));
        }
    }
}

/// Shows a step as a bar, or without a terminal as a line.
fn step(label: &'static str) -> snapshot::Progress {
    if !ctl::progress::is_visible() {
        log("info", "converting the store", &[("step", label)]);
    }
    progress::bar(label)
}
