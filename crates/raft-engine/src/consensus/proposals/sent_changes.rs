//! Own configuration changes that have left the queue, until they are committed.
//!
//! A change that is lost with its leader is not repeated. Its caller has checked that the cluster can afford it, and with a
//! dead leader it may cost the quorum. So the caller is told, and can check again.

use bytes::Bytes;
use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use crate::UnknownOutcome;

struct SentChange {
    /// ID of the change.
    id: u64,
    data: Bytes,
    /// Tick at which it was queued.
    since: u64,
    term: u64,
    /// Why it may never appear in the log, and the tick from which its caller waits no longer.
    doubt: Option<(UnknownOutcome, u64)>,
}

#[derive(Default)]
pub(super) struct SentChanges {
    waiting: Vec<SentChange>,
    /// IDs of the changes whose callers must be told.
    pub(crate) unknown: Vec<(u64, UnknownOutcome)>,
}

impl SentChanges {
    pub(crate) fn add(&mut self, id: u64, data: Bytes, since: u64, term: u64) {
        let doubt = None;
        self.waiting.push(SentChange {
            id,
            data,
            since,
            term,
            doubt,
        });
    }

    /// Processes the next committed entry.
    pub(crate) fn committed(&mut self, entry: &Entry) {
        if !entry.is_normal() {
            self.waiting.retain(|change| change.data != entry.data);
        }
    }

    /// Gives up all changes at tick `deadline`, because a snapshot may contain them.
    pub(crate) fn hidden_by_snapshot(&mut self, deadline: u64) {
        for change in &mut self.waiting {
            change.doubt.get_or_insert((UnknownOutcome::Snapshot, deadline));
        }
    }

    /// Gives up the changes of terms before `applied_term`, `grace` ticks from now. A leader that hands over passes them on
    /// within that time. Forgets those whose callers have waited for `timeout` ticks.
    #[seeded_bug(SeededBug::LostChangeWaits, change.term < applied_term => false)]
    pub(crate) fn tick(&mut self, applied_term: u64, now: u64, grace: u64, timeout: u64) {
        self.unknown.clear();
        self.waiting.retain_mut(|change| {
            if change.term < applied_term {
                change
                    .doubt
                    .get_or_insert((UnknownOutcome::LeaderChange, now + grace));
            }
            let due = change.doubt.filter(|(_, deadline)| *deadline <= now);
            self.unknown.extend(due.map(|(reason, _)| (change.id, reason)));
            due.is_none() && now - change.since < timeout
        });
    }
}
