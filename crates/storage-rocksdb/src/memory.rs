//! The memory of the engine, which grows with its files and the rate of writes, up to a limit.

use rocksdb::{Cache, WriteBufferManager};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const MIB: usize = 1 << 20;

/// Memory of an empty store, and the share of the size of its files that is added.
const BASE_BYTES: usize = 32 * MIB;
const FILES_DIVISOR: usize = 8;

/// The memtables hold at least this fraction of what was written between two calls of [`Memory::end_interval`]. A flush
/// creates and syncs several files whatever its size, so there should be only a few in a second.
const WRITTEN_DIVISOR: usize = 8;
/// Share of the memory for memtables.
const WRITE_BUFFERS_DIVISOR: usize = 3;

/// Larger memtables make inserts slower, and a restart longer.
const WRITE_BUFFERS_BYTES_MAX: usize = 96 * MIB;

/// RocksDB divides a cache once, into a power of two of shards with at least 32 MiB, and large blocks evict each other in
/// small shards. The crate `rocksdb` cannot set their number, so the cache is created small and resized. This size gives
/// two shards.
const CREATED_BYTES_MIN: usize = 127 * MIB;
/// The table of a cache has room for some 15 times its created size in blocks of 8 KiB (`CalcMaxUsableLength`), and
/// evicts beyond that. A large store gets room for twice the cache that it needs when it is opened.
const CREATED_DIVISOR: usize = 8;

/// The block cache and the memtables of all column families. The memtables are charged to the cache.
pub(crate) struct Memory {
    pub(crate) cache: Cache,
    pub(crate) write_buffers: WriteBufferManager,
    limit: usize,
    files_bytes: AtomicUsize,
    reserved: AtomicUsize,
    /// Bytes written in this interval, and in the one before.
    written: AtomicUsize,
    written_before: AtomicUsize,
}

impl Memory {
    pub(crate) fn new(limit: usize, files_bytes: u64) -> Memory {
        let limit = limit.max(16 * MIB);
        let needed = bytes_for_files(usize::try_from(files_bytes).unwrap_or(usize::MAX)).min(limit);
        let created = (needed / CREATED_DIVISOR).max(CREATED_BYTES_MIN).min(limit);
        // 0: the cache holds blocks of all sizes and the charges of memtables, so there is no typical entry size.
        let cache = Cache::new_hyper_clock_cache(created, 0);
        // No stalls by this manager: writers wait only when RocksDB has too many memtables to flush.
        let write_buffers = WriteBufferManager::new_write_buffer_manager_with_cache(
            write_buffers_bytes(limit),
            false,
            cache.clone(),
        );
        let memory = Memory {
            cache,
            write_buffers,
            limit,
            files_bytes: AtomicUsize::new(0),
            reserved: AtomicUsize::new(0),
            written: AtomicUsize::new(0),
            written_before: AtomicUsize::new(0),
        };
        memory.set_files_bytes(files_bytes);
        memory
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the size that the memtables can reach.
    pub(crate) fn write_buffers_bytes_max(&self) -> usize {
        write_buffers_bytes(self.limit)
    }

    fn set_files_bytes(&self, bytes: u64) {
        self.files_bytes
            .store(usize::try_from(bytes).unwrap_or(usize::MAX), Relaxed);
        self.resize();
    }

    pub(crate) fn add_written(&self, bytes: usize) {
        let before = self.written.fetch_add(bytes, Relaxed);
        // Follows a burst before its interval ends.
        if before / BASE_BYTES != before.wrapping_add(bytes) / BASE_BYTES {
            self.resize();
        }
    }

    /// Gives the memtables their largest size until the next interval has ended. With small ones, a large delete causes
    /// compactions that take as much CPU time as the delete itself.
    pub(crate) fn expect_burst(&self) {
        self.written
            .fetch_max(WRITE_BUFFERS_BYTES_MAX * WRITTEN_DIVISOR, Relaxed);
        self.resize();
    }

    /// Called every few seconds.
    pub(crate) fn end_interval(&self, files_bytes: u64) {
        self.written_before.store(self.written.swap(0, Relaxed), Relaxed);
        self.set_files_bytes(files_bytes);
    }

    /// Leaves a part of the limit to the caller's cache.
    pub(crate) fn reserve(&self, bytes: usize) {
        self.reserved.store(bytes, Relaxed);
        self.resize();
    }

    fn resize(&self) {
        let written = self.written.load(Relaxed).max(self.written_before.load(Relaxed));
        let for_writes = (written / WRITTEN_DIVISOR).min(WRITE_BUFFERS_BYTES_MAX) * WRITE_BUFFERS_DIVISOR;
        let for_files = bytes_for_files(self.files_bytes.load(Relaxed));
        let wanted = for_files.max(for_writes).min(self.limit);
        let left = self.limit
            - self
                .reserved
                .load(Relaxed)
                .min(storage::reservable_bytes(self.limit));
        // Clones refer to the same cache.
        self.cache.clone().set_capacity(wanted.min(left));
        self.write_buffers
            .set_buffer_size(write_buffers_bytes(wanted).min(left / 3 * 2));
    }
}

fn bytes_for_files(files_bytes: usize) -> usize {
    BASE_BYTES + files_bytes / FILES_DIVISOR
}

fn write_buffers_bytes(memory: usize) -> usize {
    (memory / WRITE_BUFFERS_DIVISOR).min(WRITE_BUFFERS_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memtables_grow_with_the_files_and_stay_within_what_is_left() {
        let memory = Memory::new(256 * MIB, 0);
        assert_eq!(memory.write_buffers.get_buffer_size(), 32 * MIB / 3);
        memory.set_files_bytes(u64::MAX);
        assert_eq!(memory.write_buffers.get_buffer_size(), 256 * MIB / 3);
        memory.reserve(usize::MAX);
        assert_eq!(memory.write_buffers.get_buffer_size(), 128 * MIB / 3 * 2);
    }

    #[test]
    fn an_expected_burst_gets_the_largest_memtables_within_the_limit() {
        for (limit, expected) in [(1024 * MIB, 96 * MIB), (60 * MIB, 20 * MIB)] {
            let memory = Memory::new(limit, 0);
            memory.expect_burst();
            assert_eq!(memory.write_buffers.get_buffer_size(), expected);
            (0..2).for_each(|_| memory.end_interval(0));
            assert_eq!(memory.write_buffers.get_buffer_size(), 32 * MIB / 3);
        }
    }

    #[test]
    fn memtables_follow_a_burst_of_writes_and_shrink_after_it() {
        let memory = Memory::new(1024 * MIB, 0);
        (0..320).for_each(|_| memory.add_written(MIB));
        assert_eq!(memory.write_buffers.get_buffer_size(), 40 * MIB);
        memory.end_interval(0);
        assert_eq!(memory.write_buffers.get_buffer_size(), 40 * MIB);
        memory.end_interval(0);
        assert_eq!(memory.write_buffers.get_buffer_size(), 32 * MIB / 3);
    }
}
