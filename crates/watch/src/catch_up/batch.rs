//! Matches some revisions against the watchers of a pass, and queues one response for each watcher that has events.
//!
//! Watchers with equal range and filters form a group, which is matched once and shares one encoding. Groups are common,
//! because after a restart clients may create a thousand equal watchers. An event is only encoded if a group wants it.
//!
//! A batch ends between revisions, so one revision can have more matches than fit into memory. A group that exceeds the
//! limit gets the positions of its events instead, and its clients read those from the store at their own pace.

use super::{Exit, Member};
use crate::WatchBug;
use crate::state::index::{FilteredIndex, Id};
use crate::state::ring::RevisionEvents;
use crate::state::watcher::{WatchSpec, Watcher};
use crate::stream::queue::{EVENT_OVERHEAD, EnqueueResult, Events, Queue};
use crate::stream::response::EncodedEvents;
use bytes::Bytes;
use model::{EventKind, Revision};
use mvcc::{LargeRevision, StoredEvent};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::task::Waker;
use support::seeded_bugs::seeded_bug;

/// Approximate maximum size of a batch's events. A batch has at least one revision.
const BYTES_MAX: usize = 1 << 20;
/// The same while memory is scarce. Each client that stops reading holds on to one response.
const SCARCE_BYTES_MAX: usize = 64 << 10;
/// Approximate maximum number of matches in a batch.
const MATCHES_MAX: usize = 1 << 18;
/// Maximum size of all matches of one revision, unless the store has a lower limit.
const REVISION_BYTES_MAX: usize = 8 << 20;
/// A run of positions continues across this many rows of other keys.
const RUN_GAP_MAX: i64 = if cfg!(debug_assertions) { 1 } else { 512 };

/// A change in the ring or in the store.
pub(super) enum Event<'a> {
    Recent(&'a RevisionEvents, usize),
    Stored(&'a StoredEvent<'a>),
}

/// Returns a watcher's reference to the last revision of a batch, or the oldest revision that the store has for it.
type Refer<'a> = dyn Fn(&Watcher) -> Result<Arc<LargeRevision>, Revision> + 'a;

/// The watchers of a pass, and their events since the last delivery.
#[derive(Default)]
pub(super) struct Batch {
    /// The watchers that have not joined a group yet, ordered by their next revision.
    waiting: VecDeque<Member>,
    groups: BTreeMap<Id, Group>,
    by_spec: HashMap<WatchSpec, Id>,
    index: FilteredIndex,
    last_id: Id,
    pub(super) leaving: Vec<(Member, Exit)>,
    /// First revision of the batch. All earlier events have been queued.
    pub(super) from: Revision,
    /// The revision that is being read.
    pub(super) revision: Revision,
    pub(super) revisions: usize,
    /// The groups with events.
    matched: Vec<Id>,
    matches: usize,
    bytes: usize,
    pub(super) bytes_max: usize,
    /// Size of the matches in `revision`.
    revision_bytes: usize,
    pub(super) revision_bytes_max: usize,
    has_overflowed: bool,
    /// Reused for each event.
    found: Vec<Id>,
}

struct Group {
    spec: WatchSpec,
    slot: u32,
    members: Vec<Member>,
    events: Vec<Bytes>,
    latest: Option<Matches>,
}

/// The matches of a group in one revision.
#[derive(Default)]
struct Matches {
    revision: Revision,
    /// Position of the first one in the group's events.
    first_event: usize,
    bytes: usize,
    /// Their positions in the revision.
    runs: Vec<Range<i64>>,
    has_overflowed: bool,
}

impl Batch {
    /// Maximum number of revisions in a batch, and so in a response.
    pub(super) const REVISIONS_MAX: usize = 1000;

