//! The six guarantees of etcd's watch (ordered, unique, atomic, reliable, resumable, bookmarkable) under random
//! operations: batched requests, compaction, slow readers, cancels, snapshots, tiny queues and rings.
//!
//! Each watcher's responses are compared with those that follow from the history of all changes.

use crate::traffic::{Step, Watch, options, step};
use crate::world::{self, Event, Op, World};
use bytes::Bytes;
use model::EventKind;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use mvcc::RevisionChanges;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use watch::{Options, QueueMemory, StreamOptions, WatchReceiver, WatchSender};

/// A watcher's request and all its responses.
struct Watcher {
    watch: Watch,
    /// Revision of the created response.
    created: i64,
    start: i64,
    responses: Vec<WatchResponse>,
    /// Whether the client canceled it.
    canceled: bool,
    /// Compacted revision of the response that canceled it.
    compacted: Option<i64>,
    /// Newest revision of a progress response.
    bookmark: i64,
    /// Newest revision of any header, from which some clients resume.
    position: i64,
}

struct Stream {
    ends: Option<(WatchSender, WatchReceiver)>,
    watchers: BTreeMap<i64, Watcher>,
    /// Create requests without a response yet, in order.
    requested: Vec<Watch>,
}

struct Run {
    world: World,
    streams: Vec<Stream>,
    history: Vec<Arc<RevisionChanges>>,
    finished: Vec<Watcher>,
    compacted: i64,
    /// Gets the same requests without a limit, so its commits return all changes.
    reference: World,
    memory: Option<Arc<dyn QueueMemory>>,
}

/// Refuses two charges out of three.
#[derive(Default)]
struct ScarceMemory(AtomicUsize);

impl QueueMemory for ScarceMemory {
    fn resize(&self, bytes: usize, _: bool) -> bool {
        bytes == 0 || self.0.fetch_add(1, Ordering::Relaxed).is_multiple_of(3)
    }

    fn is_scarce(&self) -> bool {
        true
    }
}

impl Run {
    fn new(options: Options) -> Run {
        Run {
            reference: World::new(options.clone()),
            memory: None,
            world: World::new(options),
            streams: Vec::new(),
            history: Vec::new(),
            finished: Vec::new(),
            compacted: 0,
        }
    }

