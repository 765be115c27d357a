//! Configuration of RocksDB, with the reason for each setting.

use crate::memory::Memory;
use crate::tables::ActivePurge;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, ColumnFamilyDescriptor, DBCompressionType, LogLevel};
use storage::ColumnFamily;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// Options of the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// Limit of the memory in bytes, at least 16 MiB. The store takes 32 MiB and an eighth of the size of its files, or
    /// more during fast writes. A
    /// third of that, at most 96 MiB, is for unflushed writes (half as much again while a flush is slow). This also
    /// limits how much log a restart replays. The rest caches blocks, indexes and filters.
    pub memory_bytes: usize,
    /// Threads for compactions, at least 1. One more thread flushes.
    pub compaction_threads: u16,
    /// Maximum write rate of flushes and compactions in bytes per second, which leaves bandwidth for the raft log.
    /// `None` means no limit.
    pub background_bytes_per_second: Option<u64>,
    /// Maximum number of open files. Also limits the reads at startup, because a large store does not open every file
    /// first.
    pub open_files_max: u16,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            memory_bytes: 96 * MIB,
            compaction_threads: 2,
            background_bytes_per_second: Some(256 * MIB as u64),
            open_files_max: 512,
        }
    }
}

/// Resources shared by all column families, and the settings derived from them.
pub(crate) struct Settings {
    pub(crate) memory: Memory,
    pub(crate) purge: ActivePurge,
    /// Whether new files get indexes and filters in blocks of 4 KiB instead of one block each of some 200 KiB.
    partitioned: bool,
    options: Options,
}

/// Indexes and filters take some 0.75 % of the data. While they fit into half of the budget, unpartitioned ones are
/// best: a point read of a cached block takes 4 µs with them and 7 µs with partitioned ones
/// (examples/store_throughput). In a store larger than this many budgets, each cache miss would read a whole filter for
/// one key.
const PARTITIONED_MIN_BUDGETS: u64 = 64;

/// Number of L0 files that triggers a compaction in column families with random key order. RocksDB's default is 4.
const L0_FILES_TO_COMPACT: i32 = 8;

/// Size of the pieces in which flushes and compactions write, and refill period of their rate limiter. An fsync of the
/// raft log waits for all writes that the disk received before it. With 1 MiB and RocksDB's default of 100 ms, 25 MiB
/// arrived at once.
const SYNC_STEP_BYTES: u64 = 256 * KIB as u64;
const RATE_REFILL_MICROSECONDS: i64 = 5_000;

/// Files of the log do not overlap, so RocksDB moves them to lower levels without rewriting. Once no snapshot is older
/// than a file, RocksDB would still rewrite it, in case a snapshot has kept deleted rows in it. This setting prevents
/// that, so each value is written only once. Rows kept by a snapshot are removed by the next compaction there, or by
/// `defragment`.
const NO_BOTTOMMOST_REWRITE: &str = "bottommost_file_compaction_delay=4294967295";

/// Counts a file's index toward its size. Long keys that compress well would otherwise get an index that is many times
/// larger than the file, and that must be read as a whole.
const INDEX_COUNTS_TOWARD_SIZE: &str = "target_file_size_is_upper_bound=true";

impl Settings {
    /// Creates the settings for a store whose files currently take `files_bytes`.
    pub(crate) fn new(options: Options, files_bytes: u64) -> Settings {
        let memory = Memory::new(options.memory_bytes, files_bytes);
        Settings {
            partitioned: files_bytes / PARTITIONED_MIN_BUDGETS > memory.limit() as u64,
            memory,
            purge: ActivePurge::default(),
            options,
        }
    }

    /// Returns the database-wide options.
    pub(crate) fn store(&self) -> rocksdb::Options {
        let mut o = rocksdb::Options::default();
        o.create_if_missing(true);
        o.create_missing_column_families(true);
        o.set_paranoid_checks(true);
        // This makes it possible to run without a WAL: after a crash, all column families are at the same point in
        // time.
        o.set_atomic_flush(true);
        o.set_write_buffer_manager(&self.memory.write_buffers);
        // There is one writer.
        o.set_allow_concurrent_memtable_write(false);
        o.set_enable_write_thread_adaptive_yield(false);

        o.set_max_background_jobs(i32::from(self.options.compaction_threads.max(1)) + 1);
        if let Some(rate) = self.options.background_bytes_per_second {
            let rate = i64::try_from(rate.max(MIB as u64)).unwrap_or(i64::MAX);
            // Not the auto-tuned limiter: after some idle seconds it drops to a twentieth and needs minutes to recover,
            // in which writers wait for flushes.
            o.set_ratelimiter(rate, RATE_REFILL_MICROSECONDS, 10);
        }
        // Write steadily: one large write-back would delay the raft log's fsync. `O_DIRECT` would delay it even
        // less, but data that was just flushed or compacted would have to be read from the disk again.
        o.set_writable_file_max_buffer_size(SYNC_STEP_BYTES);
        o.set_bytes_per_sync(SYNC_STEP_BYTES);
        o.set_compaction_readahead_size(MIB);

        o.set_max_open_files(i32::from(self.options.open_files_max.max(64)));
        // A start reads the number of rows of up to 20 files. A purge estimates the compression of the others from them.
        o.set_skip_stats_update_on_db_open(false);
        // The manifest is replaced at this size. It is replayed at startup.
        o.set_max_manifest_file_size(16 * MIB);
        o.set_manifest_preallocation_size(256 * KIB);
        o.set_log_level(LogLevel::Warn);
        o.set_stats_dump_period_sec(0);
        o.set_stats_persist_period_sec(0);
        o
    }

