//! Random clients at a random cluster: every watcher receives the events of its range, each once and in order.

use crate::cluster::{Cluster, Upstream};
use bytes::Bytes;
use model::KeyRange;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use model::pb::mvccpb::{Event, KeyValue};
use proptest::prelude::*;
use prost::Message;
use proxy::WatchHub;
use proxy::watch_hub::{Action, Caller, Limits};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Code;

const KEYS: [&str; 3] = ["a", "b", "c"];
const STREAMS: usize = 3;

struct World {
    hub: WatchHub,
    cluster: Cluster,
    upstream: BTreeMap<u64, Upstream>,
    clients: Vec<Client>,
    /// Number of the next charges that are refused.
    refusals: u8,
    /// Streams that wait for memory.
    refused: Vec<u64>,
    /// Start revisions that were requested before their time. Whoever shares such a watch can get its early confirmation.
    early_starts: BTreeSet<i64>,
}

struct Client {
    stream: u64,
    watchers: BTreeMap<i64, Watcher>,
    /// Watchers whose creation is not confirmed yet, in order.
    requested: Vec<Watcher>,
}

#[derive(Clone, Debug)]
struct Watcher {
    range: KeyRange,
    /// All earlier events have been received.
    next: i64,
    /// From an earlier confirmation, its client would resume with events from before its start.
    confirmed_min: i64,
    /// Events of a response whose last fragment is missing.
    fragments: Vec<Bytes>,
}

impl World {
    fn new() -> World {
        let limits = Limits {
            queue_bytes: 100,
            fragment_bytes: 60,
        };
        let mut hub = WatchHub::new(limits);
        let clients = (0..STREAMS).map(|_| Client {
            stream: hub.open(Caller::default()),
            watchers: BTreeMap::new(),
            requested: Vec::new(),
        });
        World {
            clients: clients.collect(),
            hub,
            cluster: Cluster::new(),
            upstream: BTreeMap::new(),
            refusals: 0,
            refused: Vec::new(),
            early_starts: BTreeSet::new(),
        }
    }

    /// Executes a step that two random numbers describe.
    fn step(&mut self, kind: u8, choice: u8) {
        let pick = usize::from(choice);
        let client = pick % STREAMS;
        match kind % 12 {
            0 | 1 => self.cluster.write(&[KEYS[pick % 3]]),
            2 => self.cluster.write(&KEYS[pick % 3..]),
            3 => self.create(client, choice),
            4 | 5 => {
                self.read(client, pick % 4);
            }
            6 => {
                let watch_id = self.clients[client].watchers.keys().nth(pick % 4).copied();
                if let Some(watch_id) = watch_id {
                    self.hub.cancel(self.clients[client].stream, watch_id);
                }
            }
            7 => {
                let stream = self.clients[client].stream;
                self.hub.request_progress(stream, self.cluster.revision);
            }
            8 => {
                // The connection is lost, with everything that was on its way.
                let ids: Vec<u64> = self.upstream.keys().copied().collect();
                if let Some(id) = ids.get(pick % ids.len().max(1)) {
                    self.connect(*id);
                }
            }
            9 if choice < 40 => self.cluster.compacted = self.cluster.revision,
            9 if choice < 140 => self.refusals = choice % 4,
            9 if choice < 180 => self.free_memory(),
            9 if choice < 220 => self.hub.set_newest_revision(self.cluster.revision),
            9 if choice < 235 => self.cluster.is_etcd ^= true,
            10 if choice < 40 => self.reopen(client),
            _ => {
                let ids: Vec<u64> = self.upstream.keys().copied().collect();
                if let Some(id) = ids.get(pick % ids.len().max(1)) {
                    self.transfer(*id, i64::from(choice % 3) + 1, choice.is_multiple_of(5));
                }
            }
        }
        self.act();
    }

