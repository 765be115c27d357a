//! Decides whether this member uploads.
//!
//! Members do not talk to each other about it. One takes over if listings show that work remains undone, and steps down
//! if it loses a claim. Two uploaders cost some requests, but damage nothing.

use super::facts::Facts;
use super::history::{History, Position};
use super::lanes::Lanes;
use super::operation::Lane;
use crate::Role;
use crate::bugs::UploadBug;
use crate::format::item::{Kind, Listed};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time beyond the interval for which the first candidate lets an entry wait.
const TAKEOVER_DELAY: Duration = Duration::from_secs(3);
const DELAY_PER_RANK: Duration = Duration::from_secs(2);
/// The leader has the most work, so it uploads only if no follower does.
const LEADER_RANK: u32 = 2;
/// Rank of a learner, and of a member without a leader. Its applied entries are committed, too.
const STANDBY_RANK: u32 = 4;
/// Added to the rank of a member that would leave a gap.
const GAP_RANKS: u32 = 5;
/// Added to the rank of a member that lacks the times of the entries.
const LATE_RANKS: u32 = 3;
/// Time for which each rank lets a base snapshot wait, in an idle cluster and while another member uploads the log.
const SNAPSHOT_DELAY_IDLE: Duration = Duration::from_secs(30);
const SNAPSHOT_DELAY: Duration = Duration::from_secs(600);
/// Longest time that a stopping member gives the uploader to store the last entries.
const STOP_DELAY: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(super) struct Takeover {
    /// Set while this member uploads.
    tenure: Option<Tenure>,
    /// Time at which the log in the destination last grew.
    pub(crate) progress: Duration,
    stepped_down: Option<Duration>,
    /// Time since which a base snapshot is needed.
    needed_since: Option<Duration>,
}

/// The time in which this member uploads.
#[derive(Clone, Copy, Default)]
struct Tenure {
    /// Index of its first own claim.
    first: Option<u64>,
    /// It has completed the last claim of the uploader before.
    has_adopted: bool,
}

fn rank(facts: &Facts) -> u32 {
    match facts.view.role {
        Role::Candidate { rank } => rank,
        Role::Standby if facts.view.leader == facts.own => LEADER_RANK,
        Role::Standby => STANDBY_RANK,
    }
}

/// Returns whether this member can expect to get a snapshot, which needs a quorum.
pub(super) fn can_take_snapshot(facts: &Facts) -> bool {
    let is_candidate = facts.view.role != Role::Standby || facts.view.leader == facts.own;
    is_candidate && facts.stopped.is_none()
}

/// Returns whether another member may have better times for the entries from the position on.
fn is_late(facts: &Facts, position: Position) -> bool {
    facts.state.timing.lock().late(position.next, u64::MAX).is_some()
}

/// Returns the age of a missing entry at which this member takes over.
pub(super) fn delay(facts: &Facts, position: Position) -> Duration {
    let penalty = match facts.state.buffer.lock().reaches_back_to(position.next) {
        true => LATE_RANKS * u32::from(is_late(facts, position)),
        false => GAP_RANKS,
    };
    facts.options.interval + TAKEOVER_DELAY + DELAY_PER_RANK * (rank(facts) + penalty)
}

/// Returns whether this member is the leader, and not the only voter.
pub(super) fn leads_others(facts: &Facts) -> bool {
    facts.view.leader == facts.own && facts.view.role == Role::Standby
}

impl Takeover {
    pub(crate) fn is_uploading(&self) -> bool {
        self.tenure.is_some()
    }

    /// Takes over if no other member does the work. `listed` is the start of the last listing that showed the end of the log.
    #[seeded_bug(UploadBug::LeaderNeverUploads, self.is_vacant(..) => _ && !leads_others(facts))]
    pub(crate) fn poll(&mut self, facts: &Facts, history: &History, listed: Duration, needs_snapshot: bool) {
        self.needed_since = needs_snapshot.then_some(self.needed_since.unwrap_or(facts.now));
        if !self.is_uploading() && self.is_vacant(facts, history, listed) {
            self.take_over(facts);
        }
    }

