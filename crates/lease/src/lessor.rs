//! The lessor: leases, their keys and their deadlines.

use crate::checkpoints::{self, Checkpoints};
use crate::handover::{Handover, Reign};
use crate::lease_state::{KeySet, LeaseState, key_bytes};
use crate::timers::{NEVER, Nanos, TimerQueue, later, nanos, seconds};
use crate::ttl::TTL_MAX;
use crate::{Error, Lease, Renewal, TimeToLive, rows};
use bytes::Bytes;
use model::{LeaseId, Rejection};
use std::collections::HashMap;
use std::time::Duration;

/// Number of leases from which a new leader spreads their deadlines.
pub(crate) const SPREAD_FROM: usize = 1000;

/// Maximum leases that expire within one second after deadlines are spread. Fewer than can be revoked in that time.
pub const SPREAD_PER_SECOND: usize = 750;

/// Memory for the keys of expired leases, until [`Lessor::take_expired_keys`] is called.
const EXPIRED_KEY_BYTES_MAX: usize = 8 << 20;

/// Settings of a lessor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// Time without a renewal after which a long lease gets a [checkpoint](Lessor::next_checkpoint). A lease is long if its
    /// TTL is more than six times this. With `None`, a new leader gives every lease its full TTL again.
    pub checkpoint_interval: Option<Duration>,
    /// Time after which an expired lease that was not revoked is returned again.
    pub retry_interval: Duration,
    /// Minimum TTL in seconds, see [`crate::ttl_min`]. Leases granted with less get this TTL.
    pub ttl_min: i64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            checkpoint_interval: None,
            retry_interval: Duration::from_secs(3),
            ttl_min: 1,
        }
    }
}

/// All leases of the cluster, on every member. Only the leader ("primary") has deadlines.
///
/// Operations of applied commands (grant, revoke, attach, detach, checkpoint) have the same result on every member and
/// take no time argument. A lease granted while primary gets its deadline at the next call that passes the time, so it
/// never expires too early. All `now` arguments are relative to the same arbitrary monotonic origin.
///
/// Invariants, see [`Lessor::check_invariants`]:
///
/// * A lease never expires before its deadline. If its timer fires earlier, the timer is set again.
/// * A lease has at most one current timer, whose time the lease stores. A renewal changes only the deadline.
/// * While not primary there are no timers, and only [`Lessor::hand_over`] reads the deadlines.
#[derive(Debug)]
pub struct Lessor {
    pub(crate) options: Options,
    pub(crate) leases: HashMap<LeaseId, LeaseState>,
    pub(crate) primary: bool,
    /// Leases that were granted while primary and have no deadline yet.
    pub(crate) unscheduled: Vec<LeaseId>,
    pub(crate) expiries: TimerQueue,
    pub(crate) checkpoint_timers: TimerQueue,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) reign: Option<Reign>,
    /// Handover from before the restart, until the next promotion.
    pub(crate) saved: Option<Handover>,
    keys_changed: bool,
    pub(crate) key_bytes: usize,
    expirations: Expirations,
}

/// The revocations that were due to an expiry. The log does not tell them from the others, so only the primary knows them.
#[derive(Default, Debug)]
struct Expirations {
    leases: u64,
    keys: Vec<Bytes>,
    /// Room for more keys. There is none until somebody asks for them.
    free_bytes: usize,
}

impl Expirations {
    fn add(&mut self, keys: &[Bytes]) {
        self.leases += 1;
        for key in keys {
            let Some(free_bytes) = self.free_bytes.checked_sub(key_bytes(key)) else {
                break;
            };
            self.free_bytes = free_bytes;
            self.keys.push(key.clone());
        }
    }
}

impl Lessor {
    /// Creates a lessor without leases, not primary.
    pub fn new(options: Options) -> Lessor {
        Lessor {
            options,
            leases: HashMap::new(),
            primary: false,
            unscheduled: Vec::new(),
            expiries: TimerQueue::default(),
            checkpoint_timers: TimerQueue::default(),
            checkpoints: Checkpoints::default(),
            reign: None,
            saved: None,
            keys_changed: false,
            key_bytes: 0,
            expirations: Expirations::default(),
        }
    }