    fn current(&self) -> i64 {
        1 + self.history.len() as i64
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Write { requests, published } => {
                for ops in &requests {
                    self.world.stage(ops);
                    self.reference.stage(ops);
                }
                let changes = self.world.writer.commit().unwrap();
                let large = self.world.writer.take_large_revision();
                self.history.extend(self.reference.writer.commit().unwrap());
                if published {
                    self.world.hub.publish(changes);
                    large
                        .into_iter()
                        .for_each(|large| self.world.hub.publish_large(large));
                } else {
                    self.world.hub.on_snapshot_installed();
                }
            }
            Step::Compact { back } => {
                let revision = self.current() - back;
                if revision > self.compacted && revision > 0 && self.world.compact(revision).is_ok() {
                    self.compacted = revision;
                }
            }
            Step::Open => {
                if self.streams.iter().filter(|stream| stream.ends.is_some()).count() < 4 {
                    self.streams.push(Stream {
                        ends: Some(
                            self.world
                                .hub
                                .open_charged(StreamOptions { fragment_bytes: 150 }, self.memory.clone()),
                        ),
                        watchers: BTreeMap::new(),
                        requested: Vec::new(),
                    });
                }
            }
            Step::Create { stream, watch, count } => {
                let start = watch.start.map_or(0, |back| (self.current() + back).max(1));
                let Some(stream) = pick(&mut self.streams, stream) else {
                    return;
                };
                let request = WatchCreateRequest {
                    key: watch.range.start().clone(),
                    range_end: watch.range.range_end(),
                    start_revision: start,
                    prev_kv: watch.prev_kv,
                    fragment: watch.fragment,
                    progress_notify: watch.report,
                    filters: watch.filters.clone(),
                    ..Default::default()
                };
                let (sender, _) = stream.ends.as_ref().unwrap();
                for _ in 0..count {
                    sender.create(&request);
                    stream.requested.push(Watch {
                        start: (start > 0).then_some(start),
                        ..watch.clone()
                    });
                }
            }
            Step::Cancel { stream, watcher } => {
                if let Some(stream) = pick(&mut self.streams, stream)
                    && let Some((id, _)) = stream.watchers.iter().nth(watcher)
                {
                    stream.ends.as_ref().unwrap().0.cancel(*id);
                }
            }
            Step::Progress { stream } => {
                if let Some(stream) = pick(&mut self.streams, stream) {
                    stream.ends.as_ref().unwrap().0.request_progress();
                }
            }
            Step::Read { stream, count } => {
                if let Some(stream) = pick(&mut self.streams, stream) {
                    for _ in 0..count {
                        let Some(response) = world::poll(&mut stream.ends.as_mut().unwrap().1) else {
                            break;
                        };
                        stream.accept(response);
                    }
                }
            }
            Step::Close { stream } => {
                if let Some(stream) = pick(&mut self.streams, stream) {
                    stream.ends = None;
                    self.finished
                        .extend(std::mem::take(&mut stream.watchers).into_values());
                }
            }
            Step::Tick { count } => {
                // A client that takes a minute to read a large revision may lose its stream.
                self.world.now += Duration::from_secs(if self.memory.is_some() { 0 } else { 60 });
                for _ in 0..count {
                    self.world.hub.tick(self.world.now).unwrap();
                }
            }
        }
    }

    /// Reads all pending responses, then checks every watcher.
    fn finish(mut self) {
        for _ in 0..100_000 {
            self.world.settle();
            let mut read = 0;
            for stream in self.streams.iter_mut().filter(|stream| stream.ends.is_some()) {
                for response in world::drain(&mut stream.ends.as_mut().unwrap().1) {
                    stream.accept(response);
                    read += 1;
                }
            }
            if read == 0 && (self.memory.is_none() || self.world.hub.stats().slow_watchers == 0) {
                break;
            }
        }
        assert_eq!(self.world.hub.stats().slow_watchers, 0);
        assert_eq!(self.world.hub.stats().pending_events, 0);
        for stream in std::mem::take(&mut self.streams) {
            for watcher in stream.watchers.values() {
                self.check(watcher, watcher.compacted.is_none() && !watcher.canceled);
            }
        }
        for watcher in &self.finished {
            self.check(watcher, false);
        }
        assert_eq!(self.world.hub.stats().watchers, 0);
    }

    fn check(&self, watcher: &Watcher, complete: bool) {
        let mut got: Vec<Event> = Vec::new();
        let mut last = 0;
        for response in &watcher.responses {
            let events = world::events(response);
            let header = response.header.as_ref().unwrap().revision;
            let (first, newest) = (
                events[0].kv.mod_revision,
                events[events.len() - 1].kv.mod_revision,
            );
            assert!(newest <= header, "an event from the future");
            // Responses are ordered and do not overlap. Only a fragment may continue the revision of the one before.
            assert!(
                first > last || (watcher.watch.fragment && first == last),
                "out of order"
            );
            last = newest;
            got.extend(events);
        }
        let wanted: Vec<Event> = self
            .history
            .iter()
            .flat_map(|changes| changes.changes.iter())
            .filter(|change| watcher.wants(change))
            .map(|change| watcher.expects(change))
            .collect();
        if complete {
            self.equal(watcher, &got, &wanted);
        } else {
            // Pending events may be missing after a cancel, but never part of a revision.
            assert!(got.len() <= wanted.len(), "more events than changes");
            self.equal(watcher, &got, &wanted[..got.len()]);
            if let Some(next) = wanted.get(got.len()) {
                assert!(
                    watcher.position < next.kv.mod_revision,
                    "a header has passed a missing event"
                );
            }
            if let (Some(last), Some(next)) = (got.last(), wanted.get(got.len()))
                && !watcher.watch.fragment
            {
                assert_ne!(last.kv.mod_revision, next.kv.mod_revision, "part of a revision");
            }
        }
        if let Some(compacted) = watcher.compacted {
            let reached = got
                .last()
                .map_or(watcher.start, |event| event.kv.mod_revision + 1);
            assert!(
                reached < compacted || watcher.start < compacted,
                "canceled although its history was available"
            );
        }
    }

    /// Compares events, with their previous versions.
    fn equal(&self, watcher: &Watcher, got: &[Event], wanted: &[Event]) {
        assert_eq!(
            got.len(),
            wanted.len(),
            "{:?} from {}",
            watcher.watch,
            watcher.start
        );
        for (got, wanted) in got.iter().zip(wanted) {
            assert_eq!(
                (got.kind, &got.kv),
                (wanted.kind, &wanted.kv),
                "{:?}",
                watcher.watch
            );
            assert_eq!(got.prev, wanted.prev);
        }
    }
}

impl Stream {
    fn accept(&mut self, response: WatchResponse) {
        let id = response.watch_id;
        let header = response.header.as_ref().unwrap().revision;
        if response.created {
            let watch = self.requested.remove(0);
            let start = watch.start.unwrap_or(header + 1);
            assert!(!response.canceled);
            let watcher = Watcher {
                watch,
                created: header,
                start,
                responses: Vec::new(),
                canceled: false,
                compacted: None,
                bookmark: 0,
                position: header,
            };
            assert!(self.watchers.insert(id, watcher).is_none());
            return;
        }
        if id == watch::NO_WATCH {
            for watcher in self.watchers.values_mut().filter(|watcher| watcher.is_alive()) {
                watcher.mark(header);
            }
            return;
        }
        let watcher = self
            .watchers
            .get_mut(&id)
            .expect("a response before the created one");
        assert!(watcher.is_alive(), "a response after the last one");
        if response.compact_revision != 0 {
            assert!(response.canceled && header == 0);
            watcher.compacted = Some(response.compact_revision);
        } else if response.canceled {
            watcher.canceled = true;
            watcher.position = watcher.position.max(header);
        } else if response.events.is_empty() {
            watcher.mark(header);
        } else {
            for event in world::events(&response) {
                assert!(
                    event.kv.mod_revision > watcher.position,
                    "an earlier header has passed this event"
                );
                assert!(
                    event.kv.mod_revision >= watcher.start,
                    "an event before the start"
                );
            }
            if !response.fragment {
                watcher.position = watcher.position.max(header);
            }
            watcher.responses.push(response);
        }
    }
}

