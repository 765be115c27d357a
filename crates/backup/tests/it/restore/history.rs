//! Random histories, written as objects of a backup.

use backup::{Destination, Object, Opener, Reader, Sealer, SegmentName, SnapshotName, Timeline};
use bytes::Bytes;
use model::pb::etcdserverpb::PutRequest;
use model::{ClusterId, Command, LogIndex, Request, Term};
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use state_machine::{Client, StateMachine};
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use support::{SplitMix64, varint};

type Generator = fn(&mut SplitMix64) -> Request;

/// The state after an entry.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct State {
    pub revision: i64,
    pub time_ms: u64,
    pub hash: u32,
    /// Checksum of the log.
    link: u32,
    /// The entry has a request of a newer version.
    pub is_unknown: bool,
}

/// An object in the destination.
#[derive(Clone)]
pub(super) struct Stored {
    pub object: Object,
    /// Indexes of the states that a segment leads to. A snapshot has one.
    pub first: usize,
    pub last: usize,
    pub is_damaged: bool,
    bytes: Vec<u8>,
}

impl Stored {
    pub(super) fn is_snapshot(&self) -> bool {
        matches!(self.object, Object::Snapshot(..))
    }
}

/// One timeline.
#[derive(Clone)]
pub(super) struct History {
    pub timeline: Timeline,
    /// States by index. Index 0 is the empty store.
    pub states: Vec<State>,
    pub objects: Vec<Stored>,
    /// Paths of other objects within the timeline.
    pub marks: Vec<String>,
}

impl History {
    /// Creates a timeline whose first snapshot has at least `revision`, and loses or damages some of its objects.
    pub(super) fn new(random: &mut SplitMix64, timeline: Timeline, revision: i64) -> History {
        let mut history = History::intact(random, timeline, revision);
        history.damage(random);
        history
    }

    /// Creates a timeline with all its objects, as a version without checksums after the frames does.
    pub(super) fn intact(random: &mut SplitMix64, timeline: Timeline, revision: i64) -> History {
        History::with_requests(random, timeline, revision, |random| {
            Request::Put(PutRequest {
                key: random.below(4).to_string().into(),
                value: random.next().to_string().into(),
                ..Default::default()
            })
        })
    }

    pub(super) fn with_requests(
        random: &mut SplitMix64,
        timeline: Timeline,
        revision: i64,
        request: Generator,
    ) -> History {
        let options = state_machine::Options {
            cluster: ClusterId(timeline.cluster),
            quota_bytes: None,
            mvcc: mvcc::Options::default(),
            lease: lease::Options::default(),
            tokens: Arc::new(state_machine::auth::Tokens::open("", Duration::ZERO).unwrap()),
            learners_max: 1,
        };
        let mut machine = StateMachine::open(Arc::new(MemoryBackend::new()), options).unwrap();
        let empty = State {
            revision: 1,
            time_ms: timeline.started_ms,
            hash: 0,
            link: 0,
            is_unknown: false,
        };
        let mut history = History {
            timeline,
            states: vec![empty],
            objects: Vec::new(),
            marks: Vec::new(),
        };
        let (mut entries, mut first, mut remaining) = (vec![Vec::new()], None, 4 + random.below(10));
        while remaining > 0 {
            entries.push(history.append(random, &mut machine, first.is_some(), request));
            let last = entries.len() - 1;
            let Some(start) = first else {
                if machine.revision().0 >= revision {
                    history.add_snapshot(&machine);
                    first = Some(last + 1);
                }
                continue;
            };
            remaining -= 1;
            if remaining == 0 || random.one_in(2) {
                history.add_segment(&entries, start);
                // A merged segment beside its pieces.
                if random.one_in(5) {
                    history.add_segment(&entries, start.saturating_sub(3).max(1));
                }
                first = Some(last + 1);
            }
            if random.one_in(5) {
                history.add_snapshot(&machine);
            }
        }
        history
    }

    /// Appends the checksum of the log to each object.
    pub(super) fn add_links(&mut self) {
        for stored in &mut self.objects {
            let link = self.states[stored.first - usize::from(!stored.is_snapshot())]
                .link
                .to_le_bytes();
            let sum = crc32c::crc32c_append(crc32c::crc32c(stored.object.path().as_bytes()), &link);
            stored.bytes.extend([link, sum.to_le_bytes()].concat());
        }
    }

