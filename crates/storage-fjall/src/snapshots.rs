//! Snapshots that do not keep later writes in memory.
//!
//! fjall frees the versions of a tree only from the oldest on, and each has its memtables. So one open snapshot keeps
//! everything that is written meanwhile. A snapshot that grows old is therefore *detached*: it takes its own version of
//! each tree, and closes fjall's snapshot. Its gets are then slower, because such a version can only be iterated.

use fjall::{AbstractTree, Database, Keyspace, KvPair, Readable, UserValue};
use parking_lot::{Mutex, RwLock};
use std::mem;
use std::ops::Bound;
use std::sync::{Arc, Weak};
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// A snapshot is detached when it has outlived a whole period of this many written bytes.
const PERIOD_BYTES: usize = 1 << 20;

support::seeded_bugs::declare! {
    /// Bugs that the model of snapshots must find.
    pub(crate) enum SnapshotBug {
        /// A detached snapshot sees later writes.
        SeesLaterWrites,
        /// An open snapshot keeps all later writes in memory.
        NeverDetached,
    }
}

pub(crate) type Rows = Box<dyn DoubleEndedIterator<Item = fjall::Result<KvPair>> + Send>;
type Bounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);
/// A closure, because the type of a version has no public name.
type Version = Box<dyn Fn(Bounds) -> Rows + Send + Sync>;

/// The rows of all keyspaces at one time. Its methods take the keyspaces in the order of [`ColumnFamily::ALL`].
pub(crate) struct DetachableSnapshot(RwLock<State>);

enum State {
    Attached(fjall::Snapshot),
    Detached(Vec<Version>),
}

impl DetachableSnapshot {
    pub(crate) fn get(
        &self,
        keyspaces: &[Keyspace],
        family: ColumnFamily,
        key: Vec<u8>,
    ) -> fjall::Result<Option<UserValue>> {
        match &*self.0.read() {
            State::Attached(snapshot) => snapshot.get(&keyspaces[family as usize], key),
            State::Detached(versions) => {
                let mut rows =
                    versions[family as usize]((Bound::Included(key.clone()), Bound::Included(key)));
                Ok(rows.next().transpose()?.map(|(_, value)| value))
            }
        }
    }

    pub(crate) fn range(&self, keyspaces: &[Keyspace], family: ColumnFamily, bounds: Bounds) -> Rows {
        match &*self.0.read() {
            // fjall's own iterator would keep its snapshot open.
            State::Attached(snapshot) => {
                let rows = keyspaces[family as usize]
                    .tree
                    .range(bounds, snapshot.seqno(), None);
                Box::new(rows.map(|row| Ok(lsm_tree::Guard::into_inner(row)?)))
            }
            State::Detached(versions) => versions[family as usize](bounds),
        }
    }

    #[seeded_bug(SnapshotBug::SeesLaterWrites, snapshot.seqno() => u64::MAX)]
    #[seeded_bug(SnapshotBug::NeverDetached, return)]
    fn detach(&self, keyspaces: &[Keyspace]) {
        let mut state = self.0.write();
        let State::Attached(snapshot) = &*state else {
            return;
        };
        let seqno = snapshot.seqno();
        let version = |keyspace: &Keyspace| -> Version {
            let version = keyspace
                .tree
                .get_version_history_lock()
                .get_version_for_snapshot(seqno);
            Box::new(move |bounds| {
                let rows = lsm_tree::Tree::create_internal_range(version.clone(), &bounds, seqno, None);
                Box::new(rows.map(|row| Ok(row.map(|row| (row.key.user_key, row.value))?)))
            })
        };
        *state = State::Detached(keyspaces.iter().map(version).collect());
    }
}

/// The attached snapshots of a database.
#[derive(Default)]
pub(crate) struct Snapshots(Mutex<Periods>);

#[derive(Default)]
struct Periods {
    written: usize,
    current: Vec<Weak<DetachableSnapshot>>,
    previous: Vec<Weak<DetachableSnapshot>>,
}

impl Snapshots {
    pub(crate) fn open(&self, database: &Database) -> Arc<DetachableSnapshot> {
        let snapshot = Arc::new(DetachableSnapshot(RwLock::new(State::Attached(
            database.snapshot(),
        ))));
        let open = &mut self.0.lock().current;
        if open.len() == open.capacity() {
            open.retain(|snapshot| snapshot.strong_count() > 0);
            open.reserve(open.len());
        }
        open.push(Arc::downgrade(&snapshot));
        snapshot
    }

    pub(crate) fn add_written(&self, bytes: usize, keyspaces: &[Keyspace]) {
        let mut periods = self.0.lock();
        periods.written += bytes;
        if periods.written >= PERIOD_BYTES {
            let ended = mem::take(&mut *periods);
            periods.previous = ended.current;
            drop(periods);
            for snapshot in ended.previous.iter().filter_map(Weak::upgrade) {
                snapshot.detach(keyspaces);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Compares snapshots of several ages with copies of a map, through flushes and compactions.
    fn run() -> Result<(), &'static str> {
        const FAMILY: ColumnFamily = ColumnFamily::ALL[0];
        const ALL: Bounds = (Bound::Unbounded, Bound::Unbounded);
        let dir = tempfile::tempdir().unwrap();
        let database = Database::builder(dir.path()).open().unwrap();
        let keyspaces = [database.keyspace("rows", Default::default).unwrap()];
        let (snapshots, mut random) = (Snapshots::default(), support::SplitMix64(1));
        let (mut model, mut open) = (BTreeMap::<fjall::UserKey, UserValue>::new(), Vec::new());
        for step in 0..400_u32 {
            let (key, value) = ([random.below(20) as u8], step.to_be_bytes().repeat(25_000));
            if random.one_in(4) {
                keyspaces[0].remove(key).unwrap();
                model.remove(&key[..]);
            } else {
                keyspaces[0].insert(key, &*value).unwrap();
                snapshots.add_written(value.len(), &keyspaces);
                model.insert(key.into(), value.into());
            }
            if step % 20 == 0 {
                keyspaces[0].rotate_memtable_and_wait().unwrap();
            }
            if step % 56 == 5 {
                keyspaces[0].major_compact().unwrap();
                let snapshot = snapshots.open(&database);
                open.push((snapshot.range(&keyspaces, FAMILY, ALL), snapshot, model.clone()));
            }
        }
        if keyspaces[0].tree.get_version_history_lock().memtable_size_sum() > 25 << 20 {
            return Err("memory");
        }
        for (early, snapshot, model) in open {
            let get = |key| snapshot.get(&keyspaces, FAMILY, vec![key]).unwrap();
            let late = snapshot.range(&keyspaces, FAMILY, ALL).rev();
            let is_equal = (0..21).all(|key| get(key).as_ref() == model.get(&[key][..]))
                && early.map(Result::unwrap).eq(model.clone())
                && late.map(Result::unwrap).eq(model.into_iter().rev());
            is_equal.then_some(()).ok_or("rows")?;
        }
        Ok(())
    }

    #[test]
    fn old_snapshots_keep_their_rows_and_no_later_ones() {
        assert_eq!(run(), Ok(()));
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, SnapshotBug, || run().is_err());
}