    fn create(&mut self, client: usize, choice: u8) {
        let Client {
            stream, requested, ..
        } = &mut self.clients[client];
        if !self.hub.is_ready(*stream) {
            return;
        }
        let start_revision = match choice % 4 {
            0 | 1 => 0,
            2 => (self.cluster.revision - i64::from(choice % 7)).max(0),
            _ => self.cluster.revision + 1 + i64::from(choice % 3),
        };
        let (key, range_end) = [("a", ""), ("b", ""), ("a", "c"), ("a", "\0")][usize::from(choice / 4 % 4)];
        let request = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision,
            progress_notify: choice.is_multiple_of(2),
            fragment: choice.is_multiple_of(3),
            ..WatchCreateRequest::default()
        };
        if start_revision > self.cluster.revision + 1 {
            self.early_starts.insert(start_revision);
        }
        requested.push(Watcher {
            range: KeyRange::new(request.key.clone(), request.range_end.clone()),
            next: start_revision,
            confirmed_min: match self.early_starts.contains(&start_revision) {
                true => 0,
                false => start_revision - 1,
            },
            fragments: Vec::new(),
        });
        self.hub.create(*stream, &request);
    }

    fn reopen(&mut self, client: usize) {
        self.hub.close(self.clients[client].stream);
        self.clients[client] = Client {
            stream: self.hub.open(Caller::default()),
            watchers: BTreeMap::new(),
            requested: Vec::new(),
        };
    }

    fn connect(&mut self, id: u64) {
        if let Some((request, _)) = self.hub.upstream_request(id) {
            self.upstream.insert(id, self.cluster.open(&request));
        }
    }

    /// Lets an upstream watch send something, and one of its responses arrive. Returns whether there was one.
    fn transfer(&mut self, id: u64, revisions: i64, reports_progress: bool) -> bool {
        let Some(upstream) = self.upstream.get_mut(&id) else {
            return false;
        };
        self.cluster.serve(upstream, revisions);
        if reports_progress {
            self.cluster.report_progress(upstream, 0);
        }
        let response = upstream.receive();
        let has_response = response.is_some();
        if let Some(response) = response {
            self.hub.receive_within(id, response, &mut |stream, _, _| {
                if self.refusals == 0 {
                    return true;
                }
                self.refusals -= 1;
                self.refused.push(stream);
                false
            });
        }
        has_response
    }

    fn free_memory(&mut self) {
        for stream in self.refused.drain(..) {
            self.hub.memory_available(stream);
        }
    }

    fn act(&mut self) {
        for action in self.hub.take_actions() {
            match action {
                Action::Open(id) => self.connect(id),
                Action::Close(id) => {
                    self.upstream.remove(&id);
                }
                Action::RequestProgress(id) => {
                    if let Some(upstream) = self.upstream.get_mut(&id) {
                        self.cluster.report_progress(upstream, -1);
                    }
                }
                Action::Wake(_) => {}
            }
        }
    }

    /// Lets a client read responses. Returns whether there was one.
    fn read(&mut self, client: usize, count: usize) -> bool {
        let stream = self.clients[client].stream;
        let responses: Vec<_> = (0..count).map_while(|_| self.hub.pop(stream)).collect();
        let has_response = !responses.is_empty();
        for response in responses {
            self.clients[client].accept(response.unwrap(), &self.cluster);
        }
        has_response
    }

    /// Delivers everything, while the clients read.
    fn settle(&mut self) {
        let mut is_busy = true;
        while is_busy {
            is_busy = !self.refused.is_empty();
            self.free_memory();
            for id in self.upstream.keys().copied().collect::<Vec<_>>() {
                is_busy |= self.transfer(id, 100, false);
            }
            for client in 0..STREAMS {
                is_busy |= self.read(client, 100);
            }
            // A stream without responses can have continued its watchers.
            let newest = self.upstream.keys().last().copied();
            self.act();
            is_busy |= self.upstream.keys().last().copied() > newest;
        }
    }
}

