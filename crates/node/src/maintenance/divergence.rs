//! The report about members with another history.

use super::Maintenance;
use parking_lot::Mutex;
use prometheus::{IntGauge, Registry};
use std::sync::OnceLock;

pub(super) struct Divergence {
    /// The message for the status.
    pub(super) problem: Mutex<Option<String>>,
    members: IntGauge,
    pub(super) split_brain: IntGauge,
    /// Counts the connections of clients, which help an operator to choose a side.
    count_clients: OnceLock<Box<dyn Fn() -> usize + Send + Sync>>,
}

impl Divergence {
    pub(super) fn new(registry: &Registry) -> prometheus::Result<Divergence> {
        let gauge = |name: &str, help: &str| -> prometheus::Result<IntGauge> {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        Ok(Divergence {
            problem: Mutex::default(),
            members: gauge(
                "quorate_diverged_peers",
                "Diverged members that share an address with this cluster.",
            )?,
            split_brain: gauge(
                "quorate_split_brain",
                "Whether this member and a diverged one both take writes.",
            )?,
            count_clients: OnceLock::new(),
        })
    }
}

impl Maintenance<'_> {
    /// Sets the source of the number of client connections that `quorateutl split-brain show` prints.
    pub fn count_clients_with(self, count: impl Fn() -> usize + Send + Sync + 'static) {
        let _ = self.state.divergence.count_clients.set(Box::new(count));
    }

    pub(crate) fn clients(self) -> usize {
        self.state
            .divergence
            .count_clients
            .get()
            .map_or(0, |count| count())
    }

    /// Sets the message about diverged members in the status.
    pub(crate) fn set_divergence(self, problem: Option<String>) {
        *self.state.divergence.problem.lock() = problem;
    }

    pub(crate) fn set_diverged_members(self, members: usize, is_split_brain: bool) {
        self.state.divergence.members.set(members as i64);
        self.state.divergence.split_brain.set(is_split_brain.into());
    }
}