    /// Applies a random entry. Returns its encoding.
    fn append(
        &mut self,
        random: &mut SplitMix64,
        machine: &mut StateMachine,
        is_uploaded: bool,
        request: Generator,
    ) -> Vec<u8> {
        let index = self.states.len() as u64;
        let is_unknown = is_uploaded && random.one_in(50);
        let command = Command::new(index, request(random));
        let encoded = if is_unknown {
            Some(Bytes::from_static(b"\xc2\x57\x01\x00"))
        } else {
            (!random.one_in(5)).then(|| command.encode())
        };
        match encoded {
            Some(_) => drop(
                machine
                    .apply(LogIndex(index), Term(1), &command, Client::None)
                    .unwrap(),
            ),
            None => machine.skip(LogIndex(index), Term(1)).unwrap(),
        }
        machine.commit().unwrap();
        let time_ms = self.timeline.started_ms + 10 * index;
        let link = state_machine::lineage::checksum(
            self.states[index as usize - 1].link,
            index,
            1,
            encoded.as_deref(),
        );
        self.states.push(State {
            link,
            revision: machine.revision().0,
            time_ms,
            hash: machine.applied_state().store.view().hash_kv().unwrap().hash,
            is_unknown,
        });
        let mut entry = Vec::new();
        let len = encoded.as_ref().map_or(0, |command| command.len() as u64 + 1);
        for number in [index, 1, time_ms, len] {
            varint::put(&mut entry, number);
        }
        entry.extend(encoded.unwrap_or_default());
        entry
    }

    fn add_snapshot(&mut self, machine: &StateMachine) {
        let (index, view) = (self.states.len() - 1, machine.applied_state().store.view());
        let name = SnapshotName {
            index: index as u64,
            revision: self.states[index].revision,
            time_ms: self.states[index].time_ms,
            member: 1,
        };
        let source = snapshot::Source {
            view: &view,
            applied: (LogIndex(name.index), Term(1)),
            // One voter with ID 1.
            configuration: b"\x08\x01",
            version: "3.7.0",
        };
        let hash = view.hash_kv().unwrap();
        let mut content = vec![1];
        content.extend(hash.hash.to_le_bytes());
        content.extend(hash.compact_revision.0.to_le_bytes());
        content.extend(hash.hash_revision.0.to_le_bytes());
        snapshot::write(&source, snapshot::compute_layout(&source).unwrap(), &mut content).unwrap();
        self.add(Object::Snapshot(self.timeline, name), index, &content);
    }

    fn add_segment(&mut self, entries: &[Vec<u8>], first: usize) {
        let last = entries.len() - 1;
        let name = SegmentName {
            first: first as u64,
            last: last as u64,
            revision: self.states[last].revision,
            time_ms: self.states[last].time_ms,
            link: self.states[last].link,
            member: 1,
        };
        self.add(
            Object::Segment(self.timeline, name),
            first,
            &entries[first..].concat(),
        );
    }

    fn add(&mut self, object: Object, first: usize, content: &[u8]) {
        let mut sealer = Sealer::new(Vec::new(), &object.path(), None).unwrap();
        sealer.write_all(content).unwrap();
        self.objects.push(Stored {
            object,
            first,
            last: self.states.len() - 1,
            is_damaged: false,
            bytes: sealer.finish().unwrap(),
        });
    }

    /// Stores some snapshots again before the next entry, as an idle cluster does.
    pub(super) fn repeat_snapshots(&mut self, random: &mut SplitMix64) {
        for at in 0..self.objects.len() {
            let Stored { object, first, .. } = self.objects[at];
            let (Object::Snapshot(timeline, mut name), true) = (object, random.one_in(2)) else {
                continue;
            };
            let mut content = Vec::new();
            let mut opener = Opener::new(&self.objects[at].bytes[..], &object.path(), &[]).unwrap();
            opener.read_to_end(&mut content).unwrap();
            name.time_ms += 6;
            self.add(Object::Snapshot(timeline, name), first, &content);
            self.objects.last_mut().unwrap().last = first;
        }
    }

    fn damage(&mut self, random: &mut SplitMix64) {
        for _ in 0..random.below(3) {
            let at = random.below(self.objects.len() as u64) as usize;
            let stored = &mut self.objects[at];
            if stored.is_damaged {
                continue;
            }
            // After the header, whose salt is unused without encryption.
            let byte = 48 + random.below(stored.bytes.len() as u64 - 48) as usize;
            match random.below(3) {
                0 => stored.bytes.truncate(byte),
                1 => stored.bytes[byte] ^= 1,
                _ => {
                    self.objects.remove(at);
                    continue;
                }
            }
            stored.is_damaged = true;
        }
    }
}

/// Stores the objects of all histories.
pub(super) fn reader(histories: &[History]) -> Reader {
    let store = Arc::new(InMemory::new());
    let destination = Destination::new(store.clone(), "backup".into());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let runtime = runtime.unwrap();
    for stored in histories.iter().flat_map(|history| &history.objects) {
        let put = destination.put(&stored.object, stored.bytes.clone().into());
        runtime.block_on(put).unwrap();
    }
    for History { timeline, marks, .. } in histories {
        for mark in marks {
            let path = format!("backup/{timeline}/{mark}").into();
            runtime.block_on(store.put(&path, "\n".into())).unwrap();
        }
    }
    Reader::new(destination, Vec::new()).unwrap()
}
