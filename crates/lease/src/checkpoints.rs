//! Checkpoints: the deadlines of long leases in the log, so that a new leader does not give them their full TTL again.
//!
//! The log carries a *lease clock*, which runs while there is a leader. A long lease that has been idle for a while gets its
//! deadline on that clock, once. After that, one small entry per interval advances the clock for all leases. A renewal
//! clears the deadline through the log before the client gets its response.
//!
//! etcd's own checkpoints would be unsafe. Without its feature gate, etcd uses a remaining TTL but never clears it, so it
//! expires a lease that is being renewed. The entries here are `LeaseCheckpoint` requests that no other program can misread:
//!
//! | Lease ID | Remaining TTL |
//! | --- | --- |
//! | 0 | the clock, in milliseconds |
//! | 0 | the leader's applied index when it chose the leases |
//! | a lease | its full TTL |
//! | 0 | the deadline of that lease, in milliseconds |
//!
//! The last two items repeat. etcd and 0.6 skip the ID 0. The full TTL changes no deadline, but makes a leader that runs 0.6
//! clear it before a renewal. A leader that runs etcd does not, so the deadlines end after any term that may have had one.
//!
//! To forget a deadline is always safe, and members need not agree on that. The rows are in the meta column family, which no
//! snapshot file and no restore keeps, because the lease may have been renewed later:
//!
//! | Key | Value |
//! | --- | --- |
//! | `lease/clock` | the applied index and the clock (8 bytes each), and the two flags of [`Checkpoints`] (1 byte each) |
//! | `lease/deadline/`, lease ID (8 bytes) | the deadline (8 bytes) |
//!
//! All numbers are big-endian. The applied index shows whether 0.6 has applied entries without updating these rows.

use crate::lease_state::LeaseState;
use crate::timers::{NEVER, Nanos, TimerQueue, later, nanos, seconds};
use crate::{Lease, Lessor, Options};
use bytes::{Buf, BufMut, Bytes};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Prefix of the keys in the meta column family.
pub const CHECKPOINT_PREFIX: &[u8] = b"lease/";
const CLOCK: &[u8] = b"lease/clock";
const DEADLINE: &[u8] = b"lease/deadline/";

/// A lease is long if its TTL is more than this number of checkpoint intervals.
const LONG_INTERVALS: u64 = 6;
const NANOS_PER_MILLI: u64 = 1_000_000;

support::seeded_bugs::declare! {
    /// Bugs that the model of checkpoints must find.
    pub enum CheckpointBug {
        /// A renewal succeeds while the deadline of its lease is on the way to the log.
        ProposedDeadlineIgnored,
        /// A deadline is used for a later lease with the same ID.
        RegrantedGetsDeadline,
        /// Deadlines outlast the term of an etcd leader.
        EtcdLeaderTrusted,
        /// Rows are used although an earlier version has applied further entries.
        OutdatedRowsUsed,
        /// A new leader gives every lease its full TTL.
        DeadlineUnused,
    }
}

/// Time on the lease clock, in milliseconds.
type Millis = u64;

/// The content of one entry, for the leader to propose.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Checkpoint {
    clock: Millis,
    applied: u64,
    /// Leases with their TTL and their deadline.
    leases: Vec<(LeaseId, i64, Millis)>,
}

impl Checkpoint {
    /// Returns the number of leases that get a deadline.
    pub fn leases(&self) -> usize {
        self.leases.len()
    }

    /// Returns the request for the log.
    pub fn to_request(&self) -> pb::LeaseCheckpointRequest {
        let item = |id, remaining_ttl| pb::LeaseCheckpoint { id, remaining_ttl };
        let mut checkpoints = vec![item(0, self.clock as i64), item(0, self.applied as i64)];
        for (id, ttl, deadline) in &self.leases {
            checkpoints.extend([item(id.0, *ttl), item(0, *deadline as i64)]);
        }
        pb::LeaseCheckpointRequest { checkpoints }
    }
}

