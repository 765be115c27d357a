//! The reasons for which a member with a leader is not ready, and sends its clients to the others.

use super::shared::Shared;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// A setting of this member that does not fit its cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    Quota,
    Members,
}

#[derive(Default)]
pub(crate) struct Fitness(Mutex<Causes>);

#[derive(Default)]
struct Causes {
    disks_lag: bool,
    is_behind_leader: bool,
    problems: BTreeMap<Problem, String>,
}

impl Fitness {
    /// Returns the messages for the operator.
    pub fn problems(&self) -> Vec<String> {
        self.0.lock().problems.values().cloned().collect()
    }
}

impl Shared {
    /// Records whether the log or the store is far behind the leader.
    pub fn set_disks_lag(&self, lags: bool) {
        self.change_fitness(|causes| causes.disks_lag = lags);
    }

    /// Records whether a replica does not catch up with the leader that it knows.
    pub fn set_behind_leader(&self, is_behind: bool) {
        self.change_fitness(|causes| causes.is_behind_leader = is_behind);
    }

    /// Records the message of a problem, or its end.
    pub fn set_problem(&self, problem: Problem, message: Option<String>) {
        self.change_fitness(|causes| match message {
            Some(reason) => {
                if causes.problems.insert(problem, reason.clone()).is_none() {
                    tracing::error!(
                        reason,
                        "settings do not fit the cluster; this member is not ready"
                    );
                }
            }
            None => {
                if let Some(resolved) = causes.problems.remove(&problem) {
                    tracing::info!(resolved, "settings fit the cluster again");
                }
            }
        });
    }

    fn change_fitness(&self, change: impl FnOnce(&mut Causes)) {
        let mut causes = self.fitness.0.lock();
        change(&mut causes);
        let is_lagging = causes.disks_lag || causes.is_behind_leader;
        self.metrics.lagging.set(i64::from(is_lagging));
        let is_unfit = is_lagging || !causes.problems.is_empty();
        self.leadership
            .lagging
            .send_if_modified(|known| std::mem::replace(known, is_unfit) != is_unfit);
    }
}