impl Client {
    fn accept(&mut self, response: WatchResponse, cluster: &Cluster) {
        let revision = response.header.unwrap().revision;
        if response.created {
            let mut watcher = self.requested.remove(0);
            assert!(!response.canceled, "{response:?}");
            assert!(revision >= watcher.confirmed_min, "{watcher:?} {response:?}");
            if watcher.next == 0 {
                watcher.next = revision + 1;
            }
            watcher.check_header(revision, cluster);
            self.watchers.insert(response.watch_id, watcher);
        } else if response.canceled {
            let watcher = self.watchers.remove(&response.watch_id).expect("a watcher");
            assert!(
                response.compact_revision == 0 || watcher.next < response.compact_revision,
                "canceled without reason: {watcher:?} {response:?}"
            );
            watcher.check_header(revision, cluster);
        } else if response.watch_id == -1 {
            for watcher in self.watchers.values_mut() {
                watcher.progress(revision, cluster);
            }
        } else {
            let watcher = self.watchers.get_mut(&response.watch_id).expect("a watcher");
            if response.events.is_empty() {
                watcher.progress(revision, cluster);
                return;
            }
            watcher.fragments.extend(response.events);
            if !response.fragment {
                watcher.accept(cluster);
                watcher.check_header(revision, cluster);
            }
        }
    }
}

impl Watcher {
    /// Compares the events of a complete response with the history.
    fn accept(&mut self, cluster: &Cluster) {
        let events: Vec<(i64, Bytes)> = std::mem::take(&mut self.fragments)
            .into_iter()
            .map(|event| {
                let kv = KeyValue::decode(Event::decode(event).unwrap().kv).unwrap();
                (kv.mod_revision, kv.key)
            })
            .collect();
        let last = events.last().unwrap().0;
        assert_eq!(events, cluster.events(&self.range, self.next, last), "{self:?}");
        self.next = last + 1;
    }

    /// Clients resume from the revision of any header.
    fn check_header(&self, revision: i64, cluster: &Cluster) {
        let passed = cluster.events(&self.range, self.next, revision);
        assert_eq!(passed, [], "a header has passed these events");
    }

    fn progress(&mut self, revision: i64, cluster: &Cluster) {
        self.check_header(revision, cluster);
        self.next = self.next.max(revision + 1);
    }
}

fn check_steps(steps: impl IntoIterator<Item = (u8, u8)>) {
    let mut world = World::new();
    for (kind, choice) in steps {
        world.step(kind, choice);
    }
    world.settle();
    for client in &world.clients {
        assert!(client.requested.is_empty());
        for watcher in client.watchers.values() {
            let missed = world
                .cluster
                .events(&watcher.range, watcher.next, world.cluster.revision);
            assert_eq!(missed, []);
        }
    }
    // After events for all ranges, one upstream watch for each range is enough.
    world.refusals = 0;
    for _ in 0..4 {
        world.cluster.write(&KEYS);
        world.settle();
    }
    let watchers = world.clients.iter().flat_map(|client| client.watchers.values());
    let ranges: BTreeSet<String> = watchers.map(|watcher| format!("{:?}", watcher.range)).collect();
    assert_eq!(world.upstream.len(), ranges.len());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    /// Fault: a joined, moved, paused or reconnected watcher loses or repeats events, or is told of progress too early.
    #[test]
    fn watchers_receive_every_event_once(steps in prop::collection::vec(any::<(u8, u8)>(), 1..150)) {
        check_steps(steps);
    }
}

support::seeded_bugs::test_detection!(
    random_clients_find_each_seeded_bug,
    proxy::watch_hub::ProxyBug,
    || {
        use proptest::strategy::ValueTree;
        let mut runner = proptest::test_runner::TestRunner::deterministic();
        (0..200).any(|_| {
            let steps = prop::collection::vec(any::<(u8, u8)>(), 150)
                .new_tree(&mut runner)
                .unwrap()
                .current();
            std::panic::catch_unwind(|| check_steps(steps)).is_err()
        })
    }
);