/// What a member knows from the checkpoints in its log.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    clock: Millis,
    deadlines: HashMap<LeaseId, Millis>,
    /// A member may have run etcd since the last checkpoint.
    may_have_etcd: bool,
    /// The current term has a checkpoint, so its leader is not etcd.
    term_has_checkpoint: bool,
    /// Leases whose row differs from `deadlines`.
    changed: BTreeSet<LeaseId>,
    has_clock_row: bool,
    /// Applied index at which the leases were loaded. Any of them may have been granted just before.
    loaded_at: u64,
    /// The clock at the last promotion, and the time of that.
    origin: (Millis, Nanos),
}

impl Checkpoints {
    /// Lets the clock run from `now` on.
    pub(crate) fn start_clock(&mut self, now: Nanos) {
        self.origin = (self.clock, now);
    }

    /// Returns the time that a new leader gives a lease.
    #[seeded_bug(CheckpointBug::DeadlineUnused, self.deadlines.get(&id) => None::<&Millis>)]
    pub(crate) fn time_left(&self, id: LeaseId, state: &LeaseState) -> Nanos {
        let left = |deadline: &Millis| {
            deadline
                .saturating_sub(self.clock)
                .saturating_mul(NANOS_PER_MILLI)
        };
        seconds(state.restart_ttl()).min(self.deadlines.get(&id).map_or(NEVER, left))
    }

    /// Forgets the deadline of a lease. Returns whether it had one.
    pub(crate) fn remove(&mut self, id: LeaseId) -> bool {
        let had_deadline = self.deadlines.remove(&id).is_some();
        if had_deadline {
            self.changed.insert(id);
        }
        had_deadline
    }

    /// Returns the leader's clock at `time`, in nanoseconds.
    fn clock_at(&self, time: Nanos) -> Nanos {
        let (clock, since) = self.origin;
        later(clock.saturating_mul(NANOS_PER_MILLI), time.saturating_sub(since))
    }
}

impl Options {
    /// Returns the checkpoint interval, if a lease with this TTL is long enough for checkpoints.
    pub(crate) fn interval_for(&self, ttl: i64) -> Option<Nanos> {
        let interval = nanos(self.checkpoint_interval?).max(1);
        (seconds(ttl) > interval.saturating_mul(LONG_INTERVALS)).then_some(interval)
    }
}

impl LeaseState {
    /// Returns whether the log has or may get a checkpoint that a renewal makes wrong.
    #[seeded_bug(CheckpointBug::ProposedDeadlineIgnored, self.is_proposed => false)]
    pub(crate) fn has_checkpoint(&self) -> bool {
        self.remaining_ttl > 0 || self.is_proposed
    }

    /// Returns the time since the last renewal.
    pub(crate) fn idle_time(&self, now: Nanos) -> Nanos {
        seconds(self.ttl).saturating_sub(self.remaining(now))
    }
}

/// Makes the leader look at a lease one interval after `now`, if it is long.
pub(crate) fn schedule(
    timers: &mut TimerQueue,
    options: &Options,
    id: LeaseId,
    state: &mut LeaseState,
    now: Nanos,
) {
    if let Some(interval) = options.interval_for(state.ttl) {
        state.checkpoint_timer = later(now, interval);
        timers.set(state.checkpoint_timer, id);
    }
}

