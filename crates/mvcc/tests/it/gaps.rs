//! Searches for compacted changes, judged by what clients have seen.
//!
//! A client has a range and the history up to its position. It may continue only if that history leads to the present
//! one without a change in its range. Between the steps of a search, anything can happen to the store.

use crate::engines::Engine;
use crate::support::{Fixture, bytes};
use ::support::SplitMix64;
use bytes::Bytes;
use model::{EventKind, KeyRange, Revision};
use mvcc::{BulkLoad, CompactedSearch, HistoryGapBug, Past, Read};
use std::ops::Bound;
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};

const SEEDS: u64 = 60;

#[test]
fn a_client_continues_only_if_it_has_missed_nothing() {
    let continued: u64 = (0..SEEDS).map(play).sum();
    assert!(continued > 5 * SEEDS, "{continued}");
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, HistoryGapBug, || {
    (0..SEEDS).any(|seed| std::panic::catch_unwind(|| play(seed)).is_err())
});

#[derive(Clone, PartialEq, Debug)]
enum Entry {
    /// A change of this key, with a number that no other change has.
    Write(Bytes, u64),
    /// The operator has told all clients to reload.
    Reload,
}

type History = Vec<(i64, Entry)>;

struct Client {
    range: KeyRange,
    next: i64,
    seen: History,
}

struct World {
    random: SplitMix64,
    fixture: Fixture,
    history: History,
    clients: Vec<Client>,
    writes: u64,
    /// The store has only been written and compacted by this release, so it has no excuse to cancel a client.
    is_untouched: bool,
}

/// Returns how often a client has continued.
fn play(seed: u64) -> u64 {
    println!("seed {seed}");
    let mut world = World {
        random: SplitMix64(seed),
        fixture: Fixture::new(),
        history: Vec::new(),
        clients: Vec::new(),
        writes: 0,
        is_untouched: true,
    };
    let mut continued = 0;
    // In long runs, the store merges its record before the clients return.
    let (steps, has_operator) = if seed.is_multiple_of(5) {
        (2500, false)
    } else {
        (300, true)
    };
    for step in 0..steps {
        match world.random.below(100) {
            0 | 1 if has_operator => world.intervene(),
            2 => world.restart(),
            3..30 if step + 300 >= steps => continued += world.resume(),
            _ => world.work(),
        }
    }
    continued
}

impl World {
    fn revision(&self) -> i64 {
        self.fixture.view().revision().0
    }

    /// Low numbers are far more likely, so some keys are quiet.
    fn key(&mut self) -> String {
        let bound = self.random.pick(&[3, 3, 3, 3, 8, 8, 30]);
        format!("k{:02}", self.random.below(bound))
    }

    fn work(&mut self) {
        match self.random.below(20) {
            0 => self.compact(),
            1..5 => drop(self.fixture.store.compaction_step(2).unwrap()),
            5 => self.fixture.compact_to_end(),
            6..9 => self.add_client(),
            _ => self.write(),
        }
    }

    fn write(&mut self) {
        let (key, before) = (self.key(), self.revision());
        let revision = match self.random.one_in(2) {
            true => self.fixture.put(&key, "v"),
            false => self.fixture.delete(&key),
        };
        if revision.0 > before {
            self.writes += 1;
            self.history
                .push((revision.0, Entry::Write(bytes(&key), self.writes)));
        }
    }

    fn compact(&mut self) {
        let target = Revision(self.revision() - self.random.below(3) as i64);
        if target > self.fixture.writer.compacted() {
            self.fixture.writer.compact(target).unwrap();
            self.fixture.writer.commit().unwrap();
        }
    }

    fn add_client(&mut self) {
        let first = self.random.below(30);
        let key = |number: u64| bytes(&format!("k{number:02}"));
        let range = match self.random.below(5) {
            0 | 1 => KeyRange::Single(key(first)),
            2 => KeyRange::From(key(first)),
            _ => KeyRange::Interval(key(first), key(first + 1 + self.random.below(4))),
        };
        let (next, seen) = (self.revision() + 1, self.history.clone());
        self.clients.push(Client { range, next, seen });
    }

    fn restart(&mut self) {
        self.fixture.flush();
        self.fixture.crash(0);
    }