/// Returns a world in which the first two clients watch `a` with one upstream watch.
fn two_watchers() -> World {
    let mut world = World::new();
    let request = WatchCreateRequest {
        key: "a".into(),
        ..WatchCreateRequest::default()
    };
    for client in 0..2 {
        world.clients[client].requested.push(Watcher {
            range: KeyRange::Single("a".into()),
            next: 0,
            confirmed_min: 0,
            fragments: Vec::new(),
        });
        world.hub.create(world.clients[client].stream, &request);
    }
    world.act();
    world.settle();
    assert_eq!(world.upstream.len(), 1);
    world
}

/// Fault: a client that requests progress after a write only receives the response to an earlier request of another client.
#[test]
fn progress_is_at_least_as_new_as_the_request() {
    let mut world = two_watchers();
    let mut requested = [0; 2];
    for (client, revision) in requested.iter_mut().enumerate() {
        world.cluster.write(&["b"]);
        *revision = world.cluster.revision;
        for upstream in world.upstream.values_mut() {
            world.cluster.serve(upstream, 10);
        }
        let stream = world.clients[client].stream;
        world.hub.request_progress(stream, *revision);
        world.act();
    }
    for id in world.upstream.keys().copied().collect::<Vec<_>>() {
        while world.transfer(id, 1, false) {}
    }
    for (client, revision) in world.clients.iter().zip(requested) {
        let responses = std::iter::from_fn(|| world.hub.pop(client.stream));
        let last = responses.last().unwrap().unwrap();
        assert!(last.header.unwrap().revision >= revision);
    }
}

/// Fault: the confirmation of a replay is taken for the cluster's revision, so that a current watcher waits for the replay.
#[test]
fn a_current_watcher_does_not_join_a_replay() {
    let mut world = World::new();
    (0..10).for_each(|_| world.cluster.write(&["a"]));
    for (client, start_revision) in [2, 12].into_iter().enumerate() {
        let request = WatchCreateRequest {
            key: "a".into(),
            start_revision,
            ..WatchCreateRequest::default()
        };
        world.hub.create(world.clients[client].stream, &request);
        world.act();
        let id = *world.upstream.keys().last().unwrap();
        world.transfer(id, 1, false);
        world.transfer(id, 1, false);
        world.act();
        world.hub.set_newest_revision(11);
    }
    assert_eq!(world.upstream.len(), 2);
}

/// Fault: an expired token cancels watches whose clients would only have to log in again.
#[test]
fn clients_reconnect_if_a_watch_cannot_be_resumed() {
    let mut world = two_watchers();
    let id = *world.upstream.keys().next().unwrap();
    let response = WatchResponse {
        watch_id: -1,
        created: true,
        canceled: true,
        cancel_reason: "etcdserver: invalid auth token".to_owned(),
        ..WatchResponse::default()
    };
    world.hub.receive(id, response);
    for client in &world.clients[..2] {
        let status = world.hub.pop(client.stream).unwrap().unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().contains("invalid auth token"), "{status}");
    }
}

/// Fault: a client that stops reading fills the memory, or delays the others.
#[test]
fn the_queue_of_a_slow_client_is_bounded() {
    let mut world = two_watchers();
    for _ in 0..1000 {
        world.cluster.write(&["a"]);
        for id in world.upstream.keys().copied().collect::<Vec<_>>() {
            world.transfer(id, 1, false);
        }
        world.read(0, 10);
        world.act();
    }
    let fast = &world.clients[0].watchers[&0];
    assert!(fast.next > 990, "{fast:?}");
    let slow = world.clients[1].stream;
    let queued = std::iter::from_fn(|| world.hub.pop(slow)).count();
    assert!(queued < 20, "{queued} responses were queued");
}