/// The leader's part.
impl Lessor {
    /// Returns the checkpoint to propose now, with at most `max` leases; `None` if no lease needs one. `applied` is the
    /// applied index from before this call.
    ///
    /// Propose it in the current term only, until it is applied, and then call [`Lessor::checkpoint_applied`].
    pub fn next_checkpoint(&mut self, applied: u64, now: Duration, max: usize) -> Option<Checkpoint> {
        let now = nanos(now);
        self.schedule_expiry(now);
        let mut leases = Vec::new();
        while leases.len() < max {
            let Some((at, id)) = self.checkpoint_timers.pop_due(now) else {
                break;
            };
            let Some(state) = self
                .leases
                .get_mut(&id)
                .filter(|state| state.checkpoint_timer == at)
            else {
                continue;
            };
            state.checkpoint_timer = NEVER;
            if state.deadline <= now || self.checkpoints.deadlines.contains_key(&id) {
                continue;
            }
            // A client that keeps its rhythm causes no entries, however long its TTL is.
            let interval = self.options.interval_for(state.ttl).unwrap_or_default();
            let patience = interval.max(state.longest_pause.saturating_add(state.longest_pause / 2));
            let wait = patience.saturating_sub(state.idle_time(now));
            if wait > 0 {
                state.checkpoint_timer = later(now, wait);
                self.checkpoint_timers.set(state.checkpoint_timer, id);
                continue;
            }
            state.is_proposed = true;
            let deadline = self.checkpoints.clock_at(state.deadline);
            leases.push((id, state.ttl, deadline.div_ceil(NANOS_PER_MILLI)));
        }
        let is_needed = self.primary && (self.has_checkpoints() || !leases.is_empty());
        is_needed.then(|| Checkpoint {
            clock: self.checkpoints.clock_at(now) / NANOS_PER_MILLI,
            applied,
            leases,
        })
    }

    /// Records that a checkpoint is applied, and that no copy of it is still on the way.
    pub fn checkpoint_applied(&mut self, checkpoint: &Checkpoint) {
        for (id, ..) in &checkpoint.leases {
            if let Some(state) = self.leases.get_mut(id) {
                state.is_proposed = false;
            }
            self.reconsider(*id);
        }
    }

    /// Lets the next checkpoint decide again about a lease that has no deadline in the log.
    pub(crate) fn reconsider(&mut self, id: LeaseId) {
        if let Some(state) = self.leases.get_mut(&id)
            && self.primary
            && state.checkpoint_timer == NEVER
            && !self.checkpoints.deadlines.contains_key(&id)
        {
            schedule(&mut self.checkpoint_timers, &self.options, id, state, 0);
        }
    }
}

/// The part of every member.
impl Lessor {
    /// Applies a `LeaseCheckpoint` request of any program. Returns the leases whose rows have changed. Deadlines are kept
    /// only if every member `stores` those rows, because any leader must know which renewals go through the log.
    #[seeded_bug(CheckpointBug::RegrantedGetsDeadline, granted_at <= applied => true)]
    pub fn apply_checkpoints(&mut self, request: &pb::LeaseCheckpointRequest, stores: bool) -> Vec<Lease> {
        let number = |item: &pb::LeaseCheckpoint| item.remaining_ttl.max(0) as u64;
        let items = &request.checkpoints[..];
        // A lease may have been revoked meanwhile.
        let changed = items
            .iter()
            .filter_map(|item| self.checkpoint(LeaseId(item.id), item.remaining_ttl))
            .collect();
        if let [clock, applied, pairs @ ..] = items
            && clock.id == 0
            && stores
        {
            let (checkpoints, applied) = (&mut self.checkpoints, number(applied));
            checkpoints.clock = number(clock);
            checkpoints.may_have_etcd = false;
            checkpoints.term_has_checkpoint = true;
            for pair in pairs.as_chunks::<2>().0 {
                let id = LeaseId(pair[0].id);
                let Some(state) = self.leases.get(&id) else {
                    continue;
                };
                let granted_at = state.granted_at.max(checkpoints.loaded_at);
                if granted_at <= applied {
                    checkpoints.deadlines.insert(id, number(&pair[1]));
                    checkpoints.changed.insert(id);
                }
            }
        }
        changed
    }

    /// Records the log index of a grant.
    pub fn note_grant(&mut self, id: LeaseId, index: u64) {
        if let Some(state) = self.leases.get_mut(&id) {
            state.granted_at = index;
        }
    }

    /// Returns whether any lease has a deadline in the log.
    pub fn has_checkpoints(&self) -> bool {
        !self.checkpoints.deadlines.is_empty()
    }