    /// Returns all column families, and RocksDB's `default`, which it requires and which stays empty.
    ///
    /// Fails if RocksDB does not know one of the options that are set by name.
    pub(crate) fn families(&self) -> Result<Vec<ColumnFamilyDescriptor>, rocksdb::Error> {
        let ours = ColumnFamily::ALL
            .into_iter()
            .map(|family| (family.name(), family));
        ours.chain([(rocksdb::DEFAULT_COLUMN_FAMILY_NAME, ColumnFamily::Meta)])
            .map(|(name, family)| Ok(ColumnFamilyDescriptor::new(name, self.family(family)?)))
            .collect()
    }

    fn family(&self, family: ColumnFamily) -> Result<rocksdb::Options, rocksdb::Error> {
        let mut o = rocksdb::Options::default();
        o.set_compression_type(DBCompressionType::Lz4);
        // The total size of all memtables decides when to flush. With a limit per column family, the smallest one would
        // decide: `meta` is rewritten with every batch, and each of its flushes includes all others.
        o.set_write_buffer_size(self.memory.write_buffers_bytes_max());
        // One being filled, one being flushed, and one spare before a writer must wait.
        o.set_max_write_buffer_number(3);
        o.set_arena_block_size(if is_large(family) { 512 * KIB } else { 32 * KIB });
        o.set_target_file_size_base(if is_large(family) { 16 * MIB } else { 8 * MIB } as u64);
        // If the file system discards deleted blocks, an fsync waits for it: 17 ms for 64 MiB. So files get this large
        // only with three levels: 20 GB are about a thousand files.
        o.set_target_file_size_multiplier(2);
        if family == ColumnFamily::Current {
            // Each write first reads the key, to find out whether it creates or replaces it. The filter is cleared with
            // every flush, so it is no larger than a full memtable needs: about ten bits for each small row.
            o.set_memtable_prefix_bloom_ratio(0.008);
            o.set_memtable_whole_key_filtering(true);
        }
        if is_large(family) {
            // Compact files soon if half of their entries are tombstones, so that space is freed after an MVCC
            // compaction.
            o.add_compact_on_deletion_collector_factory(16 * KIB, 8 * KIB, 0.5);
        }
        if matches!(family, ColumnFamily::Current | ColumnFamily::Versions) {
            // Each of these compactions rewrites most of the level below. With half as many, a put causes a quarter
            // fewer writes, but a range read merges two or three more L0 files.
            o.set_level_zero_file_num_compaction_trigger(L0_FILES_TO_COMPACT);
            o.set_level_zero_slowdown_writes_trigger(L0_FILES_TO_COMPACT + 20);
            o.set_level_zero_stop_writes_trigger(L0_FILES_TO_COMPACT + 36);
        }
        o.set_block_based_table_factory(&self.blocks(family));
        if family == ColumnFamily::Log {
            o.set_compaction_filter_factory(self.purge.clone());
            // With a filter, RocksDB would rewrite every file once a month.
            o.set_periodic_compaction_seconds(0);
            return o.get_options_from_string(NO_BOTTOMMOST_REWRITE);
        }
        o.get_options_from_string(INDEX_COUNTS_TOWARD_SIZE)
    }

    fn blocks(&self, family: ColumnFamily) -> BlockBasedOptions {
        let mut b = BlockBasedOptions::default();
        b.set_block_cache(&self.memory.cache);
        // Keep indexes and filters within the memory budget.
        b.set_cache_index_and_filter_blocks(true);
        b.set_cache_index_and_filter_blocks_with_high_priority(true);
        b.set_pin_l0_filter_and_index_blocks_in_cache(true);
        if is_large(family) && self.partitioned {
            b.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
            b.set_partition_filters(true);
            b.set_metadata_block_size(4 * KIB);
            b.set_pin_top_level_index_and_filter(true);
        }
        match family {
            ColumnFamily::Current => {
                b.set_block_size(8 * KIB);
                b.set_bloom_filter(10.0, false);
            }
            // These are read in sequence, or by keys that are known to exist, so a filter would only cost.
            ColumnFamily::Log | ColumnFamily::Versions => b.set_block_size(8 * KIB),
            _ => {}
        }
        if family == ColumnFamily::Log {
            // A lookup steps through the rows after a restart point, and each is a cache miss. The default is 16.
            b.set_block_restart_interval(4);
        }
        b
    }
}

/// Returns whether a column family grows with the data.
fn is_large(family: ColumnFamily) -> bool {
    matches!(
        family,
        ColumnFamily::Current | ColumnFamily::Log | ColumnFamily::Versions
    )
}
