//! Decides when a leader hands over by itself, and to which member. Has no clock, and does not know raft.
//!
//! Three rules keep leadership from going back and forth:
//! - A slow leader needs a successor that is [`FASTER`] times as fast, so equally slow members change nothing.
//! - A priority counts only if its member is about as fast as the fastest, and has not handed over for its disks lately.
//! - Each handover doubles the time until the next one of this member, because slowness can follow the leader's load. Only
//!   a stall does not wait for that.
//!
//! No fixed latency threshold suits all disks, so a leader compares itself with the other members. A leader whose log has
//! stalled can still start a transfer, because that needs no write. It can't vote, though, so it stays if the others don't
//! form a quorum on their own.
//!
//! Unlike the priority in raft-rs, leader priority doesn't affect votes: after a failure, it matters more to elect a leader
//! quickly than to elect the best one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use support::seeded_bugs::{SeededBug, seeded_bug};

use super::speed::Speed;
use crate::HandoverReason;

/// Typical duration of a sync or of an apply from which a leader is slow.
pub(super) const SLOW_MS: u64 = 100;

/// Factor by which a successor must be faster.
const FASTER: u64 = 4;

/// Time for which a better successor must exist: for a stalled leader, a slow one, and one with a lower priority.
const STALL_CONFIRM_MS: u64 = 300;
const SLOW_CONFIRM_MS: u64 = 1000;
const PRIORITY_CONFIRM_MS: u64 = 3000;

/// Time between the first two handovers of a member, how often it doubles, and the time after which it starts again.
const PAUSE_MS: u64 = 10_000;
const DOUBLINGS_MAX: u32 = 6;
const FORGET_MS: u64 = 2 * 3600 * 1000;

/// Cooldown after a handover for slow disks, in pauses between handovers. The member's priority is ignored meanwhile.
const COOLDOWN_PERIODS: u64 = 6;

/// State of the leader at a tick.
pub(super) struct Leader<'a> {
    pub(crate) log: &'a Speed,
    pub(crate) store: &'a Speed,
    pub(crate) is_log_stalled: bool,
    /// The state machine is busy with a checkpoint, which would take as long on a successor.
    pub(crate) makes_checkpoint: bool,
    /// The other voters can elect a successor without this member's vote.
    pub(crate) others_are_quorum: bool,
    /// `None` if it was made leader on request.
    pub(crate) priority: Option<u16>,
    /// Automatic handovers are off. A leader whose disk hangs still leaves, because it would stop the whole cluster.
    pub(crate) leaves_only_if_stalled: bool,
}

/// A voter that responds and has caught up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(crate) id: u64,
    /// Expected duration of its syncs and applies.
    pub(crate) delay_ms: u64,
    pub(crate) priority: u16,
    /// Whether it has reported its delay. Otherwise that is a lower bound, from its acknowledgements.
    pub(crate) reports: bool,
    /// It has handed over for its disks lately.
    pub(crate) in_cooldown: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Handover {
    pub(crate) to: u64,
    pub(crate) reason: HandoverReason,
    pub(crate) own_ms: u64,
    pub(crate) successor_ms: u64,
}

/// Recent handovers of this member.
#[derive(Default)]
struct RecentHandovers {
    last_ms: Option<u64>,
    doublings: u32,
}

impl RecentHandovers {
    fn is_within(&self, pauses: u64, now_ms: u64) -> bool {
        self.last_ms
            .is_some_and(|last| now_ms - last < (pauses * PAUSE_MS) << self.doublings)
    }

    fn record(&mut self, now_ms: u64, is_retry: bool) {
        self.doublings = match self.last_ms.replace(now_ms).map(|last| now_ms - last) {
            _ if is_retry => self.doublings,
            Some(..FORGET_MS) => (self.doublings + 1).min(DOUBLINGS_MAX),
            _ => 0,
        };
    }
}

