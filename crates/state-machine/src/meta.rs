//! Rows of the meta column family that record the applied index. They are written in the same batch as the effects of
//! the entries. If they were written separately, a crash between the two writes would skip entries (etcd #13766) or
//! apply them twice (etcd #14685), and this member would diverge from the others.

use crate::Error;
use bytes::Bytes;
use model::{LogIndex, Term};
use storage::{Backend, Batch, ColumnFamily, Snapshot};

const INDEX: &[u8] = b"applied_index";
const TERM: &[u8] = b"applied_term";
const CONFIGURATION: &[u8] = b"configuration";

/// Position up to which the log has been applied.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ConsistentIndex {
    /// Index of the last applied entry; 0 before the first.
    pub index: LogIndex,
    /// Term of that entry.
    pub term: Term,
    /// Raft configuration after that entry, opaque to this crate.
    pub configuration: Bytes,
}

impl ConsistentIndex {
    /// Loads the position from a snapshot of the store.
    pub fn load(rows: &dyn Snapshot) -> Result<ConsistentIndex, Error> {
        let number = |key: &[u8], name| decode(rows.get(ColumnFamily::Meta, key)?, name);
        Ok(ConsistentIndex {
            index: LogIndex(number(INDEX, "applied_index")?),
            term: Term(number(TERM, "applied_term")?),
            configuration: rows.get(ColumnFamily::Meta, CONFIGURATION)?.unwrap_or_default(),
        })
    }

    /// Returns the index up to which the store would have applied the log after a crash now, or a lower one.
    pub fn load_durable(store: &dyn Backend) -> Result<LogIndex, Error> {
        let value = store.get_durable(ColumnFamily::Meta, INDEX)?;
        Ok(LogIndex(decode(value, "applied_index")?))
    }

    /// Adds the rows to a batch. `with_configuration` must be set if the configuration has changed.
    pub fn store(&self, batch: &mut Batch, with_configuration: bool) {
        self.store_changed(batch, true, with_configuration);
    }

    /// Adds the index to a batch, and the other rows if they have changed.
    pub(crate) fn store_changed(&self, batch: &mut Batch, with_term: bool, with_configuration: bool) {
        let number = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
        batch.put(ColumnFamily::Meta, INDEX, number(self.index.0));
        if with_term {
            batch.put(ColumnFamily::Meta, TERM, number(self.term.0));
        }
        if with_configuration {
            batch.put(ColumnFamily::Meta, CONFIGURATION, self.configuration.clone());
        }
    }
}

/// Decodes a number; 0 if there is no row.
fn decode(value: Option<Bytes>, name: &'static str) -> Result<u64, Error> {
    match value.as_deref().map(<[u8; 8]>::try_from) {
        None => Ok(0),
        Some(Ok(value)) => Ok(u64::from_be_bytes(value)),
        Some(Err(_)) => Err(Error::Meta(name)),
    }
}
