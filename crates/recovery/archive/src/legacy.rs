//! The deprecated schedule of the first releases. [`crate::Uploader`] has its own, which also claims, checks and deletes.
//! The simulation runs this one as a member of an older version.
//!
//! Members do not talk to each other about it. They list the destination, and one of them takes over if it does not
//! progress. Two members can therefore upload at the same time. That costs some requests, but damages nothing: committed
//! entries are the same on all members, and every object has its own name.

#![allow(deprecated, reason = "the deprecated items use each other")]

use crate::applied::log_buffer::SEGMENT_BYTES_MAX;
use crate::{LogBuffer, Role, Segment, SegmentName, SnapshotName, Timeline};
use std::time::Duration;

/// Time between two listings on a member that does not upload, and on one that does.
const STANDBY_LIST_INTERVAL: Duration = Duration::from_secs(10);
const UPLOADER_LIST_INTERVAL: Duration = Duration::from_secs(60);
/// Time without progress after which the first candidate takes over. The others wait twice as long, three times, …
const PATIENCE: Duration = Duration::from_secs(10);
/// Time between two attempts to upload a base snapshot.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(30);

/// End of the log in the destination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[deprecated(note = "use `Uploader`, which has its own schedule")]
pub struct Tail {
    /// Newest timeline of the cluster.
    pub timeline: Timeline,
    /// Index of the last entry; 0 if there is none.
    pub last: u64,
    /// Checksum of the log there.
    pub link: u32,
    /// Member that uploaded it.
    pub member: u64,
    /// Time of the newest base snapshot in milliseconds since 1970.
    pub snapshot_ms: Option<u64>,
    /// Newest segment of a member other than this one: the member, and the last index.
    pub other: Option<(u64, u64)>,
}

impl Tail {
    /// Returns the tail of a timeline without segments.
    pub fn new(timeline: Timeline) -> Tail {
        Tail {
            timeline,
            last: 0,
            link: 0,
            member: timeline.member,
            snapshot_ms: None,
            other: None,
        }
    }

    /// Adds a listed segment. `own` is this member.
    pub fn add(&mut self, name: &SegmentName, own: u64) {
        if name.last > self.last {
            (self.last, self.link, self.member) = (name.last, name.link, name.member);
        }
        let is_newer = self.other.is_none_or(|(_, last)| name.last > last);
        if name.member != own && is_newer {
            self.other = Some((name.member, name.last));
        }
    }
}

/// Next thing to do.
#[derive(Clone, PartialEq, Debug)]
#[deprecated(note = "use `Uploader`, which has its own schedule")]
pub enum Step {
    /// Nothing until the next interval.
    Wait,
    /// List the destination, and call [`Schedule::listed`].
    List,
    /// Upload a base snapshot, into a new timeline if there is `None`.
    Snapshot(Option<Timeline>),
    /// Upload log entries.
    Log(Timeline, Segment),
}

/// State of the uploads of one member.
#[deprecated(note = "use `Uploader`, which has its own schedule")]
pub struct Schedule {
    own: u64,
    snapshot_interval: Duration,
    listed: Option<Duration>,
    tail: Option<Tail>,
    /// Time at which the tail last changed.
    progress: Duration,
    /// Set while this member uploads.
    position: Option<Position>,
    /// Next entry to upload at the last listing. Segments of others beyond it are from a second uploader.
    listed_next: Option<u64>,
    snapshot: SnapshotState,
}

/// Position of this member's uploads.
#[derive(Clone, Copy, Debug)]
struct Position {
    timeline: Timeline,
    /// Index of the next entry to upload.
    next: u64,
    /// Time of the newest base snapshot.
    snapshot_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum SnapshotState {
    /// The next one can start at this time.
    Idle(Duration),
    Running,
}

impl Schedule {
    /// Creates the schedule of member `own`, which makes a base snapshot at this interval.
    pub fn new(own: u64, snapshot_interval: Duration) -> Schedule {
        Schedule {
            own,
            snapshot_interval,
            listed: None,
            tail: None,
            progress: Duration::ZERO,
            position: None,
            listed_next: None,
            snapshot: SnapshotState::Idle(Duration::ZERO),
        }
    }

    /// Returns whether this member uploads.
    pub fn is_uploading(&self) -> bool {
        self.position.is_some()
    }

    /// Returns the next step. `now` is monotonic, `time_ms` the time of day.
    pub fn next(
        &mut self,
        now: Duration,
        time_ms: u64,
        role: Role,
        leader: u64,
        buffer: &mut LogBuffer,
    ) -> Step {
        let interval = match self.position {
            Some(_) => UPLOADER_LIST_INTERVAL,
            None => STANDBY_LIST_INTERVAL,
        };
        if self.listed.is_none_or(|listed| now >= listed + interval) {
            return Step::List;
        }
        if !self.may_upload(now, role, leader, buffer) {
            self.stop_uploading();
            return Step::Wait;
        }
        if self.position.is_none() {
            self.position = self.join(buffer);
        }
        let can_snapshot = match self.snapshot {
            SnapshotState::Idle(from) => now >= from,
            SnapshotState::Running => false,
        };
        let Some(position) = self.position else {
            return if can_snapshot {
                Step::Snapshot(None)
            } else {
                Step::Wait
            };
        };
        let is_due = position
            .snapshot_ms
            .is_none_or(|last| time_ms.saturating_sub(last) >= self.snapshot_interval.as_millis() as u64);
        if can_snapshot && (is_due || !buffer.reaches_back_to(position.next)) {
            return Step::Snapshot(Some(position.timeline));
        }
        match self.pending_log(buffer) {
            Some((timeline, segment)) => Step::Log(timeline, segment),
            None => Step::Wait,
        }
    }