    /// Loads a lessor from the rows (key, value) of the lease column family and the keys of the lease keys column
    /// family. It is not primary.
    pub fn load(
        options: Options,
        leases: impl IntoIterator<Item = (Bytes, Bytes)>,
        attachments: impl IntoIterator<Item = Bytes>,
    ) -> Result<Lessor, Error> {
        let mut lessor = Lessor::new(options);
        for (key, value) in leases {
            let mut lease = rows::decode_lease(&key, &value)?;
            lease.ttl = lessor.raise(lease.ttl);
            lessor.leases.insert(lease.id, LeaseState::new(&lease));
        }
        for row in attachments {
            let (id, key) = rows::decode_attachment(&row)?;
            let state = lessor.leases.get_mut(&id).ok_or(Error::Orphan { id: id.0 })?;
            lessor.key_bytes += state.attach(key);
        }
        Ok(lessor)
    }

    /// Adds a lease; the caller stores [`crate::rows::lease_value`]. Raises the TTL to the minimum, as etcd does when it
    /// applies a grant. All members should therefore have the same election timeout.
    ///
    /// Rejects id 0 (`LeaseNotFound`), a TTL above [`TTL_MAX`], and an existing id.
    pub fn grant(&mut self, id: LeaseId, ttl: i64) -> Result<Lease, Rejection> {
        if id.0 == 0 {
            return Err(Rejection::LeaseNotFound);
        }
        if ttl > TTL_MAX {
            return Err(Rejection::LeaseTtlTooLarge);
        }
        if self.leases.contains_key(&id) {
            return Err(Rejection::LeaseExists);
        }
        let lease = Lease {
            id,
            ttl: self.raise(ttl),
            remaining_ttl: 0,
        };
        self.leases.insert(id, LeaseState::new(&lease));
        if self.primary {
            self.unscheduled.push(id);
        }
        Ok(lease)
    }

    fn raise(&self, ttl: i64) -> i64 {
        ttl.max(self.options.ttl_min).max(1)
    }

    /// Removes a lease. Returns its keys in order, to be deleted in one revision together with its rows.
    pub fn revoke(&mut self, id: LeaseId) -> Result<Vec<Bytes>, Rejection> {
        let state = self.leases.remove(&id).ok_or(Rejection::LeaseNotFound)?;
        let has_expired = self.primary && state.awaits_revocation();
        let keys = state.keys.map(|keys| *keys).unwrap_or_default();
        let keys: Vec<Bytes> = keys.into_iter().map(Bytes::from).collect();
        self.key_bytes -= keys.iter().map(|key| key_bytes(key)).sum::<usize>();
        self.keys_changed |= !keys.is_empty();
        if has_expired {
            self.expirations.add(&keys);
        }
        self.checkpoints.remove(id);
        self.compact_timers();
        Ok(keys)
    }

    /// Attaches a key to a lease. Succeeds if it is attached already. Copies the key.
    pub fn attach(&mut self, id: LeaseId, key: &[u8]) -> Result<(), Rejection> {
        let state = self.leases.get_mut(&id).ok_or(Rejection::LeaseNotFound)?;
        self.key_bytes += state.attach(key);
        self.keys_changed = true;
        Ok(())
    }

    /// Detaches a key from a lease. Returns whether it was attached.
    pub fn detach(&mut self, id: LeaseId, key: &[u8]) -> bool {
        let Some(keys) = self.leases.get_mut(&id).map(|state| &mut state.keys) else {
            return false;
        };
        let Some(set) = keys else {
            return false;
        };
        let attached = set.remove(key);
        if set.is_empty() {
            *keys = None;
        }
        if attached {
            self.keys_changed = true;
            self.key_bytes -= key_bytes(key);
        }
        attached
    }

    /// Returns the approximate memory for the names of all attached keys.
    #[doc(hidden)]
    pub fn key_bytes(&self) -> usize {
        self.key_bytes
    }