    fn is_vacant(&self, facts: &Facts, history: &History, listed: Duration) -> bool {
        let Some(position) = history.position() else {
            return false;
        };
        let (pending, stall) = (facts.pending_since(), facts.stall_time());
        if let Some(stopped) = facts.stopped {
            return pending.is_some() && facts.now >= stopped + STOP_DELAY.min(facts.options.interval * 2);
        }
        if self.stepped_down.is_some_and(|then| listed < then + stall) {
            return false;
        }
        if pending.is_some_and(|since| listed >= (since + delay(facts, position)).max(self.progress + stall))
        {
            return true;
        }
        let is_overdue = self.needed_since.is_some_and(|since| {
            let idle = since.max(self.progress) + SNAPSHOT_DELAY_IDLE * (rank(facts) + 1);
            listed >= idle.min(since + SNAPSHOT_DELAY * (rank(facts) + 1))
        });
        // The last segment is from this member before its restart, or from an uploader that has become the leader.
        let tail = history.contents(facts).and_then(|contents| contents.tail);
        let last = tail.map(|tail| tail.member);
        let is_successor = match facts.view.role {
            Role::Candidate { rank } if self.stepped_down.is_none_or(|then| self.progress > then) => {
                last == Some(facts.own) || (rank == 0 && last == Some(facts.view.leader))
            }
            _ => false,
        };
        // Other members have seen the entries that this one has missed, and know their times.
        let is_current = facts.state.timing.lock().is_current(facts.now);
        let has_times = facts.view.leader == facts.own || (is_current && !is_late(facts, position));
        (is_successor && has_times) || (is_overdue && can_take_snapshot(facts))
    }

    /// Returns whether this member, which has found no timeline to continue, should begin one.
    #[seeded_bug(UploadBug::LeaderNeverUploads, if facts.view.role == Role::Standby { return false })]
    pub(crate) fn may_begin_timeline(&self, facts: &Facts, lanes: &Lanes, listed: Option<Duration>) -> bool {
        let (Some(listed), Some(since)) = (listed, self.needed_since) else {
            return false;
        };
        let mut timelines = facts.inventory.timelines.keys();
        let is_first = rank(facts) == 0 && timelines.all(|timeline| facts.is_foreign(*timeline));
        // Two members that begin at once would make two timelines. The first needs time for its first object.
        let has_waited = listed >= since + (facts.stall_time() + TAKEOVER_DELAY * 2) * (rank(facts) + 1);
        let is_current = lanes.error(Lane::List).is_none() && !lanes.is_running(Lane::List);
        (is_first || has_waited) && is_current
    }

    pub(crate) fn take_over(&mut self, facts: &Facts) {
        self.tenure = Some(Tenure::default());
        tracing::info!(
            destination = facts.options.destination,
            "this member uploads the continuous backup"
        );
    }

    pub(crate) fn step_down(&mut self, now: Duration) {
        if self.tenure.take().is_some() {
            self.stepped_down = Some(now);
            tracing::info!("another member uploads the continuous backup");
        }
    }

    /// Steps down, and forgets the observations of the previous timeline.
    pub(crate) fn reset(&mut self, now: Duration) {
        self.step_down(now);
        *self = Takeover {
            progress: now,
            ..Takeover::default()
        };
    }

    /// Returns whether this member completes the claim that `member` has made for the position. Otherwise it steps down.
    /// It completes a claim of another member only at the beginning of its tenure, and while it stops.
    pub(crate) fn accept_claim(&mut self, facts: &Facts, position: Position, member: u64) -> bool {
        let is_own = member == facts.own;
        match &mut self.tenure {
            Some(tenure) if is_own => tenure.first = tenure.first.or(Some(position.next)),
            Some(tenure) if facts.stopped.is_some() || (tenure.first.is_none() && !tenure.has_adopted) => {
                tenure.has_adopted = true;
            }
            None if is_own => {}
            _ => {
                self.step_down(facts.now);
                return false;
            }
        }
        true
    }

    /// Records that this member cannot complete the accepted claim yet, so that it may accept the claim again.
    pub(crate) fn postpone_claim(&mut self) {
        if let Some(tenure) = &mut self.tenure {
            tenure.has_adopted = false;
        }
    }

    /// Steps down if a listing has new objects of another uploader. Its claim may have been deleted.
    pub(crate) fn detect_other_uploader(&mut self, facts: &Facts, history: &History, rows: &[Listed]) {
        let (Some(tenure), Some(position)) = (self.tenure, history.position()) else {
            return;
        };
        let is_of_other = |row: &Listed| match row.item.kind {
            Kind::Segment(name) => {
                name.member != facts.own && name.first >= tenure.first.unwrap_or(position.next)
            }
            Kind::Snapshot(name) => name.member < facts.own && name.index.saturating_add(1) >= position.next,
            _ => false,
        };
        let is_new = |row: &Listed| {
            row.item.timeline == position.timeline && !facts.inventory.items.contains_key(&row.item)
        };
        if rows.iter().any(|row| is_of_other(row) && is_new(row)) {
            self.step_down(facts.now);
        }
    }
}