    fn intervene(&mut self) {
        self.is_untouched = false;
        match self.random.below(12) {
            0 | 1 => self.compact_in_older_release(),
            2 | 3 => self.install_snapshot(),
            4 | 5 => self.raise_revision(),
            6 | 7 => self.lose_writes(),
            8..11 => self.recover(),
            _ => {
                (0..40).for_each(|_| self.write());
                self.compact();
                let view = self.fixture.view();
                self.fixture = self.imported(view.revision(), view.compacted(), false);
            }
        }
    }

    /// Such a release changes none of the rows that it does not know.
    fn compact_in_older_release(&mut self) {
        let unknown = |fixture: &Fixture| {
            let bounds = (
                Bound::Included(&b"mvcc/deleted"[..]),
                Bound::Included(&b"mvcc/floor"[..]),
            );
            let snapshot = fixture.backend.snapshot().unwrap();
            let (mut cursor, mut rows) = (snapshot.scan(ColumnFamily::Meta, bounds).unwrap(), Vec::new());
            while let Some((key, value)) = cursor.next().unwrap() {
                rows.push((key.to_vec(), value.to_vec()));
            }
            rows
        };
        let before = unknown(&self.fixture);
        (0..40).for_each(|_| self.write());
        if self.random.percent(70) {
            self.compact();
        }
        for _ in 0..self.random.below(60) {
            self.fixture.store.compaction_step(2).unwrap();
        }
        let mut batch = Batch::new();
        for (key, _) in unknown(&self.fixture) {
            batch.delete(ColumnFamily::Meta, key);
        }
        for (key, value) in before {
            batch.put(ColumnFamily::Meta, key, value);
        }
        self.fixture.backend.write(batch).unwrap();
        self.restart();
    }

    /// This member falls behind, and gets the store of one that runs an older release.
    fn install_snapshot(&mut self) {
        let mut lagging = self.copy();
        self.compact_in_older_release();
        lagging.backend = self.copy().backend;
        lagging.writer.restore(Engine::handle(&lagging.backend)).unwrap();
        self.fixture = lagging;
        self.compact();
    }

    fn copy(&self) -> Fixture {
        self.fixture.flush();
        Fixture::open(self.fixture.backend.crash())
    }

    fn raise_revision(&mut self) {
        let raised = Revision(self.revision() + 1000);
        if self.random.one_in(2) {
            self.fixture = self.imported(raised, raised, false);
        } else {
            self.fixture.writer.import_position(raised, raised).unwrap();
            self.fixture.writer.commit().unwrap();
        }
        self.history.push((raised.0, Entry::Reload));
    }

    /// Clients see writes that a restore or a force then loses, without a higher revision.
    fn lose_writes(&mut self) {
        let (survivor, history) = (self.copy(), self.history.clone());
        for _ in 0..40 {
            self.write();
            self.add_client();
        }
        (self.fixture, self.history) = (survivor, history);
        if self.random.one_in(2) {
            let view = self.fixture.view();
            self.fixture = self.imported(view.revision(), view.compacted(), true);
        } else {
            self.fixture.writer.note_fork();
            self.fixture
                .writer
                .batch()
                .put(ColumnFamily::Members, "survivor", "");
            self.fixture.writer.commit().unwrap();
        }
        (0..self.random.below(60)).for_each(|_| self.write());
    }