    /// Returns whether a lease has gained or lost a key since the last call.
    #[doc(hidden)]
    pub fn take_keys_changed(&mut self) -> bool {
        std::mem::take(&mut self.keys_changed)
    }

    /// Returns how many expired leases were revoked since the last call, while this member was primary.
    #[doc(hidden)]
    pub fn take_expired_count(&mut self) -> u64 {
        std::mem::take(&mut self.expirations.leases)
    }

    /// Returns the keys that were deleted with expired leases since the last call, as far as they fit in a few megabytes.
    #[doc(hidden)]
    pub fn take_expired_keys(&mut self) -> Vec<Bytes> {
        self.expirations.free_bytes = EXPIRED_KEY_BYTES_MAX;
        std::mem::take(&mut self.expirations.keys)
    }

    /// Sets the replicated remaining TTL of a lease; 0 clears it. Returns the data to store, or `None` for an unknown
    /// lease. Does not change the current deadline, only the one that the next leader sets.
    pub fn checkpoint(&mut self, id: LeaseId, remaining_ttl: i64) -> Option<Lease> {
        let state = self.leases.get_mut(&id)?;
        state.remaining_ttl = remaining_ttl.clamp(0, state.ttl);
        let lease = state.lease(id);
        if self.checkpoints.remove(id) {
            self.reconsider(id);
        }
        Some(lease)
    }

    /// Returns whether the lease exists.
    pub fn contains(&self, id: LeaseId) -> bool {
        self.leases.contains_key(&id)
    }

    /// Returns the stored data of a lease.
    pub fn lookup(&self, id: LeaseId) -> Option<Lease> {
        self.leases.get(&id).map(|state| state.lease(id))
    }

    /// Returns the number of leases.
    pub fn len(&self) -> usize {
        self.leases.len()
    }

    /// Returns whether there are no leases.
    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// Returns the keys of a lease in order; `None` for an unknown lease.
    pub fn keys(&self, id: LeaseId) -> Option<Vec<Bytes>> {
        self.leases.get(&id).map(LeaseState::sorted_keys)
    }

    /// Returns the keys of a lease without copying them; `None` if it is unknown or has none.
    pub fn key_set(&self, id: LeaseId) -> Option<&KeySet> {
        self.leases.get(&id)?.keys.as_deref()
    }

    /// Returns whether `holds` is true for every key of a lease, in order; true for an unknown lease.
    pub fn all_keys(&self, id: LeaseId, mut holds: impl FnMut(&[u8]) -> bool) -> bool {
        self.key_set(id)
            .is_none_or(|keys| keys.iter().all(|key| holds(key)))
    }

    /// Makes this member primary. Every lease gets its full or checkpointed TTL, plus `extend`: one election timeout,
    /// in which an old leader may have renewed it. With at least `SPREAD_FROM` leases, deadlines are postponed so
    /// that at most [`SPREAD_PER_SECOND`] leases expire within any second. Otherwise a new leader could have to revoke
    /// a million leases at once and do nothing else.
    ///
    /// Visits every lease: a million take some 0.3 s, so do not call this on the thread that runs elections.
    pub fn promote(&mut self, now: Duration, extend: Duration) {
        let now = nanos(now);
        let start = now.saturating_add(nanos(extend));
        let mut deadlines: Vec<(Nanos, LeaseId)> = self
            .leases
            .iter()
            .map(|(id, state)| (later(start, self.checkpoints.time_left(*id, state)), *id))
            .collect();
        deadlines.sort_unstable();
        if deadlines.len() >= SPREAD_FROM {
            for i in SPREAD_PER_SECOND..deadlines.len() {
                let earliest = later(deadlines[i - SPREAD_PER_SECOND].0, seconds(1));
                deadlines[i].0 = deadlines[i].0.max(earliest);
            }
        }

        self.primary = true;
        self.reign = None;
        self.checkpoints.start_clock(now);
        self.unscheduled.clear();
        self.expiries = TimerQueue::default();
        self.checkpoint_timers = TimerQueue::default();
        for (deadline, id) in deadlines {
            if let Some(state) = self.leases.get_mut(&id) {
                state.deadline = deadline;
                state.expiry_timer = deadline;
                state.checkpoint_timer = NEVER;
                state.is_inherited = true;
                self.expiries.set(deadline, id);
                checkpoints::schedule(&mut self.checkpoint_timers, &self.options, id, state, now);
            }
        }
    }

