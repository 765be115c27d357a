//! The record of a run: faults, calls of clients, and violations. Decides which faults excuse a failed call.

use std::fmt::Display;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A fault can still affect calls for this long after its end.
pub(crate) const AFTERMATH: Duration = Duration::from_secs(1);

/// Promise that a run can find broken.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Check {
    Linearizability,
    Writes,
    Transactions,
    Watches,
    Leases,
    Locks,
    Hashes,
    Availability,
    ReadDelay,
    Membership,
    Panics,
    Exits,
    Repair,
    Healing,
    Memory,
    Disk,
    Verdicts,
}

/// The clients that may notice a fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scope {
    /// Those of this member. The product promises to hide the fault from all others.
    Member(usize),
    Cluster,
    /// All clients may have to wait, but keep their leases.
    Load,
    None,
}

/// Kind of request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Request {
    Put,
    Txn,
    Read,
    Event,
    KeepAlive,
    Lock,
}

/// Finished call of a client. Times count from the start of the run.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub request: Request,
    pub member: usize,
    pub time: Range<Duration>,
    pub is_ok: bool,
}

#[derive(Default)]
pub(crate) struct Record {
    pub timeline: Vec<(Duration, String)>,
    pub calls: Vec<Call>,
    pub violations: Vec<(Check, Duration, String)>,
    faults: Vec<(Scope, Range<Duration>)>,
}

/// The record, shared by clients and nemesis.
pub(crate) struct History {
    origin: Instant,
    ignored: Vec<Check>,
    record: Mutex<Record>,
    /// Notified at the first violation.
    pub failed: Notify,
}

/// Fault that lasts until this is dropped.
pub(crate) struct ActiveFault {
    history: Arc<History>,
    number: usize,
    text: String,
}

impl History {
    pub(crate) fn new(ignored: &[Check]) -> Arc<History> {
        Arc::new(History {
            origin: Instant::now(),
            ignored: ignored.to_vec(),
            record: Mutex::default(),
            failed: Notify::new(),
        })
    }

    pub(crate) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no panic while it was held")
    }

    /// Adds a line to the timeline.
    pub(crate) fn note(&self, text: impl Display) {
        self.record().timeline.push((self.now(), text.to_string()));
    }

    pub(crate) fn violation(&self, check: Check, text: impl Display) {
        if self.ignored.contains(&check) {
            return self.note(format!("ignored violation of {check:?}: {text}"));
        }
        self.note(format!("VIOLATION of {check:?}"));
        self.record()
            .violations
            .push((check, self.now(), text.to_string()));
        self.failed.notify_one();
    }

    /// Records a call that ends now.
    pub(crate) fn call(&self, request: Request, member: usize, began: Duration, is_ok: bool) {
        let time = began..self.now();
        self.record().calls.push(Call {
            request,
            member,
            time,
            is_ok,
        });
    }

    pub(crate) fn begin(self: &Arc<History>, scope: Scope, text: impl Display) -> ActiveFault {
        self.note(&text);
        let mut record = self.record();
        record.faults.push((scope, self.now()..Duration::MAX));
        ActiveFault {
            history: self.clone(),
            number: record.faults.len() - 1,
            text: text.to_string(),
        }
    }

    /// Returns the faults that can have affected the time from `since` until now.
    fn faults_since(&self, since: Duration) -> Vec<Scope> {
        self.record().faults_in(&(since..self.now()))
    }

    /// Returns whether the faults since a time allow a request at a member to fail.
    pub(crate) fn excuses_request(&self, member: usize, since: Duration) -> bool {
        excuses(&self.faults_since(since), member)
    }

    /// Returns whether the faults since a time allow a lease to end, although it was renewed at a member.
    pub(crate) fn excuses_expiry(&self, member: usize, since: Duration) -> bool {
        let mut faults = self.faults_since(since);
        faults.retain(|scope| *scope != Scope::Load);
        excuses(&faults, member)
    }

    /// Records it as a fault if this process is not scheduled in time. The members then have the same trouble.
    pub(crate) async fn observe_machine(self: Arc<History>) {
        loop {
            let began = self.now();
            tokio::time::sleep(Duration::from_millis(20)).await;
            let time = began..self.now();
            if time.end - began > Duration::from_millis(200) {
                self.note(format!("the machine has stalled for {:.1?}", time.end - began));
                self.record().faults.push((Scope::Cluster, time));
            }
        }
    }
}

impl Record {
    fn faults_in(&self, time: &Range<Duration>) -> Vec<Scope> {
        let overlaps = |fault: &Range<Duration>| {
            fault.start <= time.end && time.start <= fault.end.saturating_add(AFTERMATH)
        };
        let faults = self
            .faults
            .iter()
            .filter(|(scope, fault)| *scope != Scope::None && overlaps(fault));
        faults.map(|(scope, _)| *scope).collect()
    }

    /// Returns whether faults allow a call to be slow or to fail.
    pub(crate) fn excuses(&self, call: &Call) -> bool {
        excuses(&self.faults_in(&call.time), call.member)
    }
}

/// Only faults of one other member must remain invisible.
fn excuses(faults: &[Scope], member: usize) -> bool {
    let is_hidden =
        |scope: &Scope| matches!(scope, Scope::Member(other) if *other != member) && *scope == faults[0];
    !faults.iter().all(is_hidden)
}

impl ActiveFault {
    /// Returns whether this was the only fault since a time.
    pub(crate) fn is_alone(&self, since: Duration) -> bool {
        self.history.faults_since(since).len() <= 1
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        self.history.note(format!("  over: {}", self.text));
        self.history.record().faults[self.number].1.end = self.history.now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_of_one_other_member_are_no_excuse() {
        assert!(!excuses(&[], 0));
        assert!(!excuses(&[Scope::Member(1), Scope::Member(1)], 0));
        assert!(excuses(&[Scope::Member(0)], 0));
        assert!(excuses(&[Scope::Member(1), Scope::Member(2)], 0));
        assert!(excuses(&[Scope::Member(1), Scope::Cluster], 0));
        assert!(excuses(&[Scope::Load], 0));
    }
}
