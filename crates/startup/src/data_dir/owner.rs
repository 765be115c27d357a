//! Decides between a database of etcd and a store in the same directory.
//!
//! Both programs continue one log, so the state of the program that wrote to it last is current. The other state is
//! given up only if it is a part of the same history.

use crate::bugs::DataDirBug;
use crate::data_dir::import::Database;
use crate::data_dir::log::{last_index, term_at};
use crate::data_dir::store::Store;
use crate::files::Result;
use crate::files::error::At;
use model::{EventKind, RevisionKey};
use mvcc::Read;
use std::cmp::Ordering;
use support::seeded_bugs::seeded_bug;
use wal::Recovered;

/// The program whose state is current.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owner {
    Etcd,
    Quorate,
}

/// How far a state has applied the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Position {
    pub(crate) index: u64,
    pub(crate) revision: i64,
}

/// A database and a store, side by side.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison {
    pub(crate) database: Position,
    pub(crate) store: Position,
    pub(crate) store_term: u64,
    /// Whether they differ in a revision that both have.
    pub(crate) revisions_differ: bool,
}

impl Comparison {
    pub(crate) fn new(database: &Database, store: &Store) -> Result<Comparison> {
        let (newest, compacted) = database.reader.position().at(&database.path)?;
        let view = store.keys.view();
        let common = compacted.max(view.compacted()).0 + 1..=newest.min(view.revision()).0;
        let mut hashes = [0, 0];
        let mut add = |side: usize, at: RevisionKey, kv: &[u8]| {
            if common.contains(&at.main.0) && !kv.is_empty() {
                let hash = crc32c::crc32c_append(hashes[side], &at.main.0.to_be_bytes());
                hashes[side] = crc32c::crc32c_append(hash, kv);
            }
        };
        if !common.is_empty() {
            let versions = database.reader.versions(|at, _: EventKind, kv| add(0, at, kv));
            versions.at(&database.path)?;
            let versions = view.export(|at, _, kv| {
                add(1, at, kv);
                Ok::<_, mvcc::Error>(())
            });
            versions.at(&store.path)?;
        }
        Ok(Comparison {
            database: Position {
                index: database.index,
                revision: newest.0,
            },
            store: Position {
                index: store.applied.index.0,
                revision: view.revision().0,
            },
            store_term: store.applied.term.0,
            revisions_differ: hashes[0] != hashes[1],
        })
    }

    /// Returns the owner, or the reason why the two states may be different histories.
    #[seeded_bug(DataDirBug::OutdatedStoreUsed, return Ok(Owner::Quorate))]
    pub(crate) fn owner(&self, log: &Recovered, written_last_by_etcd: bool) -> Result<Owner, &'static str> {
        let Comparison { database, store, .. } = *self;
        let by_revision = database.revision.cmp(&store.revision);
        let is_in_order = by_revision == Ordering::Equal || by_revision == database.index.cmp(&store.index);
        if self.revisions_differ || !is_in_order {
            return Err("they have different writes");
        }
        if !written_last_by_etcd {
            return match database.index <= store.index {
                true => Ok(Owner::Quorate),
                false => Err("etcd has applied entries that the raft log may have lost"),
            };
        }
        let is_other_term = term_at(log, store.index).is_some_and(|term| term != self.store_term);
        match store.index > last_index(log) || is_other_term {
            true => Err("etcd's raft log does not continue the store"),
            false => Ok(Owner::Etcd),
        }
    }
}
