//! Background work that keeps failing. The member serves meanwhile, and lists it in its status.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time without an attempt after which the work is no longer wanted, for example because a new member was removed.
const LIFETIME: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Snapshot,
    PromotionMark,
}

#[derive(Default)]
pub(crate) struct FailingWork(Mutex<BTreeMap<Work, Failure>>);

struct Failure {
    message: String,
    at: Duration,
    is_repeated: bool,
}

impl FailingWork {
    /// Records an attempt, with the message for the operator if it has failed.
    pub(crate) fn record(&self, work: Work, failure: Option<String>, at: Duration) {
        let mut failures = self.0.lock();
        let is_repeated = failures
            .remove(&work)
            .is_some_and(|before| at < before.at + LIFETIME);
        failures.extend(failure.map(|message| {
            (
                work,
                Failure {
                    message,
                    at,
                    is_repeated,
                },
            )
        }));
    }

    pub(crate) fn messages(&self, now: Duration) -> Vec<String> {
        let failures = self.0.lock();
        let lasting = failures
            .values()
            .filter(|failure| failure.is_repeated && now < failure.at + LIFETIME);
        lasting.map(|failure| failure.message.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_and_recent_failures_are_listed() {
        let (work, now) = (FailingWork::default(), Duration::ZERO);
        for (has_failed, listed) in [(true, 0), (true, 1), (false, 0), (true, 0), (true, 1)] {
            work.record(Work::Snapshot, has_failed.then(String::new), now);
            assert_eq!(work.messages(now).len(), listed);
        }
        assert!(work.messages(LIFETIME).is_empty());
    }
}