#[derive(Default)]
pub(super) struct HandoverPolicy {
    /// For how long a faster successor has existed.
    faster_ms: u64,
    /// For how long each member with a higher priority has been fit to lead.
    preferred_ms: BTreeMap<u64, u64>,
    for_disks: RecentHandovers,
    for_priority: RecentHandovers,
    /// Target of the last attempt in this term, which has therefore failed.
    failed: Option<u64>,
}

/// Adds a tick to the time for which a condition has held. An interruption takes time away, but not all of it.
fn accumulate(time_ms: &mut u64, holds: bool, tick_ms: u64, max_ms: u64) {
    *time_ms = match holds {
        true => (*time_ms + tick_ms).min(max_ms),
        false => time_ms.saturating_sub(2 * tick_ms),
    };
}

impl HandoverPolicy {
    /// Forgets the observations of an earlier term.
    pub(crate) fn reset(&mut self) {
        self.faster_ms = 0;
        self.preferred_ms.clear();
        self.failed = None;
    }

    /// Returns whether this member has handed over for its disks lately.
    pub(crate) fn in_cooldown(&self, now_ms: u64) -> bool {
        self.for_disks.is_within(COOLDOWN_PERIODS, now_ms)
    }

    /// Returns the candidate that is most fit to lead.
    pub(crate) fn best<'a>(&self, candidates: impl Iterator<Item = &'a Candidate>) -> Option<&'a Candidate> {
        candidates.max_by_key(|candidate| {
            let is_fast = candidate.delay_ms < SLOW_MS;
            let is_reliable = (self.failed != Some(candidate.id), is_fast, !candidate.in_cooldown);
            let speed = (candidate.reports, Reverse(candidate.delay_ms));
            (is_reliable, candidate.priority, speed, candidate.id)
        })
    }

    /// Call once per tick while this member leads and no transfer is under way.
    pub(crate) fn tick(
        &mut self,
        time: Time,
        leader: &Leader<'_>,
        candidates: &[Candidate],
    ) -> Option<Handover> {
        let handover = self
            .for_disks(time, leader, candidates)
            .or_else(|| self.for_priority(time, leader, candidates))?;
        match handover.reason {
            HandoverReason::Priority => self.for_priority.record(time.now_ms, false),
            reason => self
                .for_disks
                .record(time.now_ms, reason.is_stall() && self.failed.is_some()),
        }
        self.reset();
        self.failed = Some(handover.to);
        Some(handover)
    }

    /// Returns what is wrong with the leader, and the delay that it causes.
    #[seeded_bug(SeededBug::StalledStoreLeads, leader.store.running_ms() >= store_limit_ms => false)]
    #[seeded_bug(SeededBug::SlowLeaderStays, sync_ms.max(apply_ms) < SLOW_MS => true)]
    fn trouble(&self, time: Time, leader: &Leader<'_>) -> Option<(HandoverReason, u64)> {
        // Includes the time for the confirmation, so that no duration is too short for a stall and too long for three samples.
        let mut store_limit_ms = time.election_ms + time.election_ms.saturating_sub(STALL_CONFIRM_MS);
        if leader.makes_checkpoint {
            // Grows, so that some leader finishes a checkpoint however long it takes.
            store_limit_ms = (3 * time.election_ms) << (2 * self.for_disks.doublings);
        }
        let (sync_ms, apply_ms) = (leader.log.typical_ms(), leader.store.typical_ms());
        if leader.is_log_stalled {
            let stalled_ms = leader.log.running_ms().max(time.election_ms);
            leader
                .others_are_quorum
                .then_some((HandoverReason::StalledLog, stalled_ms))
        } else if leader.store.running_ms() >= store_limit_ms {
            Some((HandoverReason::StalledStore, leader.store.running_ms()))
        } else if leader.leaves_only_if_stalled || sync_ms.max(apply_ms) < SLOW_MS {
            None
        } else if sync_ms >= apply_ms {
            Some((HandoverReason::SlowLog, sync_ms))
        } else {
            Some((HandoverReason::SlowStore, apply_ms))
        }
    }

    #[seeded_bug(SeededBug::HandoverToSlowMember, is_known && FASTER * candidate.delay_ms <= own_ms => true)]
    #[seeded_bug(crate::HandoverBug::NeedlessDetour, 2 * time.tick_ms => FASTER * time.tick_ms)]
    fn for_disks(&mut self, time: Time, leader: &Leader<'_>, candidates: &[Candidate]) -> Option<Handover> {
        let handover = self.trouble(time, leader).and_then(|(reason, own_ms)| {
            let is_faster = |candidate: &&Candidate| {
                // Acknowledgements are timed in ticks, so they prove nothing about shorter delays.
                let is_known = candidate.reports || own_ms >= 2 * time.tick_ms;
                is_known && FASTER * candidate.delay_ms <= own_ms
            };
            let successor = self.best(candidates.iter().filter(is_faster))?;
            Some(Handover {
                to: successor.id,
                reason,
                own_ms,
                successor_ms: successor.delay_ms,
            })
        });
        accumulate(
            &mut self.faster_ms,
            handover.is_some(),
            time.tick_ms,
            SLOW_CONFIRM_MS,
        );
        handover.filter(|handover| match handover.reason.is_stall() {
            // An attempt holds proposals back for an election timeout, so they get as much time before the next one.
            true => {
                let attempted = self.for_disks.last_ms;
                self.faster_ms >= STALL_CONFIRM_MS
                    && attempted.is_none_or(|last| time.now_ms - last >= 2 * time.election_ms)
            }
            false => {
                let is_still_slow = leader.log.current_ms().max(leader.store.current_ms()) >= SLOW_MS;
                self.faster_ms >= SLOW_CONFIRM_MS
                    && is_still_slow
                    && !self.for_disks.is_within(1, time.now_ms)
            }
        })
    }

    #[seeded_bug(SeededBug::PriorityOfSlowMember, is_fit => true)]
    fn for_priority(
        &mut self,
        time: Time,
        leader: &Leader<'_>,
        candidates: &[Candidate],
    ) -> Option<Handover> {
        let own_ms = leader.log.typical_ms().max(leader.store.typical_ms());
        let delays = candidates.iter().map(|candidate| candidate.delay_ms);
        let limit_ms = (2 * delays.fold(own_ms, u64::min)).max(SLOW_MS / 2);
        let is_preferred = |candidate: &&Candidate| {
            let is_fit = candidate.delay_ms <= limit_ms && !candidate.in_cooldown;
            leader.priority.is_some_and(|own| candidate.priority > own) && is_fit
        };
        let preferred: Vec<&Candidate> = candidates.iter().filter(is_preferred).collect();
        for candidate in &preferred {
            self.preferred_ms.entry(candidate.id).or_default();
        }
        self.preferred_ms.retain(|id, time_ms| {
            let holds = preferred.iter().any(|candidate| candidate.id == *id);
            accumulate(time_ms, holds, time.tick_ms, PRIORITY_CONFIRM_MS);
            *time_ms > 0
        });
        let successor = self.best(preferred.into_iter())?;
        let is_due = self.preferred_ms.get(&successor.id) >= Some(&PRIORITY_CONFIRM_MS)
            && !self.for_priority.is_within(1, time.now_ms)
            && !leader.makes_checkpoint
            && !leader.is_log_stalled;
        is_due.then_some(Handover {
            to: successor.id,
            reason: HandoverReason::Priority,
            own_ms,
            successor_ms: successor.delay_ms,
        })
    }
}

/// The time of a tick, and the settings that are measured in ticks.
#[derive(Clone, Copy)]
pub(super) struct Time {
    pub(crate) now_ms: u64,
    pub(crate) tick_ms: u64,
    pub(crate) election_ms: u64,
}

#[cfg(test)]
mod tests;
