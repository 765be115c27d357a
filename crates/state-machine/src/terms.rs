//! The row with the terms of the applied log, which proves the history of a store. Snapshots carry it to other members.
//! Earlier versions keep the row, but do not add to it.
//!
//! The row is `terms` in the `meta` column family. For each of the last 128 terms, it has the term, its first and last
//! index, and the index of its first command or 0 (8 bytes each), then the checksum of that command (4), and whether the
//! first index begins the term (1). Integers are big-endian. Once the last term has a command, it reaches to the applied
//! index. A rollback to etcd discards the row.

use crate::lineage::{Lineage, Terms};
use crate::{ConsistentIndex, Error};
use bytes::Bytes;
use storage::{Batch, ColumnFamily, Snapshot};

const ROW: &[u8] = b"terms";

/// The terms that a state machine has applied.
pub(crate) struct AppliedTerms {
    terms: Terms,
    has_changed: bool,
}

/// The terms as of an entry. Later entries have the same term, until this value is replaced.
#[derive(Clone, Default)]
pub(crate) struct StoredTerms {
    row: Bytes,
    index: u64,
    term: u64,
}

impl AppliedTerms {
    pub(crate) fn load(rows: &dyn Snapshot, applied: &ConsistentIndex) -> Result<AppliedTerms, Error> {
        let row = rows.get(ColumnFamily::Meta, ROW)?.unwrap_or_default();
        // Without the row, comparisons only have less evidence.
        let terms = Terms::decode(&row, (applied.index.0, applied.term.0)).unwrap_or_default();
        let has_changed = false;
        Ok(AppliedTerms { terms, has_changed })
    }

    /// Adds the entry after `previous`. A command is identified by its request ID.
    pub(crate) fn push(&mut self, previous: &ConsistentIndex, term: u64, request: Option<u64>) {
        let (entry, id) = ((previous.index.0 + 1, term), request.map(u64::to_be_bytes));
        self.has_changed |= self
            .terms
            .push(previous.term.0, entry, id.as_ref().map(|id| &id[..]));
    }

    /// Adds the row to the batch that ends at `applied`, if it has changed. Returns it in that case.
    pub(crate) fn store(&mut self, batch: &mut Batch, applied: &ConsistentIndex) -> Option<StoredTerms> {
        let stored = std::mem::take(&mut self.has_changed).then(|| self.as_of(applied))?;
        batch.put(ColumnFamily::Meta, ROW, stored.row.clone());
        Some(stored)
    }

    pub(crate) fn as_of(&self, applied: &ConsistentIndex) -> StoredTerms {
        StoredTerms {
            row: self.terms.encode().into(),
            index: applied.index.0,
            term: applied.term.0,
        }
    }
}

impl StoredTerms {
    /// Returns the lineage and the last term of a store that had applied `index` before this value was read.
    pub(crate) fn lineage(&self, index: u64) -> (Lineage, u64) {
        let mut lineage = Lineage::at(index.max(self.index));
        lineage.terms = Terms::decode(&self.row, (lineage.head, self.term)).unwrap_or_default();
        (lineage, self.term)
    }
}

/// Reads the lineage of a store. It lacks the founding, which is not in the store.
pub fn load_lineage(rows: &dyn Snapshot) -> Result<Lineage, Error> {
    let applied = ConsistentIndex::load(rows)?;
    Ok(AppliedTerms::load(rows, &applied)?.as_of(&applied).lineage(0).0)
}