    /// Returns the entries to upload next, if this member uploads and there are any.
    pub fn pending_log(&self, buffer: &mut LogBuffer) -> Option<(Timeline, Segment)> {
        let position = self.position?;
        if !buffer.reaches_back_to(position.next) {
            return None;
        }
        let mut segment = buffer.read(position.next, SEGMENT_BYTES_MAX)?;
        segment.skip_to(position.next);
        Some((position.timeline, segment))
    }

    fn stop_uploading(&mut self) {
        self.position = None;
        self.listed_next = None;
    }

    fn may_upload(&self, now: Duration, role: Role, leader: u64, buffer: &LogBuffer) -> bool {
        let Role::Candidate { rank } = role else {
            return false;
        };
        if self.position.is_some() {
            return true;
        }
        let has_waited = now >= self.progress + PATIENCE * (rank + 1);
        let Some(tail) = self.tail else {
            return rank == 0 || has_waited;
        };
        // This member was restarted, or the uploader became the leader and stopped.
        let is_vacant = (tail.member == self.own && (self.own != leader || rank == 0))
            || (tail.member == leader && rank == 0);
        // After a restart, the member may still have to catch up. After a restore, it never does.
        (is_vacant && buffer.last() >= tail.last) || (has_waited && buffer.last() != tail.last)
    }

    /// Continues the log in the destination, if it is provably the same as the one of this member.
    fn join(&self, buffer: &mut LogBuffer) -> Option<Position> {
        let tail = self.tail?;
        (buffer.link_at(tail.last)? == tail.link).then_some(Position {
            timeline: tail.timeline,
            next: tail.last + 1,
            snapshot_ms: tail.snapshot_ms,
        })
    }

    /// Records the result of a listing.
    pub fn listed(&mut self, now: Duration, leader: u64, tail: Option<Tail>, buffer: &mut LogBuffer) {
        let before = self.tail;
        self.listed = Some(now);
        let end = |tail: &Tail| (tail.timeline, tail.last);
        if before.as_ref().map(end) != tail.as_ref().map(end) || self.progress.is_zero() {
            self.progress = now;
        }
        self.tail = tail;
        let Some(tail) = &mut self.tail else { return };
        if buffer.link_at(tail.last) == Some(tail.link) {
            buffer.release(tail.last);
        }
        let Some(position) = self.position else { return };
        // The one with the lower ID continues, and the one in the newer timeline. A leader yields to any follower.
        let is_rival = |(member, last): &(u64, u64)| {
            (*member < self.own || self.own == leader)
                && *member != leader
                && self.listed_next.is_some_and(|next| *last >= next)
        };
        let rival = tail.other.filter(is_rival);
        self.listed_next = Some(position.next);
        if let Some((member, _)) = rival {
            tail.member = member;
            self.stop_uploading();
        } else if tail.timeline > position.timeline {
            self.stop_uploading();
        }
    }

    /// Records an uploaded segment.
    pub fn uploaded(&mut self, now: Duration, timeline: Timeline, name: &SegmentName) {
        self.progress = now;
        let Some(position) = &mut self.position else {
            return;
        };
        position.next = name.last + 1;
        self.tail = Some(Tail {
            timeline,
            last: name.last,
            link: name.link,
            member: self.own,
            snapshot_ms: position.snapshot_ms,
            other: self.tail.and_then(|tail| tail.other),
        });
    }

    /// Records the start of a base snapshot that includes the log up to `index`.
    pub fn snapshot_started(&mut self, timeline: Timeline, index: u64, buffer: &LogBuffer) {
        self.snapshot = SnapshotState::Running;
        // With the last entry of the snapshot, the log has a checksum for members that take over.
        let next = if buffer.reaches_back_to(index) {
            index
        } else {
            index + 1
        };
        match &mut self.position {
            Some(position) if position.timeline == timeline => {
                if !buffer.reaches_back_to(position.next) {
                    position.next = next;
                }
            }
            position => {
                *position = Some(Position {
                    timeline,
                    next,
                    snapshot_ms: None,
                });
            }
        }
    }

    /// Records that a base snapshot is complete.
    pub fn snapshot_uploaded(&mut self, timeline: Timeline, name: &SnapshotName) {
        self.snapshot = SnapshotState::Idle(Duration::ZERO);
        if let Some(position) = &mut self.position
            && position.timeline == timeline
        {
            position.snapshot_ms = Some(name.time_ms);
        }
    }

    /// Records that a base snapshot failed, or could not be started.
    pub fn snapshot_failed(&mut self, now: Duration) {
        self.snapshot = SnapshotState::Idle(now + SNAPSHOT_RETRY);
    }
}
