//! Reads the blocks of many keys at the same time, if they have to come from the disk.
//!
//! RocksDB reads one block after the other, but a disk serves many reads at once. Blocks in the page cache are cheaper to
//! read without other threads, so the kernel's count of a thread's disk reads decides.

use crate::db::Db;
use parking_lot::{Condvar, Mutex};
use rocksdb::ReadOptions;
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Once};
use storage::ColumnFamily;

/// Threads of the process, which mostly wait.
const THREADS: usize = 16;
/// Fewer keys are not worth waking them.
pub const KEYS_MIN: usize = 4;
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
    db: Arc<Db>,
    family: ColumnFamily,
    keys: Vec<Vec<u8>>,
    /// Receives whether the disk was read.
    done: SyncSender<bool>,
}

/// Returns whether this thread has lately read from the disk, itself or through [`read`].
pub fn waits_for_disk() -> bool {
    let left = if has_read_disk() {
        CHECKS_AFTER_READ
    } else {
        CHECKS_LEFT.get()
    };
    CHECKS_LEFT.set(left.saturating_sub(1));
    left > 0
}

/// Brings the blocks of `keys` into the cache. Errors are left to the lookups that follow.
pub fn read(db: &Arc<Db>, family: ColumnFamily, keys: &[&[u8]]) {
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
    for part in keys.chunks(keys.len().div_ceil(THREADS).max(1)) {
        let (db, keys, done) = (
            db.clone(),
            part.iter().map(|key| key.to_vec()).collect(),
            done.clone(),
        );
        QUEUE.lock().push_back(Lookup {
            db,
            family,
            keys,
            done,
        });
        QUEUED.notify_one();
    }
    drop(done);
    let take = || QUEUE.lock().pop_front();
    // Limited, because other callers may keep the queue full.
    std::iter::from_fn(take).take(THREADS).for_each(Lookup::run);
    if results.iter().filter(|has_read| *has_read).count() > 0 {
        CHECKS_LEFT.set(CHECKS_AFTER_READ);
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
        let Lookup {
            db,
            family,
            keys,
            done,
        } = self;
        let options = ReadOptions::default();
        for key in keys {
            let _ = db.rocks().get_pinned_cf_opt(db.family(family), key, &options);
        }
        // The store must be closed when its last user drops it.
        drop(db);
        let _ = done.send(has_read_disk());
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
