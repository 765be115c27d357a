//! Lease timers. Stale entries stay in the queue until they are due.

use model::LeaseId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

/// Nanoseconds since the origin of the caller's clock. Overflows after 584 years.
pub(crate) type Nanos = u64;

/// Marks an unset time.
pub(crate) const NEVER: Nanos = u64::MAX;

pub(crate) fn nanos(time: Duration) -> Nanos {
    u64::try_from(time.as_nanos()).unwrap_or(NEVER)
}

pub(crate) fn seconds(seconds: i64) -> Nanos {
    (seconds.max(0) as u64).saturating_mul(1_000_000_000)
}

/// Returns `start` plus `by`, limited to the time before [`NEVER`].
pub(crate) fn later(start: Nanos, by: Nanos) -> Nanos {
    start.saturating_add(by).min(NEVER - 1)
}

/// Queue of timers by time. Setting the timer of a lease again leaves the old entry in the queue; the caller knows
/// which entry of a lease is current.
///
/// Only timers that are due soon are kept in order, in a heap that fits into the CPU cache. The others are in buckets
/// of an eighth of a second. One heap for a million leases costs several times as much.
#[derive(Debug, Default)]
pub(crate) struct TimerQueue {
    /// Entries of all buckets up to `opened`.
    soon: BinaryHeap<Reverse<Timer>>,
    later: BTreeMap<Bucket, Vec<Timer>>,
    opened: Bucket,
    len: usize,
}

type Timer = (Nanos, LeaseId);
type Bucket = u64;

fn bucket(at: Nanos) -> Bucket {
    at >> 27
}

impl TimerQueue {
    pub(crate) fn set(&mut self, at: Nanos, id: LeaseId) {
        self.len += 1;
        if bucket(at) <= self.opened {
            self.soon.push(Reverse((at, id)));
        } else {
            self.later.entry(bucket(at)).or_default().push((at, id));
        }
    }

    /// Removes and returns the earliest entry if it is due.
    pub(crate) fn pop_due(&mut self, now: Nanos) -> Option<(Nanos, LeaseId)> {
        while let Some(next) = self.later.first_entry().filter(|next| *next.key() <= bucket(now)) {
            self.soon.extend(next.remove().into_iter().map(Reverse));
        }
        self.opened = self.opened.max(bucket(now));
        self.soon.peek().filter(|Reverse((at, _))| *at <= now)?;
        self.len -= 1;
        self.soon.pop().map(|Reverse(timer)| timer)
    }

    /// Removes and returns the earliest entry if it is due soon, and no longer wanted.
    pub(crate) fn pop_outdated(&mut self, is_outdated: impl FnOnce(Nanos, LeaseId) -> bool) -> Option<Timer> {
        self.soon
            .peek()
            .filter(|Reverse((at, id))| is_outdated(*at, *id))?;
        self.len -= 1;
        self.soon.pop().map(|Reverse(timer)| timer)
    }

    /// Returns a time before which nothing is due. It is early by at most an eighth of a second, or more if the first
    /// entry is stale.
    pub(crate) fn next(&self) -> Option<Nanos> {
        let soon = self.soon.peek().map(|Reverse((at, _))| *at);
        soon.or_else(|| self.later.first_key_value().map(|(bucket, _)| bucket << 27))
    }

    /// Removes stale entries if they outnumber the leases. Amortized O(1) per lease.
    pub(crate) fn compact(&mut self, leases: usize, is_current: impl Fn(Nanos, LeaseId) -> bool) {
        if self.len <= 2 * leases + 1024 {
            return;
        }
        self.soon.retain(|Reverse((at, id))| is_current(*at, *id));
        self.later.retain(|_, timers| {
            timers.retain(|(at, id)| is_current(*at, *id));
            !timers.is_empty()
        });
        self.len = self.soon.len() + self.later.values().map(Vec::len).sum::<usize>();
    }

    /// Iterates over all entries, including stale ones, in undefined order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Nanos, LeaseId)> {
        let soon = self.soon.iter().map(|Reverse(timer)| *timer);
        soon.chain(self.later.values().flatten().copied())
    }

    /// Returns the number of entries, including stale ones.
    pub(crate) fn len(&self) -> usize {
        self.len
    }
}