    /// Clients see writes that a recovery then loses, and whose revisions it skips.
    fn recover(&mut self) {
        let (survivor, history, shared) = (self.copy(), self.history.clone(), self.revision());
        for _ in 0..40 {
            self.write();
            self.add_client();
        }
        let lost = self.revision();
        let past = self
            .random
            .pick(&[Past::SharedUntil(Revision(shared)), Past::Unknown]);
        let raised = self.clients.iter().map(|client| client.next).fold(lost, i64::max) + 1000;
        (self.fixture, self.history) = (survivor, history);
        // The survivor's log can end with writes that the others never got.
        (0..self.random.pick(&[0, 6])).for_each(|_| self.write());
        let last = self.revision();
        let keys = self.keys_at(last).unwrap();
        self.fixture.writer.skip_to(Revision(raised), past).unwrap();
        self.fixture.writer.commit().unwrap();
        if self.random.one_in(2) {
            self.restart();
        }
        (0..self.random.below(60)).for_each(|_| self.write());
        let view = self.fixture.view();
        for revision in last + 1..=lost + 1 {
            assert_eq!(view.recovery_after(Revision(revision)), Some(Revision(raised)));
            assert_eq!(self.keys_at(revision), None, "revision {revision} is readable");
        }
        for seen in shared - 1..last {
            let must_reload = view.recovery_after(Revision(seen + 1)).is_some();
            assert_eq!(
                must_reload,
                past == Past::Unknown || seen > shared,
                "after {seen}"
            );
        }
        assert_eq!(view.recovery_after(Revision(raised)), None);
        assert_eq!(
            [last, raised].map(|at| self.keys_at(at)),
            [Some(keys.clone()), Some(keys)]
        );
        let limit = mvcc::ChangesLimit {
            revisions: 1,
            bytes: 1,
        };
        let changes = view.changes(Revision(raised), limit).unwrap();
        assert!(
            changes.iter().all(|change| change.revision.0 > raised),
            "the marker is visible"
        );
        let before = model::RevisionKey {
            main: Revision(raised + 1),
            sub: 0,
        };
        assert_eq!(
            view.history_before(&model::KeyRange::all(), before, 2, usize::MAX, &|_| true)
                .unwrap()
                .changes,
            []
        );
        let copy = self.imported(view.revision(), view.compacted(), false).view();
        assert_eq!(copy.hash_kv().unwrap(), view.hash_kv().unwrap());
        assert_eq!(copy.recovery_after(Revision(lost + 1)), Some(Revision(raised)));
    }

    fn keys_at(&self, revision: i64) -> Option<Vec<Bytes>> {
        let read = self
            .fixture
            .view()
            .chunk(&KeyRange::all(), None, revision, usize::MAX, usize::MAX, false);
        read.ok().map(|chunk| chunk.kvs)
    }

    /// Returns the store that a snapshot file or an etcd would give, which has only the readable versions.
    fn imported(&mut self, revision: Revision, compacted: Revision, is_fork: bool) -> Fixture {
        self.fixture.compact_to_end();
        let backend = Arc::new(MemoryBackend::new());
        let mut load = BulkLoad::begin(&*backend, 0).unwrap().unwrap();
        let mut add = |at, kind: EventKind, kv: &[u8]| load.add(at, kind, kv);
        self.fixture.view().export(&mut add).unwrap();
        if is_fork {
            load.note_fork();
        }
        load.finish(revision, compacted, &mut |_, _| Ok(())).unwrap();
        backend.flush().unwrap();
        Fixture::open(backend.crash())
    }

    /// Lets some clients return together. Returns how many have continued from a compacted revision.
    fn resume(&mut self) -> u64 {
        let view = self.fixture.view();
        let compacted = view.compacted().0;
        let returns = |client: &mut Client| client.next < compacted && self.random.percent(60);
        let clients = Vec::from_iter(self.clients.extract_if(.., returns));
        let watchers = clients
            .iter()
            .map(|client| (client.range.clone(), Revision(client.next)));
        let mut search = CompactedSearch::new(view, watchers);
        let (history, is_untouched) = (self.history.clone(), self.is_untouched);
        let has_missed = loop {
            match search.step(1 + self.random.below(4) as usize).unwrap() {
                Some(has_missed) => break has_missed,
                None => (0..self.random.below(3)).for_each(|_| self.work()),
            }
        };
        let mut continued = 0;
        for (client, has_missed) in clients.into_iter().zip(has_missed) {
            let (seen, actual) = (
                client.relevant(&client.seen, compacted),
                client.relevant(&history, compacted),
            );
            let (range, next) = (&client.range, client.next);
            if has_missed {
                assert!(
                    !is_untouched || seen != actual,
                    "{range:?} from {next} is canceled without a reason"
                );
            } else {
                assert_eq!(seen, actual, "{range:?} from {next}");
                self.clients.push(client);
                continued += 1;
            }
        }
        continued
    }
}

impl Client {
    fn relevant(&self, history: &History, end: i64) -> History {
        let concerns = |entry: &Entry| !matches!(entry, Entry::Write(key, _) if !self.range.contains(key));
        let relevant = history.iter().filter(|(at, entry)| *at <= end && concerns(entry));
        relevant.cloned().collect()
    }
}

impl Fixture {
    fn compact_to_end(&self) {
        while self.store.compaction_pending() {
            self.store.compaction_step(2).unwrap();
        }
    }
}