impl Watcher {
    fn is_alive(&self) -> bool {
        !self.canceled && self.compacted.is_none()
    }

    fn mark(&mut self, revision: i64) {
        assert!(revision >= self.bookmark, "progress went back");
        assert!(
            self.watch.start.is_none_or(|start| revision >= start),
            "progress before the start"
        );
        let newest = self.responses.last().and_then(|last| world::events(last).pop());
        assert!(
            newest.is_none_or(|event| event.kv.mod_revision <= revision),
            "progress is older than an event"
        );
        self.bookmark = revision;
        self.position = self.position.max(revision);
    }

    fn wants(&self, change: &mvcc::KeyChange) -> bool {
        let revision = self.expects(change).kv.mod_revision;
        let filtered = match change.kind {
            EventKind::Put => self.watch.filters.contains(&0),
            EventKind::Delete => self.watch.filters.contains(&1),
        };
        let first = self.watch.start.unwrap_or(self.created + 1);
        self.watch.range.contains(&change.key) && !filtered && revision >= first
    }

    fn expects(&self, change: &mvcc::KeyChange) -> Event {
        let response = WatchResponse {
            events: vec![match self.watch.prev_kv {
                true => change.event_with_prev(),
                false => change.event.clone(),
            }],
            ..Default::default()
        };
        world::events(&response).remove(0)
    }
}

fn pick(streams: &mut [Stream], number: usize) -> Option<&mut Stream> {
    streams
        .iter_mut()
        .filter(|stream| stream.ends.is_some())
        .nth(number)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn watchers_receive_all_matching_events(options in options(), steps in prop::collection::vec(step(), 1..150)) {
        let mut run = Run::new(options);
        run.step(Step::Open);
        run.step(Step::Open);
        for step in steps {
            run.step(step);
            run.world.hub.check_invariants();
        }
        run.finish();
    }
}

#[test]
fn events_are_encoded_once_for_all_streams() {
    let mut world = World::new(Options::default());
    let streams: Vec<_> = (0..3).map(|_| world.hub.open(StreamOptions::default())).collect();
    for (sender, _) in &streams {
        sender.create(&WatchCreateRequest {
            key: Bytes::from_static(b"a"),
            prev_kv: true,
            ..Default::default()
        });
    }
    world.write(&[Op::Put("a".into(), "1".into())]);
    world.write(&[Op::Put("a".into(), "2".into())]);
    let mut pointers = Vec::new();
    for (_, mut responses) in streams {
        let last = world::drain(&mut responses).pop().unwrap();
        pointers.push(last.events[0].as_ptr());
    }
    assert!(pointers.windows(2).all(|pair| pair[0] == pair[1]));
}

proptest! {
    #[test]
    fn the_guarantees_hold_with_large_revisions_and_scarce_memory(
        options in options(),
        revision_bytes in prop::sample::select(vec![0, 700, usize::MAX]),
        steps in prop::collection::vec(step(), 1..120),
    ) {
        let mut run = Run::new(options);
        run.world.store.limit_revision_bytes(revision_bytes);
        run.memory = Some(Arc::new(ScarceMemory::default()));
        run.step(Step::Open);
        for step in steps {
            run.step(step);
            run.world.hub.check_invariants();
        }
        run.finish();
    }
}

/// Runs the same cases every time, so that each seeded bug is found reliably.
fn check_guarantees_with_reserve() {
    use proptest::strategy::ValueTree;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let cases = (options(), 1..20_000usize, prop::collection::vec(step(), 1..150));
    for case in 0..300 {
        let (options, reserve_bytes, steps) = cases.new_tree(&mut runner).unwrap().current();
        let mut run = Run::new(Options {
            reserve_bytes,
            ..options
        });
        if case % 4 == 0 {
            run.memory = Some(Arc::new(ScarceMemory::default()));
            run.world
                .store
                .limit_revision_bytes([usize::MAX, 0, 400, 700][case / 4 % 4]);
        }
        run.step(Step::Open);
        for step in steps {
            run.step(step);
            run.world.hub.check_invariants();
        }
        run.finish();
    }
}

#[test]
fn the_guarantees_hold_with_a_reserve() {
    check_guarantees_with_reserve();
}

support::seeded_bugs::test_detection!(the_guarantees_find_each_seeded_bug, watch::WatchBug, || {
    let checks = [
        check_guarantees_with_reserve,
        crate::overtaken::check_compaction_during_search,
    ];
    checks
        .into_iter()
        .any(|check| std::panic::catch_unwind(check).is_err())
});
