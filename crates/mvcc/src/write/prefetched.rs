//! Rows that were read for the writer before its requests need them.

use crate::format::Row;
use crate::read::version::LOG_LOOKUPS_MAX;
use bytes::Bytes;
use model::RevisionKey;
use std::collections::HashMap;
use storage::{ColumnFamily, Snapshot};

/// Rows of `current` in the state that the uncommitted changes build on. `None` stands for a key without a row.
#[derive(Default)]
pub(crate) struct PrefetchedRows(HashMap<Bytes, Option<Bytes>>);

impl PrefetchedRows {
    /// Reads the rows of `keys` together, and brings values that are in `log` only into the engine's cache. The request
    /// that needs a row reports its error.
    pub(crate) fn read(&mut self, snapshot: &dyn Snapshot, keys: &[Bytes]) {
        let wanted: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let mut separated: Vec<[u8; RevisionKey::LEN]> = Vec::new();
        snapshot.get_many(ColumnFamily::Current, &wanted, &mut |position, row| {
            let Ok(row) = row else { return };
            if let Some(Ok(row)) = row.map(Row::parse)
                && row.separated_kv_len.is_some()
            {
                separated.extend(row.at().map(|at| at.encode()));
            }
            self.0
                .insert(keys[position].clone(), row.map(Bytes::copy_from_slice));
        });
        for part in separated.chunks(LOG_LOOKUPS_MAX) {
            let wanted: Vec<&[u8]> = part.iter().map(|key| &key[..]).collect();
            snapshot.get_many(ColumnFamily::Log, &wanted, &mut |_, _| {});
        }
    }

    /// Returns `None` for a key that was not read.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.0.get(key).cloned()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}
