//! Finds out what a data directory contains, without changing it.
//!
//! Directories from before the placeholder existed may have been used by etcd after the import. If etcd hasn't run since,
//! the placeholder is added. If etcd ran last, its database is imported again. If both have accepted different writes, the
//! member refuses to start, and explains how to keep either copy.

use crate::data_dir::import::{self, Database, Import};
use crate::data_dir::log::Log;
use crate::data_dir::owner::{Comparison, Owner};
use crate::data_dir::store::Store;
use crate::data_dir::{Identity, KnownMembers, StoreOpener, marker, placeholder};
use crate::files::disk::{lock, open_existing};
use crate::files::error::{At, REJOIN, fail};
use crate::files::{Disk, Layout, Result};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use wal::Wal;

/// Where a member keeps its data.
#[derive(Clone)]
pub struct Options<'a> {
    /// The data directory.
    pub data_dir: &'a Path,
    /// The directory of the log, if it is not the default.
    pub wal_dir: Option<&'a Path>,
    /// Opens stores.
    pub open_store: StoreOpener,
    /// Carries out all changes.
    pub disk: Disk,
}

/// The data directory of a stopped member, locked against other processes.
pub struct DataDir {
    pub(crate) layout: Layout,
    pub(crate) open_store: StoreOpener,
    pub(crate) disk: Disk,
    pub(crate) state: State,
    /// The directory `member`, and etcd's database.
    pub(crate) locks: Vec<File>,
}

pub(crate) enum State {
    /// Has a placeholder or the marker, which may name the member.
    Quorate(Option<Identity>),
    /// Is empty or Quorate's, but has neither.
    Unmarked {
        store: Option<Box<Store>>,
        /// Whether an outdated database of etcd is in the way.
        has_database: bool,
    },
    /// Belongs to etcd. Any store in it is an outdated copy.
    Etcd(Box<Result<Import>>),
}

impl DataDir {
    /// Locks a data directory and determines its owner. Fails if it has data that neither program can continue safely.
    pub fn open(options: Options<'_>) -> Result<DataDir> {
        let layout = Layout::new(options.data_dir, options.wal_dir);
        layout.check_wal_dir()?;
        let mut locks = Vec::from_iter(lock_member(&layout)?);
        let path = layout.database();
        let state = match open_existing(&path)? {
            Some(file) if snapshot::is_placeholder(&file).at(&path)? => {
                let identity = placeholder::read_identity(&file, &path)?;
                check_complete(&layout, &options.open_store, identity.is_some())?;
                State::Quorate(identity)
            }
            Some(file) => {
                let state = with_database(&layout, &options.open_store, &file)?;
                locks.push(file);
                state
            }
            None => {
                let identity = marker::read(&layout)?;
                check_complete(&layout, &options.open_store, identity.is_some())?;
                if identity.is_some() {
                    State::Quorate(identity)
                } else {
                    let store = layout.current_store()?;
                    let store = store.map(|path| Store::open(&path, &options.open_store));
                    State::Unmarked {
                        store: store.transpose()?.map(Box::new),
                        has_database: false,
                    }
                }
            }
        };
        Ok(DataDir {
            layout,
            open_store: options.open_store,
            disk: options.disk,
            state,
            locks,
        })
    }

    /// Returns the members that etcd knew, if the directory belongs to etcd. Fails if it cannot be imported.
    pub(crate) fn etcd_members(&self) -> Result<Option<&KnownMembers>> {
        match &self.state {
            State::Etcd(import) => match &**import {
                Ok(import) => Ok(Some(&import.members)),
                Err(error) => fail!("{error}"),
            },
            State::Quorate(_) | State::Unmarked { .. } => Ok(None),
        }
    }
}

/// Locks the directory `member`, if it exists.
pub(crate) fn lock_member(layout: &Layout) -> Result<Option<File>> {
    let Some(member) = open_existing(&layout.member)? else {
        return Ok(None);
    };
    let inode = |found: std::fs::Metadata| (found.dev(), found.ino());
    // The log locks its own directory.
    if member.metadata().map(inode).ok() == layout.wal.metadata().map(inode).ok() {
        return Ok(None);
    }
    lock(&member, &layout.member)?;
    Ok(Some(member))
}

