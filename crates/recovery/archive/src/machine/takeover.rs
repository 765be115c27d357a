//! Decides whether this member uploads.
//!
//! Members do not talk to each other about it. One takes over if listings show that work remains undone, and steps down
//! if it loses a claim. Two uploaders cost some requests, but damage nothing.

use super::{Lane, Machine};
use crate::Role;
use crate::bugs::UploadBug;
use crate::item::{Kind, Listed};
use std::time::Duration;

/// Time beyond the interval for which the first candidate lets an entry wait.
const PATIENCE: Duration = Duration::from_secs(3);
const PATIENCE_PER_RANK: Duration = Duration::from_secs(2);
/// The leader has the most work, so it uploads only if no follower does.
const LEADER_RANK: u32 = 2;
/// Rank of a learner, and of a member without a leader. Its applied entries are committed, too.
const STANDBY_RANK: u32 = 4;
/// Added to the rank of a member that would leave a gap.
const GAP_RANKS: u32 = 5;
/// Added to the rank of a member that lacks the times of the entries.
const LATE_RANKS: u32 = 3;
/// Time for which each rank lets a base snapshot wait, in an idle cluster and while another member uploads the log.
const SNAPSHOT_PATIENCE_IDLE: Duration = Duration::from_secs(30);
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(600);
/// Longest time that a stopping member gives the uploader to store the last entries.
const STOP_PATIENCE: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(super) struct Takeover {
    /// Set while this member uploads.
    pub term: Option<Term>,
    /// Time at which the log in the destination last grew.
    pub progress: Duration,
    stepped_down: Option<Duration>,
    /// Time since which a base snapshot is needed.
    needed_since: Option<Duration>,
}

/// The time in which this member uploads.
#[derive(Clone, Copy, Default)]
pub(super) struct Term {
    /// Index of its first own claim.
    pub first: Option<u64>,
    /// It has completed the last claim of the uploader before.
    pub has_adopted: bool,
}

impl Machine {
    pub(super) fn is_uploading(&self) -> bool {
        self.takeover.term.is_some()
    }

    fn rank(&self) -> u32 {
        match self.view.role {
            Role::Candidate { rank } => rank,
            Role::Standby if self.view.leader == self.own => LEADER_RANK,
            Role::Standby => STANDBY_RANK,
        }
    }

    /// Returns whether this member can expect to get a snapshot, which needs a quorum.
    pub(super) fn can_take_snapshot(&self) -> bool {
        let is_candidate = self.view.role != Role::Standby || self.view.leader == self.own;
        is_candidate && self.stopped.is_none()
    }

    /// Returns the age of a missing entry at which this member takes over.
    pub(super) fn patience(&self) -> Duration {
        let buffer = self.state.buffer.lock();
        let continues = self
            .position
            .is_some_and(|position| buffer.reaches_back_to(position.next));
        let is_late = self
            .position
            .is_some_and(|position| self.is_late_from(position.next));
        let rank = self.rank()
            + if continues {
                LATE_RANKS * u32::from(is_late)
            } else {
                GAP_RANKS
            };
        self.options.interval + PATIENCE + PATIENCE_PER_RANK * rank
    }

    /// Returns the time without a new segment after which an uploader with a backlog counts as stalled.
    pub(super) fn stall(&self) -> Duration {
        self.options.interval + Duration::from_secs(1)
    }

    pub(super) fn decide_takeover(&mut self, leader_before: u64) {
        let leads_others = self.view.leader == self.own && self.view.role == Role::Standby;
        if leads_others && leader_before != self.own && self.stopped.is_none() {
            self.step_down();
        }
        let Some(listed) = self.listings.last else { return };
        let since = self.takeover.needed_since.unwrap_or(self.now);
        self.takeover.needed_since = self.needs_snapshot().then_some(since);
        let is_barred = leads_others && UploadBug::LeaderNeverUploads.is_on();
        if !self.is_uploading() && self.position.is_some() && !is_barred && self.is_vacant(listed) {
            self.take_over();
        }
    }

    fn is_vacant(&self, listed: Duration) -> bool {
        let Takeover {
            progress,
            stepped_down,
            needed_since,
            ..
        } = self.takeover;
        let (pending, rank) = (self.pending_since(), self.rank());
        if let Some(stopped) = self.stopped {
            return pending.is_some() && self.now >= stopped + STOP_PATIENCE.min(self.options.interval * 2);
        }
        if stepped_down.is_some_and(|then| listed < then + self.stall()) {
            return false;
        }
        if pending.is_some_and(|since| listed >= (since + self.patience()).max(progress + self.stall())) {
            return true;
        }
        let is_overdue = needed_since.is_some_and(|since| {
            let idle = since.max(progress) + SNAPSHOT_PATIENCE_IDLE * (rank + 1);
            listed >= idle.min(since + SNAPSHOT_PATIENCE * (rank + 1))
        });
        // This member was restarted, or the uploader became the leader.
        let last = self
            .contents()
            .and_then(|contents| contents.tail)
            .map(|tail| tail.member);
        let is_heir = match self.view.role {
            Role::Candidate { rank } if stepped_down.is_none_or(|then| progress > then) => {
                last == Some(self.own) || (rank == 0 && last == Some(self.view.leader))
            }
            _ => false,
        };
        // Other members have seen the entries that this one has missed, and know their times.
        let has_times = self.view.leader == self.own
            || (self.state.timing.lock().is_current(self.now)
                && self
                    .position
                    .is_some_and(|position| !self.is_late_from(position.next)));
        (is_heir && has_times) || (is_overdue && self.can_take_snapshot())
    }

    /// Returns whether this member, which has found no timeline to continue, should begin one.
    pub(super) fn may_begin_timeline(&self) -> bool {
        let (Some(listed), Some(since)) = (self.listings.last, self.takeover.needed_since) else {
            return false;
        };
        let mut timelines = self.inventory.timelines.keys();
        let is_first = self.rank() == 0 && timelines.all(|timeline| self.is_foreign(*timeline));
        // Two members that begin at once would make two timelines. The first needs time for its first object.
        let has_waited = listed >= since + (self.stall() + PATIENCE * 2) * (self.rank() + 1);
        let is_barred = self.view.role == Role::Standby && UploadBug::LeaderNeverUploads.is_on();
        let is_current = self.lanes[Lane::List as usize].error.is_none() && !self.is_running(Lane::List);
        (is_first || has_waited) && is_current && !is_barred
    }

    pub(super) fn take_over(&mut self) {
        self.takeover.term = Some(Term::default());
        tracing::info!(
            destination = self.options.destination,
            "this member uploads the continuous backup"
        );
    }

    pub(super) fn step_down(&mut self) {
        if self.takeover.term.take().is_some() {
            self.takeover.stepped_down = Some(self.now);
            tracing::info!("another member uploads the continuous backup");
        }
    }

    /// Steps down if a listing has new objects of another uploader. A member of an older version makes no claims.
    pub(super) fn notice_rivals(&mut self, rows: &[Listed]) {
        let (Some(term), Some(position)) = (self.takeover.term, self.position) else {
            return;
        };
        let is_rival = |row: &Listed| match row.item.kind {
            Kind::Segment(name) => {
                name.member != self.own && name.first >= term.first.unwrap_or(position.next)
            }
            Kind::Snapshot(name) => name.member < self.own && name.index.saturating_add(1) >= position.next,
            _ => false,
        };
        let is_new = |row: &Listed| {
            row.item.timeline == position.timeline && !self.inventory.items.contains_key(&row.item)
        };
        if rows.iter().any(|row| is_rival(row) && is_new(row)) {
            self.step_down();
        }
    }
}
