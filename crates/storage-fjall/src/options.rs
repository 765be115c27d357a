//! Configuration of fjall, with the reason for each setting.

use fjall::config::{BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry};
use fjall::{Database, DatabaseBuilder, KeyspaceCreateOptions};
use std::path::Path;
use storage::ColumnFamily;

const MIB: u64 = 1 << 20;

/// Options of the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// Total memory in bytes, at least 16 MiB. Half is for the block cache. A quarter is for active memtables, and
    /// another quarter for those being written out. The size of memtables is fixed when the store is created.
    pub memory_bytes: u64,
    /// Threads that write memtables and compact, at least 1.
    pub worker_threads: u16,
    /// Maximum number of open files.
    pub open_files_max: u16,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            memory_bytes: 64 * MIB,
            worker_threads: 2,
            open_files_max: 512,
        }
    }
}

impl Options {
    fn memory_bytes(&self) -> u64 {
        self.memory_bytes.max(16 * MIB)
    }

    pub(crate) fn store(&self, path: &Path) -> DatabaseBuilder<Database> {
        Database::builder(path)
            .cache_size(self.memory_bytes() / 2)
            .worker_threads(usize::from(self.worker_threads.max(1)))
            .max_cached_files(Some(usize::from(self.open_files_max.max(64))))
            // The least that fjall accepts. Its default keeps 512 MiB of journals, whatever the size of the data.
            .max_journaling_size(64 << 20)
            // `flush` makes the journal durable. Before that it need not even reach the kernel.
            .manual_journal_persist(true)
    }

    pub(crate) fn family(&self, family: ColumnFamily) -> KeyspaceCreateOptions {
        let share = self.memory_bytes() / 4 / 16;
        let options = KeyspaceCreateOptions::default().manual_journal_persist(true);
        // These are read in sequence, or by keys that are known to exist, so a filter would only cost.
        let unfiltered = || FilterPolicy::disabled();
        match family {
            // Each write first reads the key, to find out whether it creates or replaces it.
            ColumnFamily::Current => {
                let bloom = FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(10.0));
                options
                    .max_memtable_size(5 * share)
                    .filter_policy(FilterPolicy::all(bloom))
            }
            ColumnFamily::Log => options.max_memtable_size(5 * share).filter_policy(unfiltered()),
            ColumnFamily::Versions => options.max_memtable_size(2 * share).filter_policy(unfiltered()),
            _ => options.max_memtable_size(share * 2 / 3),
        }
    }
}