    /// Makes this member non-primary and discards all deadlines.
    pub fn demote(&mut self) {
        self.primary = false;
        self.unscheduled = Vec::new();
        self.expiries = TimerQueue::default();
        self.checkpoint_timers = TimerQueue::default();
    }

    /// Returns whether this member is primary.
    pub fn is_primary(&self) -> bool {
        self.primary
    }

    /// Renews a lease.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Renewal {
        if !self.primary {
            return Renewal::NotPrimary;
        }
        let now = nanos(now);
        self.schedule_expiry(now);
        let Some(state) = self.leases.get_mut(&id) else {
            return Renewal::NotFound;
        };
        if state.deadline <= now {
            return Renewal::Expired;
        }
        let from = self.reign.map_or(now, |reign| reign.renewed_from(now));
        let ttl = seconds(state.ttl);
        state.longest_pause = state.longest_pause.max(state.idle_time(now));
        state.deadline = state.deadline.clamp(later(now, ttl), later(from, ttl));
        state.is_inherited = false;
        // The extension and spreading at the promotion may have set the deadline and the timer later than this renewal.
        if state.deadline < state.expiry_timer {
            state.expiry_timer = state.deadline;
            self.expiries.set(state.expiry_timer, id);
        }
        let renewed = Renewal::Renewed {
            ttl: state.ttl,
            clear_checkpoint: state.has_checkpoint(),
        };
        debug_assert!(state.expiry_timer <= state.deadline);
        self.compact_timers();
        renewed
    }

    /// Returns at most `max` expired leases, longest overdue first, to be revoked through the log. A lease that is not
    /// revoked is returned again after the retry interval. O(expired).
    pub fn expired(&mut self, now: Duration, max: usize) -> Vec<LeaseId> {
        let now = nanos(now);
        self.schedule_expiry(now);
        let mut expired = Vec::new();
        while expired.len() < max {
            let Some((at, id)) = self.expiries.pop_due(now) else {
                break;
            };
            let Some(state) = self.leases.get_mut(&id).filter(|state| state.expiry_timer == at) else {
                continue;
            };
            state.expiry_timer = if state.deadline > now {
                state.deadline
            } else {
                expired.push(id);
                // At least a nanosecond, or this loop would return it again.
                now.saturating_add(nanos(self.options.retry_interval).max(1))
            };
            self.expiries.set(state.expiry_timer, id);
        }
        expired
    }

    /// Returns when [`Lessor::expired`] may return something next; `None` if only another event can cause that.
    pub fn next_wakeup(&mut self, now: Duration) -> Option<Duration> {
        self.schedule_expiry(nanos(now));
        self.postpone_renewed();
        self.expiries.next().map(Duration::from_nanos)
    }

    /// Returns the time to live of a lease; `None` for an unknown one, for which clients get TTL -1.
    pub fn time_to_live(&self, id: LeaseId, now: Duration) -> Option<TimeToLive> {
        let state = self.leases.get(&id)?;
        Some(TimeToLive {
            granted: state.ttl,
            remaining: self
                .primary
                .then(|| Duration::from_nanos(state.remaining(nanos(now)))),
        })
    }

    /// Returns all leases, by remaining time if primary, then by id. Copies and sorts: some 100 ms for millions of
    /// leases.
    pub fn leases(&self, now: Duration) -> Vec<LeaseId> {
        let now = nanos(now);
        let remaining = |state: &LeaseState| if self.primary { state.remaining(now) } else { 0 };
        let mut leases: Vec<(Nanos, LeaseId)> = self
            .leases
            .iter()
            .map(|(id, state)| (remaining(state), *id))
            .collect();
        leases.sort_unstable();
        leases.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns the number of timers including stale ones, as a measure of memory.
    pub fn timers(&self) -> usize {
        self.expiries.len() + self.checkpoint_timers.len()
    }

    /// Moves the next timers to the deadlines of their leases, which renewals have extended. Otherwise each of them would
    /// wake the caller for nothing.
    fn postpone_renewed(&mut self) {
        let leases = &mut self.leases;
        while let Some((at, id)) = self.expiries.pop_outdated(|at, id| {
            leases
                .get(&id)
                .is_none_or(|state| state.expiry_timer != at || state.deadline > at)
        }) {
            if let Some(state) = leases.get_mut(&id).filter(|state| state.expiry_timer == at) {
                state.expiry_timer = state.deadline;
                self.expiries.set(state.deadline, id);
            }
        }
    }

    /// Sets the deadlines of leases that were granted since the last call.
    pub(crate) fn schedule_expiry(&mut self, now: Nanos) {
        if !self.primary {
            return;
        }
        for id in self.unscheduled.drain(..) {
            let Some(state) = self.leases.get_mut(&id).filter(|state| state.deadline == NEVER) else {
                // The lease was revoked meanwhile. If it was granted again, it has a deadline already.
                continue;
            };
            state.deadline = later(now, seconds(state.ttl));
            state.expiry_timer = state.deadline;
            self.expiries.set(state.expiry_timer, id);
            checkpoints::schedule(&mut self.checkpoint_timers, &self.options, id, state, now);
        }
    }

    /// Removes the timers of revoked leases once they are the majority, because a timer can be centuries ahead.
    pub(crate) fn compact_timers(&mut self) {
        let leases = &self.leases;
        self.expiries.compact(leases.len(), |at, id| {
            leases.get(&id).is_some_and(|state| state.expiry_timer == at)
        });
        self.checkpoint_timers.compact(leases.len(), |at, id| {
            leases.get(&id).is_some_and(|state| state.checkpoint_timer == at)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a clean shutdown counts as an expiry, or a lease counts again with each attempt to revoke it.
    #[test]
    fn an_expiry_counts_once_and_only_on_the_primary_that_revokes_it() {
        let at = Duration::from_secs;
        let mut lessor = Lessor::new(Options::default());
        lessor.promote(at(0), at(0));
        assert!(lessor.take_expired_keys().is_empty());
        for (id, ttl, key) in [(1, 5, "lost"), (2, 60, "closed"), (3, 5, "a"), (4, 5, "b")] {
            lessor.grant(LeaseId(id), ttl).unwrap();
            lessor.attach(LeaseId(id), key.as_bytes()).unwrap();
        }
        assert_eq!([0, 6, 12].map(|now| lessor.expired(at(now), 9).len()), [0, 3, 3]);
        assert_eq!(lessor.take_expired_count(), 0);

        lessor.revoke(LeaseId(1)).unwrap();
        lessor.revoke(LeaseId(1)).unwrap_err();
        lessor.revoke(LeaseId(2)).unwrap();
        // Another leader may have renewed these two.
        lessor.demote();
        lessor.revoke(LeaseId(3)).unwrap();
        lessor.promote(at(20), at(0));
        lessor.revoke(LeaseId(4)).unwrap();
        assert_eq!(lessor.take_expired_count(), 1);
        assert_eq!(lessor.take_expired_keys(), ["lost"]);
        assert_eq!(lessor.take_expired_count(), 0);
    }

    /// Fault: a member without service metrics keeps the keys of expired leases for ever.
    #[test]
    fn expired_keys_are_kept_only_while_there_is_room() {
        let keys = ["a", "b"].map(Bytes::from);
        let mut expirations = Expirations::default();
        expirations.add(&keys);
        expirations.free_bytes = key_bytes(b"a");
        expirations.add(&keys);
        assert_eq!(expirations.leases, 2);
        assert_eq!(expirations.keys, ["a"]);
    }
}
