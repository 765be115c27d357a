//! `revert`: converts the data directory of a stopped member so that etcd continues as the same member.

use crate::directory::{Directory, in_use, wait};
use crate::{Result, cli, log, progress};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use startup::data_dir::{DataDir, Disk, Error, Options};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use storage_engines::Engines;
use support::member_dir;

pub(crate) fn run(flags: &cli::Revert, timeout: Duration, engines: Engines) -> Result<Summary> {
    if let Directory::Quorate(_) = Directory::find(&flags.data_dir, engines)? {
        check_owner(&member_dir::path(&flags.data_dir))?;
    }
    let options = Options {
        data_dir: &flags.data_dir,
        wal_dir: flags.wal_dir.as_deref(),
        open_store: crate::engine::opener(engines),
        disk: Disk::default(),
    };
    let reverted = wait(timeout, || {
        match DataDir::open(options.clone()).and_then(|dir| dir.revert_with_progress(progress::bar)) {
            Err(Error::InUse(_)) => Ok(None),
            reverted => reverted.map(Some).map_err(Failure::error),
        }
    })?;
    let version = reverted.ok_or_else(|| in_use(&flags.data_dir))?;
    let version = version.map(|version| version.major_minor());
    match &version {
        Some(version) => log(
            "info",
            "converted the data directory; start etcd with the same flags",
            &[("etcd-version", version)],
        ),
        None => log("info", "the data directory already belongs to etcd", &[]),
    }
    Ok(Summary::data(
        json!({"changed": version.is_some(), "etcdVersion": version}),
    ))
}

/// Rejects another user than the server's, which could not read the new files.
pub(crate) fn check_owner(member: &Path) -> Result {
    let found =
        fs::metadata(member).map_err(|error| Failure::error(format!("{}: {error}", member.display())))?;
    let owner = found.uid();
    match owner == rustix::process::geteuid().as_raw() {
        true => Ok(()),
        false => Err(Failure::error(format!(
            "{} belongs to user {owner}: run this command with sudo -u '#{owner}'",
            member.display()
        ))),
    }
}
