//! The reasons for which a member with a leader is not ready, and sends its clients to the others.

use model::pb::quorate::console::v1::Finding;
use model::pb::quorate::console::v1::finding::Kind;
use std::collections::BTreeMap;

/// A setting of this member that does not fit its cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    Quota,
    Members,
}

#[derive(Default)]
pub(crate) struct Fitness {
    pub(crate) disks_lag: bool,
    /// Concerns only the operator: the member serves from memory until its disks lag.
    pub(crate) is_log_stalled: bool,
    pub(crate) is_behind_leader: bool,
    /// The messages for the operator.
    pub(crate) problems: BTreeMap<Problem, String>,
}

impl Fitness {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let lag = (self.disks_lag || self.is_behind_leader)
            .then(|| Kind::Lagging.found("it lags so far behind that it refuses requests"));
        self.problems
            .values()
            .map(|detail| Kind::Settings.found(detail))
            .chain(lag)
            .collect()
    }

    pub(crate) fn set_problem(&mut self, problem: Problem, message: Option<String>) {
        if let Some(reason) = message {
            if self.problems.insert(problem, reason.clone()).is_none() {
                tracing::error!(
                    reason,
                    "settings don't match the cluster's; this member is not ready"
                );
            }
        } else if let Some(resolved) = self.problems.remove(&problem) {
            tracing::info!(resolved, "settings match the cluster's again");
        }
    }
}