    pub(super) fn new(members: Vec<Member>) -> Batch {
        Batch {
            waiting: members.into(),
            ..Batch::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.groups.is_empty()
    }

    /// Moves all watchers to `next`, except those that have missed something on the way.
    pub(super) fn skip_compacted(&mut self, next: Revision, has_missed: impl Fn(usize) -> bool, exit: Exit) {
        for (number, member) in take(&mut self.waiting).into_iter().enumerate() {
            if has_missed(number) {
                self.leaving.push((member, exit));
            } else {
                self.waiting.push_back(Member { next, ..member });
            }
        }
    }

    /// Begins a batch, at the first revision that a watcher needs.
    pub(super) fn begin(&mut self) {
        let first = match self.groups.values().next() {
            Some(group) => group.members.first(),
            None => self
                .waiting
                .front()
                .inspect(|first| self.from = self.from.max(first.next)),
        };
        // All streams share their memory, so any of them can tell.
        let is_scarce = first.is_some_and(|first| first.watcher.queue.is_memory_scarce());
        self.bytes_max = if is_scarce { SCARCE_BYTES_MAX } else { BYTES_MAX };
        (self.revisions, self.matches, self.bytes, self.has_overflowed) = (0, 0, 0, false);
    }

    pub(super) fn limit_revision_bytes(&mut self, bytes: usize) {
        self.revision_bytes_max = bytes.min(REVISION_BYTES_MAX);
    }

    pub(super) fn is_full(&self) -> bool {
        self.has_overflowed
            || self.revisions >= Self::REVISIONS_MAX
            || self.matches >= MATCHES_MAX
            || self.bytes >= self.bytes_max
    }

    /// Lets the watchers join that need this revision.
    #[seeded_bug(WatchBug::JoinedWithEarlierEvents, group.events.len() => 0)]
    pub(super) fn begin_revision(&mut self, revision: Revision) {
        (self.revision, self.revision_bytes) = (revision, 0);
        self.revisions += 1;
        let joining = self.waiting.partition_point(|member| member.next <= revision);
        for mut member in self.waiting.drain(..joining) {
            let id = *self.by_spec.entry(member.watcher.spec()).or_insert_with(|| {
                self.last_id += 1;
                self.last_id
            });
            let group = self.groups.entry(id).or_insert_with(|| Group {
                spec: member.watcher.spec(),
                slot: self
                    .index
                    .of_mut(member.watcher.kinds)
                    .insert(&member.watcher.range, id),
                members: Vec::with_capacity(1),
                events: Vec::new(),
                latest: None,
            });
            member.first_event = group.events.len();
            group.members.push(member);
        }
    }

    /// Adds a change of the current revision to the groups that want it.
    #[seeded_bug(WatchBug::PreviousVersionOmitted, stored.has_lost_previous()? => false)]
    pub(super) fn add(&mut self, event: &Event<'_>) -> mvcc::Result<()> {
        let (key, kind, sub) = event.describe();
        self.found.clear();
        self.index
            .matching(key, kind, |ids| self.found.extend_from_slice(ids));
        let mut has_lost_previous = false;
        if let (Event::Stored(stored), false) = (event, self.found.is_empty()) {
            if stored.is_superseded()? {
                return Ok(());
            }
            has_lost_previous = stored.has_lost_previous()?;
        }
        let mut encodings = [None, None];
        while let Some(id) = self.found.pop() {
            let Some(group) = self.groups.get_mut(&id) else {
                continue;
            };
            if group.spec.prev_kv && has_lost_previous {
                let exit = Exit::Compacted(self.revision.next());
                self.leaving
                    .extend(group.members.drain(..).map(|member| (member, exit)));
                self.remove_if_empty(id);
                continue;
            }
            if group.latest.is_none() {
                self.matched.push(id);
            }
            self.matches += 1;
            group.latest.take_if(|latest| latest.revision != self.revision);
            let latest = group.latest.get_or_insert_with(|| Matches {
                revision: self.revision,
                first_event: group.events.len(),
                ..Matches::default()
            });
            latest.add_position(sub);
            if latest.has_overflowed {
                continue;
            }
            let encoded = match &mut encodings[usize::from(group.spec.prev_kv)] {
                Some(encoded) => encoded,
                empty => {
                    let encoded = empty.insert(event.encode(group.spec.prev_kv)?);
                    self.bytes += encoded.len() + EVENT_OVERHEAD;
                    encoded
                }
            };
            latest.bytes += encoded.len() + EVENT_OVERHEAD;
            self.revision_bytes += encoded.len() + EVENT_OVERHEAD;
            group.events.push(encoded.clone());
            if self.revision_bytes > self.revision_bytes_max {
                self.revision_bytes -= latest.bytes;
                (self.has_overflowed, latest.has_overflowed) = (true, true);
                group.events.truncate(latest.first_event);
                group.events.shrink_to_fit();
            }
        }
        Ok(())
    }

    /// Queues the events up to revision `last`. With `may_refer`, a watcher without room for them gets their positions.
    #[seeded_bug(WatchBug::HeaderAheadOfEvents, Revision(last.0 - 1) => last)]
    pub(super) fn deliver(&mut self, last: Revision, may_refer: bool, refer: &Refer<'_>) {
        let mut wakers = Vec::new();
        let mut full = HashSet::new();
        for id in take(&mut self.matched) {
            let Some(group) = self.groups.get_mut(&id) else {
                continue;
            };
            let (events, latest) = (take(&mut group.events), group.latest.take().unwrap_or_default());
            let header = if latest.has_overflowed {
                Revision(last.0 - 1)
            } else {
                last
            };
            let runs = Arc::from(latest.runs);
            let mut shared: Option<(usize, EncodedEvents)> = None;
            let mut members = take(&mut group.members).into_iter().peekable();
            while let Some(mut member) = members.next() {
                let (first, watcher) = (take(&mut member.first_event), &member.watcher);
                let mut result = EnqueueResult::Queued;
                if first < events.len() {
                    shared.take_if(|(start, _)| *start != first);
                    let has_twin = members.peek().is_some_and(|other| other.first_event == first);
                    let own = if shared.is_none() && !has_twin {
                        Events::Own(events[first..].to_vec())
                    } else {
                        let encode = || (first, EncodedEvents::new(&events[first..]));
                        Events::Shared(shared.get_or_insert_with(encode).1.clone())
                    };
                    result = watcher.queue.enqueue_events(watcher, header, own, &mut wakers);
                    member.has_received = true;
                }
                member.next = member.next.max(self.from);
                let needs_reference = match result {
                    EnqueueResult::Queued => latest.has_overflowed,
                    EnqueueResult::Full => may_refer,
                    EnqueueResult::Ended => false,
                };
                if needs_reference {
                    (member.next, member.has_received) = (last, true);
                    result = match refer(watcher) {
                        Ok(revision) => watcher
                            .queue
                            .enqueue_stored(watcher, revision, &runs, &mut wakers),
                        Err(oldest) => {
                            self.leaving.push((member, Exit::Compacted(oldest)));
                            continue;
                        }
                    };
                }
                if matches!(result, EnqueueResult::Full) {
                    full.insert(Arc::as_ptr(&member.watcher.queue));
                }
                match result {
                    EnqueueResult::Queued => group.members.push(member),
                    EnqueueResult::Full | EnqueueResult::Ended => self.leaving.push((member, Exit::Blocked)),
                }
            }
            self.remove_if_empty(id);
        }
        if !full.is_empty() {
            self.release_streams(&full, last.next());
        }
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Lets all watchers of full queues leave, which have every event before `next`. Otherwise the pass would read on until each
    /// has met the same queue, and the next pass would read all that again.
    #[seeded_bug(WatchBug::ReleasedPastBatch, member.next.max(next) => member.next.max(next).next())]
    fn release_streams(&mut self, full: &HashSet<*const Queue>, next: Revision) {
        let is_blocked = |member: &Member| full.contains(&Arc::as_ptr(&member.watcher.queue));
        let (mut blocked, waiting): (Vec<_>, Vec<_>) =
            take(&mut self.waiting).into_iter().partition(is_blocked);
        self.waiting = waiting.into();
        let mut emptied = Vec::new();
        for (id, group) in &mut self.groups {
            blocked.extend(group.members.extract_if(.., |member| is_blocked(member)));
            emptied.extend(group.members.is_empty().then_some(*id));
        }
        emptied.into_iter().for_each(|id| self.remove_if_empty(id));
        for member in blocked {
            let next = member.next.max(next);
            self.leaving.push((Member { next, ..member }, Exit::Blocked));
        }
    }

    /// Lets up to `count` watchers leave, at the beginning of the batch.
    pub(super) fn release(&mut self, count: usize) {
        self.release_while(count, Exit::Done, |_| true);
    }

    /// Lets up to `count` ended watchers leave, until it meets another. That is enough to stop reading for nobody.
    pub(super) fn release_ended(&mut self, count: usize) {
        self.release_while(count, Exit::Blocked, |member| {
            member.watcher.queue.has_ended(&member.watcher)
        });
    }

    fn release_while(&mut self, count: usize, exit: Exit, leaves: fn(&mut Member) -> bool) {
        for _ in 0..count {
            let member = match self.groups.iter_mut().next() {
                Some((&id, group)) => group.members.pop_if(leaves).inspect(|_| self.remove_if_empty(id)),
                None => self.waiting.pop_front_if(leaves),
            };
            let Some(member) = member else { return };
            let next = member.next.max(self.from);
            self.leaving.push((Member { next, ..member }, exit));
        }
    }

    fn remove_if_empty(&mut self, id: Id) {
        if self.groups.get(&id).is_some_and(|group| group.members.is_empty())
            && let Some(Group { spec, slot, .. }) = self.groups.remove(&id)
        {
            self.by_spec.remove(&spec);
            if let Some(moved) = self
                .index
                .of_mut(spec.kinds)
                .remove(&spec.range, slot)
                .and_then(|id| self.groups.get_mut(&id))
            {
                moved.slot = slot;
            }
        }
    }
}

impl Matches {
    #[seeded_bug(WatchBug::RunEndsEarly, run.end = sub + 1 => run.end = sub)]
    fn add_position(&mut self, sub: i64) {
        match self.runs.last_mut() {
            Some(run) if sub - run.end <= RUN_GAP_MAX => run.end = sub + 1,
            _ => self.runs.push(sub..sub + 1),
        }
    }
}

impl Event<'_> {
    /// Returns the key, the kind, and the position in the revision.
    fn describe(&self) -> (&[u8], EventKind, i64) {
        match self {
            Event::Recent(events, number) => {
                let change = &events.changes.changes[*number];
                (&change.key, change.kind, change.sub)
            }
            Event::Stored(stored) => (stored.key, stored.kind(), stored.at.sub),
        }
    }

    fn encode(&self, prev_kv: bool) -> mvcc::Result<Bytes> {
        match self {
            Event::Recent(events, number) => Ok(events.event(*number, prev_kv)),
            Event::Stored(stored) => stored.encode(prev_kv),
        }
    }
}
