//! The state that the apply thread, the uploader and the readers of the status share. Times are monotonic arguments.

use crate::applied::clock::SteadyClock;
use crate::bugs::UploadBug;
use support::seeded_bugs::seeded_bug;

use crate::applied::timing::Timing;
use crate::{LogBuffer, Timeline};
use parking_lot::Mutex;
use std::time::Duration;

/// Age of the oldest missing write from which a member reports a problem, with the default interval.
pub(crate) const PENDING_MAX: Duration = Duration::from_secs(60);
/// Longest time between two complete listings.
pub(crate) const LISTING_INTERVAL_MAX: Duration = Duration::from_secs(120);
/// Reason of a problem without a failed request.
pub(crate) const INCOMPLETE: &str = "the destination lacks a base snapshot or a part of the log";

/// The newest state that the destination can restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestorablePoint {
    /// Timeline of this cluster.
    pub timeline: Timeline,
    /// Index of the last entry.
    pub index: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Time in milliseconds since 1970 up to which all writes are included. It also advances in an idle cluster.
    pub time_ms: u64,
}

/// Findings of the uploader. They age by themselves, so that an uploader that has died cannot report health.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    pub(crate) restorable: Option<RestorablePoint>,
    /// Time at which the end of the log was last restorable; `None` while it is. The start of the member at first.
    pub(crate) broken_since: Option<Duration>,
    /// Age of the gap at `broken_since`, from the names of the objects behind it.
    pub(crate) broken_before: Duration,
    /// Timelines between which a restore asks for a choice, and the time since which it does.
    pub(crate) contest: Option<([Timeline; 2], Duration)>,
    /// Time between two uploads, for which a write waits even if all works.
    pub(crate) interval: Duration,
    /// Start of the last complete listing that succeeded.
    pub(crate) listed: Duration,
    pub(crate) is_uploading: bool,
    /// Last error of the log or of a listing, until such a request succeeds.
    pub(crate) error: Option<String>,
    /// Last error of a base snapshot, until one succeeds.
    pub(crate) snapshot_error: Option<String>,
    /// Time of the last update.
    pub(crate) updated: Duration,
}

pub(crate) struct State {
    pub(crate) buffer: Mutex<LogBuffer>,
    pub(crate) clock: Mutex<SteadyClock>,
    pub(crate) timing: Mutex<Timing>,
    pub(crate) health: Mutex<Health>,
}

impl State {
    pub(crate) fn new(buffer_bytes_max: usize) -> State {
        State {
            buffer: Mutex::new(LogBuffer::new(buffer_bytes_max)),
            clock: Mutex::default(),
            timing: Mutex::default(),
            health: Mutex::new(Health {
                broken_since: Some(Duration::ZERO),
                ..Health::default()
            }),
        }
    }

    /// Adds applied entries: index, term, and the command if they have one.
    pub(crate) fn append<'a>(
        &self,
        now: Duration,
        entries: impl IntoIterator<Item = (u64, u64, Option<&'a [u8]>)>,
        revision: i64,
        time_ms: u64,
    ) {
        let time_ms = self.clock.lock().read(now, time_ms);
        let mut buffer = self.buffer.lock();
        buffer.follow_clock(time_ms);
        let mut first = None;
        for (index, term, command) in entries {
            first.get_or_insert(index);
            buffer.append(index, term, command, revision, time_ms);
        }
        let last = buffer.last();
        buffer.backlog.applied(now, last);
        // The buffer stays locked, so that the uploader cannot read an entry without knowing whether it is late.
        if let Some(first) = first {
            self.timing.lock().applied(now, first, last);
        }
    }

    /// Returns for how long a write has not been restorable, or the destination has not been checked.
    #[seeded_bug(UploadBug::PendingFreezes, now.saturating_sub(since) => health.updated.saturating_sub(since))]
    pub(crate) fn pending(&self, now: Duration) -> Duration {
        let waiting = self.buffer.lock().backlog.since();
        let health = self.health.lock();
        let age = |since: Option<Duration>| since.map_or(Duration::ZERO, |since| now.saturating_sub(since));
        let unchecked = age(Some(health.listed + LISTING_INTERVAL_MAX));
        age(waiting)
            .max(age(health.broken_since) + health.broken_before)
            .max(age(health.contest.map(|(_, since)| since)))
            .max(unchecked)
    }

    /// Returns a message for operators if the backup is not up to date.
    pub(crate) fn problem(&self, now: Duration) -> Option<String> {
        let (pending, health) = (self.pending(now), self.health.lock().clone());
        if let Some(([one, other], _)) = health.contest {
            return Some(format!(
                "continuous backup has two conflicting timelines, {one} and {other}: stop the cluster \
                 that should not use this destination, and run `quorateutl backup choose` for the right timeline"
            ));
        }
        if pending < PENDING_MAX.saturating_add(health.interval.saturating_sub(Duration::from_secs(1))) {
            let error = health.snapshot_error?;
            return Some(format!(
                "continuous backup cannot upload a base snapshot: {error}"
            ));
        }
        let has_died = now >= health.updated + PENDING_MAX / 2;
        let cause = has_died
            .then(|| "its task has stopped; restart this member".to_owned())
            .or(health.error)
            .or(health.snapshot_error)
            .or_else(|| health.broken_since.map(|_| INCOMPLETE.to_owned()))
            .map_or(String::new(), |cause| format!(": {cause}"));
        let restorable = match health.restorable {
            Some(point) => format!("restorable up to revision {}", point.revision),
            None => "nothing is known to be restorable".to_owned(),
        };
        Some(format!(
            "continuous backup is {}s behind ({restorable}){cause}",
            pending.as_secs()
        ))
    }
}
