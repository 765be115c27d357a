//! The revisions at which claims reached the front of their lock's queue. The store has only the revisions at which they
//! joined it, and compaction removes the deletions of their predecessors.

use crate::attribution::bugs::LedgerBug;
use crate::attribution::names::KEY_BYTES_MAX;
use lease::lock::Queue;
use model::{KeyRange, LeaseId};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// Memory of a claim apart from its name, in a tree that is half full.
const CLAIM_BYTES: usize = 96;

/// Returns the name of the lock or election that a key claims, unless it is another kind of key or too long to track.
pub fn lock_name(key: &[u8], lease: i64) -> Option<&[u8]> {
    // The last digit rules out most other keys without formatting the ID.
    let digit = char::from(*key.last()?).to_digit(16)?;
    if key.len() > KEY_BYTES_MAX || (lease > 0 && i64::from(digit) != lease % 16) {
        return None;
    }
    Queue::name_of(key, LeaseId(lease))
}

/// The name of a lock, and the create revision and lease of a claim.
pub(crate) type Claim = (Box<[u8]>, i64, i64);

pub(crate) struct Claims {
    /// The revision at which a claim's predecessor last left, or else its create revision.
    advanced: BTreeMap<Claim, i64>,
    free_bytes: usize,
}

impl Claims {
    pub(crate) fn new(bytes_max: usize) -> Claims {
        Claims {
            advanced: BTreeMap::new(),
            free_bytes: bytes_max,
        }
    }

    /// Tracks a claim that has just been created, if there is room.
    pub(crate) fn join(&mut self, claim: Claim) {
        let created = claim.1;
        if let Some(free_bytes) = self.free_bytes.checked_sub(CLAIM_BYTES + claim.0.len())
            && self.advanced.insert(claim, created).is_none()
        {
            self.free_bytes = free_bytes;
        }
    }

    /// Removes a claim, tracked or not. Updating its successor is enough: later claims still wait for that one.
    #[seeded_bug(LedgerBug::HeldSinceCreation, next.0 == claim.0 => false)]
    pub(crate) fn leave(&mut self, claim: &Claim, revision: i64) {
        if self.advanced.remove(claim).is_some() {
            self.free_bytes += CLAIM_BYTES + claim.0.len();
        }
        if let Some((next, advanced)) = self.advanced.range_mut(claim..).next()
            && next.0 == claim.0
        {
            *advanced = revision;
        }
    }

    /// Forgets the queues that may have changed unnoticed.
    pub(crate) fn forget(&mut self, may_change: impl Fn(&KeyRange) -> bool) {
        self.advanced.retain(|(name, ..), _| {
            let is_stale = may_change(&Queue::new(name).keys());
            if is_stale {
                self.free_bytes += CLAIM_BYTES + name.len();
            }
            !is_stale
        });
    }

    /// Returns the revision since which a claim has been the first in its queue.
    pub(crate) fn held_since(&self, claim: &Claim) -> Option<i64> {
        let before = self.advanced.range(..claim).next_back();
        if before.is_some_and(|(before, _)| before.0 == claim.0) {
            return None;
        }
        self.advanced.get(claim).copied()
    }
}