    /// Records that a member runs etcd, or has just started and may do so. The next checkpoint refutes that.
    pub fn suspect_etcd(&mut self) {
        self.checkpoints.may_have_etcd = true;
    }

    /// Call before the first entry of each term is applied.
    #[seeded_bug(CheckpointBug::EtcdLeaderTrusted, self.checkpoints.may_have_etcd => false)]
    pub fn begin_term(&mut self) {
        let had_checkpoint = std::mem::take(&mut self.checkpoints.term_has_checkpoint);
        if self.checkpoints.may_have_etcd && !had_checkpoint {
            self.forget_checkpoints();
        }
    }

    /// Forgets the deadlines in the log, which may lack renewals. A leader gives those leases their full TTL.
    pub fn forget_checkpoints(&mut self) {
        let mut ids = Vec::from_iter(std::mem::take(&mut self.checkpoints.deadlines).into_keys());
        // The order of the map is random, and a simulation must be repeatable.
        ids.sort_unstable();
        for id in ids {
            self.checkpoints.changed.insert(id);
            if let Some(state) = self.leases.get_mut(&id).filter(|_| self.primary) {
                (state.deadline, state.is_inherited) = (NEVER, false);
                self.unscheduled.push(id);
            }
        }
    }

    /// Returns the rows of the meta column family to write, or to delete if they have no value. Call for every batch.
    pub fn take_checkpoint_rows(&mut self, applied: u64) -> Vec<(Bytes, Option<Bytes>)> {
        let checkpoints = &mut self.checkpoints;
        let mut rows = Vec::new();
        for id in std::mem::take(&mut checkpoints.changed) {
            let deadline = checkpoints.deadlines.get(&id);
            let value = deadline.map(|deadline| Bytes::copy_from_slice(&deadline.to_be_bytes()));
            rows.push(([DEADLINE, &id.0.to_be_bytes()].concat().into(), value));
        }
        let needs_clock = !checkpoints.deadlines.is_empty();
        if std::mem::replace(&mut checkpoints.has_clock_row, needs_clock) || needs_clock {
            let mut value = Vec::with_capacity(18);
            value.put_u64(applied);
            value.put_u64(checkpoints.clock);
            value.put_u8(checkpoints.may_have_etcd.into());
            value.put_u8(checkpoints.term_has_checkpoint.into());
            rows.push((Bytes::from_static(CLOCK), needs_clock.then(|| value.into())));
        }
        rows
    }

    /// Loads the rows whose key begins with [`CHECKPOINT_PREFIX`], after [`Lessor::load`]. Rows that are outdated or
    /// unreadable are ignored.
    #[seeded_bug(CheckpointBug::OutdatedRowsUsed, index == applied => true)]
    pub fn load_checkpoints(&mut self, rows: &[(Bytes, Bytes)], applied: u64) {
        let checkpoints = &mut self.checkpoints;
        checkpoints.loaded_at = applied;
        let clock = rows.iter().find(|(key, _)| key == CLOCK);
        checkpoints.has_clock_row = clock.is_some();
        let mut is_current = false;
        if let Some(mut value) = clock
            .map(|(_, value)| &value[..])
            .filter(|value| value.len() == 18)
        {
            let index = value.get_u64();
            is_current = index == applied;
            if is_current {
                checkpoints.clock = value.get_u64();
                checkpoints.may_have_etcd = value.get_u8() != 0;
                checkpoints.term_has_checkpoint = value.get_u8() != 0;
            }
        }
        for (key, value) in rows {
            let Some(Ok(id)) = key.strip_prefix(DEADLINE).map(<[u8; 8]>::try_from) else {
                continue;
            };
            let id = LeaseId(i64::from_be_bytes(id));
            match <[u8; 8]>::try_from(&value[..]) {
                Ok(deadline) if is_current && self.leases.contains_key(&id) => {
                    checkpoints.deadlines.insert(id, u64::from_be_bytes(deadline));
                }
                // The next batch deletes the row.
                _ => drop(checkpoints.changed.insert(id)),
            }
        }
    }
}
