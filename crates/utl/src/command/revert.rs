//! `revert`: converts the data directory of a stopped member so that etcd continues as the same member.
//!
//! There are three steps: write etcd's database, exchange the log, and remove the store. Quorate can start after a crash
//! at any point. It ignores the database while it has a store, imports it otherwise, and reads both kinds of log.

use crate::directory::{Directory, open_database};
use crate::{Result, cli, log};
use apply::ConsistentIndex;
use ctl::Failure;
use membership::{Cluster, Member, Version};
use model::{ClusterId, Revision};
use raft_engine::consensus::HardState;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use support::fs::{sync_dir, sync_parent};
use wal::{Metadata, Recovered, SnapshotMarker, Wal};

/// Advice for a member that was killed while it joined or installed a snapshot.
const INCOMPLETE: &str =
    "the store does not match the raft log: start quorate, wait until it is ready, and stop it again";

pub fn run(flags: &cli::Revert, timeout: Duration) -> Result {
    let Directory::Quorate(store_dir) = Directory::find(&flags.data_dir)? else {
        log("info", "the data directory already belongs to etcd", &[]);
        return Ok(());
    };
    let member = flags.data_dir.join("member");
    check_owner(&member)?;
    let wal_dir = flags.wal_dir.clone().unwrap_or_else(|| member.join("wal"));
    let wal_dir = wal_dir.canonicalize().map_err(failed(&wal_dir))?;
    let (store, writer) =
        mvcc::Store::open(store_dir.open(timeout)?, mvcc::Options::default()).map_err(Failure::error)?;
    let recovered = Wal::read(&wal_dir)
        .map_err(Failure::error)?
        .ok_or_else(|| Failure::error("there is no raft log: check --wal-dir"))?;

    let view = store.view();
    let applied = ConsistentIndex::load(view.snapshot().as_ref()).map_err(Failure::error)?;
    let owner = Metadata::decode(&recovered.metadata).ok_or_else(|| Failure::error(INCOMPLETE))?;
    let cluster =
        apply::load_cluster(view.snapshot().as_ref(), ClusterId(owner.cluster)).map_err(Failure::error)?;
    let version = cluster.version().ok_or_else(|| Failure::error(INCOMPLETE))?;
    let remaining = log_after(recovered, &applied).ok_or_else(|| Failure::error(INCOMPLETE))?;
    let source = backup::Source {
        view: &view,
        applied: (applied.index, applied.term),
        configuration: &applied.configuration,
        // etcd 3.5 has no storage version.
        version: &if version < Version::new(3, 6) {
            String::new()
        } else {
            version.to_string()
        },
    };
    let snap = member.join("snap");
    write_snapshot(&snap, &source, &cluster, version).map_err(failed(&snap))?;
    verify(&snap.join("db"), &store, timeout)?;
    exchange_log(&wal_dir, &remaining).map_err(failed(&wal_dir))?;
    drop((view, store, writer));
    remove_store(&member).map_err(failed(&member))?;
    log(
        "info",
        "converted the data directory; start etcd with the same flags",
        &[("etcd-version", &version.major_minor())],
    );
    Ok(())
}

fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::error(format!("{}: {error}", path.display()))
}

/// Rejects another user than the server's, which could not read the new files.
fn check_owner(member: &Path) -> Result {
    let owner = fs::metadata(member).map_err(failed(member))?.uid();
    match owner == rustix::process::geteuid().as_raw() {
        true => Ok(()),
        false => Err(Failure::error(format!(
            "{} belongs to user {owner}: run this command with sudo -u '#{owner}'",
            member.display()
        ))),
    }
}

/// Returns the part of the log that the store lacks, with term and vote. `None` if the store is outside of the log.
fn log_after(mut log: Recovered, applied: &ConsistentIndex) -> Option<Recovered> {
    let last = log.entries.last();
    let (last_index, last_term) = last.map_or((log.marker.index, log.marker.term), |entry| {
        (entry.index, entry.term)
    });
    if !(log.marker.index..=last_index).contains(&applied.index.0) {
        return None;
    }
    let state = HardState::decode(log.hard_state)?.repaired(applied.index.0, last_index, last_term);
    log.hard_state = state.encode().into();
    log.entries.retain(|entry| entry.index > applied.index.0);
    log.marker = SnapshotMarker {
        index: applied.index.0,
        term: applied.term.0,
        conf_state: applied.configuration.clone(),
    };
    Some(log)
}

/// Writes etcd's database and its `.snap` file. Replaces those from before the migration, which are out of date.
fn write_snapshot(
    dir: &Path,
    source: &backup::Source<'_>,
    cluster: &Cluster,
    version: Version,
) -> io::Result<()> {
    create_empty_dir(dir)?;
    let layout = backup::compute_layout(source).map_err(io::Error::other)?;
    write_file(&dir.join("db"), |file| {
        backup::write(source, layout, file).map_err(io::Error::other)
    })?;
    let members: Vec<_> = cluster.members().map(Member::to_pb).collect();
    let removed: Vec<_> = cluster.removed().collect();
    let v2_store = membership::v2_store(&members, &removed, &version.to_string(), source.applied.0.0);
    let (name, contents) = backup::snap_file(source, v2_store);
    write_file(&dir.join(name), |file| file.write_all(&contents))
}

/// Reads the database back, because it is about to become the only copy on this member.
fn verify(path: &Path, store: &mvcc::Store, timeout: Duration) -> Result {
    let database = open_database(path, timeout)?;
    let written = database.hash_kv(Revision(0)).map_err(Failure::error)?;
    let expected = store.hash_kv(Revision(0)).map_err(Failure::error)?;
    match written.hash == expected.hash && database.check().map_err(Failure::error)?.is_empty() {
        true => Ok(()),
        false => Err(Failure::error(
            "the new database differs from the store; do not start etcd on this directory, add it as a new member instead",
        )),
    }
}

fn exchange_log(dir: &Path, log: &Recovered) -> io::Result<()> {
    let mut other = dir.as_os_str().to_owned();
    other.push(".revert");
    let other = PathBuf::from(other);
    create_empty_dir(&other)?;
    let (name, contents) = log.to_etcd_segment();
    write_file(&other.join(name), |file| file.write_all(&contents))?;
    renameat_with(CWD, &other, CWD, dir, RenameFlags::EXCHANGE)?;
    sync_parent(dir)?;
    fs::remove_dir_all(other)
}

/// Removes the current store last and with a rename, so that an older or partial store is never taken for it.
fn remove_store(member: &Path) -> io::Result<()> {
    let (member, link) = (member.canonicalize()?, member.join("store"));
    let current = link.canonicalize()?;
    for entry in fs::read_dir(&member)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_ours =
            name.starts_with("store.") || ["snapshots", "received", "received-etcd"].contains(&&*name);
        if is_ours && entry.path() != current {
            fs::remove_dir_all(entry.path())?;
        }
    }
    if link.is_symlink() {
        fs::remove_file(link)?;
    }
    sync_dir(&member)?;
    let unused = member.join("store.unfinished");
    fs::rename(current, &unused)?;
    sync_dir(&member)?;
    fs::remove_dir_all(unused)
}

fn create_empty_dir(dir: &Path) -> io::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::DirBuilder::new().mode(0o700).create(dir)?;
    sync_parent(dir)
}

/// Creates a private file durably.
fn write_file(path: &Path, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> io::Result<()> {
    let mut file = BufWriter::new(
        File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?,
    );
    fill(&mut file)?;
    file.into_inner()?.sync_all()?;
    sync_parent(path)
}
