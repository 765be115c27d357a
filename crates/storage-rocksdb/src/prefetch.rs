//! Reads many keys at the same time, if their blocks have to come from the disk.
//!
//! RocksDB reads one block after the other, but a disk serves many reads at once. Blocks in the page cache are cheaper to
//! read without other threads, unless there are many, so the kernel's count of a thread's disk reads decides.
//!
//! Parallel reads are used for gets, and for the previous versions that a group of entries needs. For a store that fits in
//! memory, the check costs one system call per group.

use crate::db::OwnedSnapshot;
use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, LazyLock, Once};
use storage::{ColumnFamily, Error, Result, ValueVisitor};

/// Threads of the process, which mostly wait.
pub(crate) const THREADS: usize = 16;
/// Fewer keys are not worth waking them.
pub(crate) const KEYS_MIN: usize = 4;
/// The same for the share of one thread, if the blocks are in memory.
const PART_KEYS_MIN: usize = 32;
/// Checks after the last disk read for which a thread still expects more.
const CHECKS_AFTER_READ: u32 = 4;

static QUEUE: Mutex<VecDeque<Lookup>> = Mutex::new(VecDeque::new());
static QUEUED: Condvar = Condvar::new();

thread_local! {
    /// The thread's count of disk reads at the last check.
    static BLOCKS_READ: Cell<i64> = const { Cell::new(0) };
    static CHECKS_LEFT: Cell<u32> = const { Cell::new(0) };
}

/// Keys for one thread.
struct Lookup {
    snapshot: Arc<OwnedSnapshot>,
    family: ColumnFamily,
    /// Position of the first key among all that were asked for.
    first: usize,
    keys: Vec<Vec<u8>>,
    done: SyncSender<Found>,
}

/// Result of a [`Lookup`].
struct Found {
    first: usize,
    values: Vec<Result<Option<Bytes>>>,
    has_read_disk: bool,
}

/// Returns whether this thread has lately read from the disk, itself or through [`read`].
pub(crate) fn waits_for_disk() -> bool {
    let left = if has_read_disk() {
        CHECKS_AFTER_READ
    } else {
        CHECKS_LEFT.get()
    };
    CHECKS_LEFT.set(left.saturating_sub(1));
    left > 0
}

/// Returns how many threads should share the lookups of this many keys that are in memory.
pub(crate) fn parts_in_memory(keys: usize) -> usize {
    static CORES: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    (keys / PART_KEYS_MIN).min(*CORES).min(THREADS)
}

/// Passes the value of each key to `visit`, with the position of the key. Uses up to `parts` threads.
pub(crate) fn read(
    snapshot: &Arc<OwnedSnapshot>,
    family: ColumnFamily,
    keys: &[&[u8]],
    parts: usize,
    visit: &mut ValueVisitor<'_>,
) {
    static START: Once = Once::new();
    START.call_once(|| {
        for _ in 0..THREADS {
            // The callers do the work that no thread takes.
            let _ = std::thread::Builder::new()
                .name("prefetch".to_owned())
                .spawn(serve);
        }
    });
    let (done, results) = sync_channel(THREADS);
    let part_len = keys.len().div_ceil(parts).max(1);
    for (number, part) in keys.chunks(part_len).enumerate() {
        let lookup = Lookup {
            snapshot: snapshot.clone(),
            family,
            first: number * part_len,
            keys: part.iter().map(|key| key.to_vec()).collect(),
            done: done.clone(),
        };
        QUEUE.lock().push_back(lookup);
        // The caller takes a part itself.
        if number > 0 {
            QUEUED.notify_one();
        }
    }
    drop(done);
    let take = || QUEUE.lock().pop_front();
    // Limited, because other callers may keep the queue full.
    std::iter::from_fn(take).take(THREADS).for_each(Lookup::run);
    let mut values: Vec<_> = keys.iter().map(|_| None).collect();
    for found in results {
        if found.has_read_disk {
            CHECKS_LEFT.set(CHECKS_AFTER_READ);
        }
        for (slot, value) in values[found.first..].iter_mut().zip(found.values) {
            *slot = Some(value);
        }
    }
    for (position, value) in values.into_iter().enumerate() {
        match value.unwrap_or_else(|| Err(Error::Engine("a thread for reads has ended".to_owned()))) {
            Ok(value) => visit(position, Ok(value.as_deref())),
            Err(error) => visit(position, Err(error)),
        }
    }
}

fn serve() {
    loop {
        let mut queue = QUEUE.lock();
        QUEUED.wait_while(&mut queue, |queue| queue.is_empty());
        let lookup = queue.pop_front();
        drop(queue);
        lookup.into_iter().for_each(Lookup::run);
    }
}

impl Lookup {
    fn run(self) {
        let (db, options) = (self.snapshot.db(), self.snapshot.read());
        let values = if self.keys.len() < PART_KEYS_MIN {
            let keys = self.keys.iter();
            keys.map(|key| db.get(self.family, key, options)).collect()
        } else {
            let mut values = Vec::with_capacity(self.keys.len());
            db.get_many(self.family, &self.keys, options, &mut |_, value| {
                values.push(value.map(|value| value.map(Bytes::copy_from_slice)));
            });
            values
        };
        // The store must be closed when its last user drops it.
        drop(self.snapshot);
        let _ = self.done.send(Found {
            first: self.first,
            values,
            has_read_disk: has_read_disk(),
        });
    }
}

/// Returns whether this thread has read from the disk since the last call.
#[cfg(target_os = "linux")]
fn has_read_disk() -> bool {
    // SAFETY: the structure consists of integers, and the call only writes into it.
    let blocks = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
        usage.ru_inblock
    };
    BLOCKS_READ.replace(blocks) != blocks
}

#[cfg(not(target_os = "linux"))]
fn has_read_disk() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::Batch;

    /// Catches lookups that never end or that keep the store open, and results in other positions.
    #[test]
    fn parallel_lookups_return_the_snapshot_and_release_the_store() {
        let scratch = tempfile::tempdir().unwrap();
        for round in 0..3u8 {
            let store = crate::open(&scratch.path().join("store"), crate::Options::default()).unwrap();
            let keys: Vec<[u8; 1]> = (0..100).map(|key| [key]).collect();
            let write = |value: u8| {
                let mut batch = Batch::new();
                keys.iter()
                    .step_by(2)
                    .for_each(|key| batch.put(ColumnFamily::Current, key.to_vec(), vec![key[0], value]));
                store.write(batch).unwrap();
                store.flush().unwrap();
            };
            write(round);
            let snapshot = store.snapshot().unwrap();
            write(9);
            CHECKS_LEFT.set(1);
            let mut found = vec![None; keys.len()];
            let wanted: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
            snapshot.get_many(ColumnFamily::Current, &wanted, &mut |at, value| {
                found[at] = value.unwrap().map(<[u8]>::to_vec)
            });
            let expected: Vec<_> = (0..100)
                .map(|key| (key % 2 == 0).then(|| vec![key, round]))
                .collect();
            assert_eq!(found, expected);
        }
    }
}