/// Rejects a directory of Quorate that has lost its log or its store. The member would otherwise start as an empty one.
fn check_complete(layout: &Layout, open_store: &StoreOpener, had_log: bool) -> Result<()> {
    let (member, wal) = (layout.member.display(), layout.wal.display());
    match (layout.current_store()?, Wal::exists(&layout.wal).at(&layout.wal)?) {
        (Some(_), true) => Ok(()),
        (Some(store), false) if had_log || Store::open(&store, open_store)?.applied.index.0 > 0 => fail!(
            "{member} has a store, but there is no raft log in {wal}; check --wal-dir and its mount. If the log is \
             lost, or a restore was interrupted, restore a snapshot, or rebuild this member from the others: {REJOIN}"
        ),
        (None, false) if layout.unfinished_store().exists() => {
            fail!("a restore into {member} was interrupted; empty the data directory, and restore again")
        }
        (_, false) => Ok(()),
        (None, true) => match Log::read(&layout.wal)?.map_or(0, |log| log.contents().marker.index) {
            // The log has every entry, so the store can be rebuilt.
            0 => Ok(()),
            first => fail!(
                "the raft log in {wal} begins after entry {first}, but {member} has neither a store nor a database; \
                 check --data-dir and its mount. If they are lost, rebuild this member from the others: {REJOIN}"
            ),
        },
    }
}

/// Returns the state of a directory in which `file` is not a placeholder.
fn with_database(layout: &Layout, open_store: &StoreOpener, file: &File) -> Result<State> {
    let locked = lock(file, &layout.database());
    let plan = |database: Result<Database>, log: Option<&Log>| {
        let import = database.and_then(|database| match log {
            Some(log) => Import::plan(layout, database, log),
            None => fail!(
                "there is no raft log in {}; check --wal-dir",
                layout.wal.display()
            ),
        });
        import.map_err(|error| import::explain(layout, error))
    };
    let Some(store) = layout.current_store()? else {
        let import = match locked.and_then(|()| Log::read(&layout.wal)) {
            Ok(log) => plan(Database::select(layout, file, log.as_ref()), log.as_ref()),
            Err(error) => plan(Err(error), None),
        };
        return Ok(State::Etcd(Box::new(import)));
    };

    locked?;
    let Some(log) = Log::read(&layout.wal)? else {
        fail!(
            "{} has data, but there is no raft log in {}; check --wal-dir and its mount",
            layout.member.display(),
            layout.wal.display()
        );
    };
    let store = Box::new(Store::open(&store, open_store)?);
    let by_etcd = log.inspection.written_last_by_etcd;
    // Only `snapshot save` appends a hash.
    let is_snapshot = || {
        File::open(layout.database())
            .is_ok_and(|mut file| snapshot::verify_hash(&mut file, &|_, _| {}).is_ok())
    };
    if !by_etcd && is_snapshot() {
        fail!(
            "{database} is a snapshot, and copying it there restores nothing. To restore it, run `quorateutl snapshot restore \
             {database} --data-dir NEW` with this member's --name and --initial-* flags, and start on NEW. To keep the \
             present data, move that file elsewhere",
            database = layout.database().display(),
        );
    }
    let database = Database::select(layout, file, Some(&log));
    let owner = match &database {
        Ok(database) => Comparison::new(database, &store)?.owner(log.contents(), by_etcd),
        Err(_) if by_etcd => Err("etcd ran last, but its database cannot be read"),
        // For example, that of an interrupted conversion. It is kept.
        Err(_) => Ok(Owner::Quorate),
    };
    match owner {
        // The store is given up only for a database that can replace it.
        Ok(Owner::Etcd) => Ok(State::Etcd(Box::new(Ok(plan(database, Some(&log))?)))),
        Ok(Owner::Quorate) => Ok(State::Unmarked {
            store: Some(store),
            has_database: true,
        }),
        Err(reason) => fail!(
            "etcd and Quorate have both run on {member}, and {reason}. If the cluster has other healthy members, \
             remove this one and add it again with an empty directory. Otherwise copy the directory, and choose: to \
             keep Quorate's data, move {database} elsewhere; to keep etcd's, restore that file with quorateutl \
             snapshot restore --skip-hash-check",
            member = layout.member.display(),
            database = layout.database().display(),
        ),
    }
}
