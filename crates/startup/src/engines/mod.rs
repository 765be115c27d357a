//! Moves the rows of a store from one storage engine to another.
//!
//! Members with the same engine exchange its files. Other members exchange a file of rows: the sender calls [`export`],
//! and the receiver [`import`]. [`DataDir::convert`](crate::data_dir::DataDir::convert) changes the engine of a stopped
//! member.

mod convert;
mod identify;
mod transfer;

pub use convert::Converted;
pub use identify::{engine_files, identify, is_valid_name, subdirectory};
pub use transfer::{export, import, name_of};

use storage::{Backend, Batch, ColumnFamily, Error, Result};

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum EngineBug {
        /// A converted store replaces the old one before its rows are durable.
        ConvertedNotFlushed,
        /// The link points to a converted store before the name of that is durable.
        ConvertedNameNotSynced,
        /// The old store is removed before the link to the converted one is durable.
        OldStoreRemovedEarly,
        /// A snapshot for another engine lacks the members.
        MembersNotExported,
    }
}

/// Size at which a batch is written.
const BATCH_BYTES: usize = 256 << 10;

/// Writes rows to a new store, in small batches of one column family each.
struct Loader<'a> {
    store: &'a dyn Backend,
    family: ColumnFamily,
    batch: Batch,
    longest_key: usize,
}

impl<'a> Loader<'a> {
    fn new(store: &'a dyn Backend) -> Loader<'a> {
        Loader {
            store,
            family: ColumnFamily::ALL[0],
            batch: Batch::new(),
            longest_key: 0,
        }
    }

    fn push(&mut self, family: ColumnFamily, key: &[u8], value: &[u8]) -> Result<()> {
        if family != self.family || self.batch.bytes() >= BATCH_BYTES {
            self.write()?;
            self.family = family;
        }
        self.longest_key = self.longest_key.max(key.len());
        self.batch.put(family, key.to_vec(), value.to_vec());
        Ok(())
    }

    /// Writes the rows that wait.
    fn write(&mut self) -> Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        // An engine may store keys beyond its limit, so only a failed write counts.
        let (bytes, max) = (self.longest_key, self.store.key_bytes_max());
        match self.store.write(std::mem::take(&mut self.batch)) {
            Err(error) if bytes > max => Err(Error::Engine(format!(
                "{error}; a stored key has {bytes} bytes, but {} allows {max}; delete the key and compact its history, or \
                 use another engine",
                self.store.name().unwrap_or("this engine")
            ))),
            written => written,
        }
    }
}
