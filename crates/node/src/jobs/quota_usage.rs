//! Measures the usage of quotas after the start, and whenever their keys change.

use super::job::Job;
use crate::space::quotas::{Measurement, Step};
use crate::state::shared::Shared;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks whether permissions have changed or a snapshot has replaced the store.
const INTERVAL: Duration = Duration::from_secs(1);
/// Interval of checks whether the writer has begun to count.
const COUNT_INTERVAL: Duration = Duration::from_millis(20);

/// Runs the [`Measurement`] of a node.
pub(crate) struct QuotaMeasurement {
    node: Arc<Shared>,
    measurement: Measurement,
}

impl QuotaMeasurement {
    pub(crate) fn new(node: Arc<Shared>) -> QuotaMeasurement {
        // Counting begins with a write. The first turn can come after those of the start, and no other may follow.
        let mut measurement = Measurement::default();
        let (store, usage) = (&node.state.store, &node.quota_usage);
        measurement.update_parts(&node.options.space.quotas, node.state.auth(), store, usage);
        QuotaMeasurement { node, measurement }
    }
}

impl Job for QuotaMeasurement {
    /// Reads one part.
    fn turn(&mut self, now: Duration) -> Duration {
        let node = &self.node;
        let (store, usage) = (&node.state.store, &node.quota_usage);
        self.measurement
            .update_parts(&node.options.space.quotas, node.state.auth(), store, usage);
        match self.measurement.step(store, usage, &|| node.is_stopping()) {
            Ok(Step::Read) => now,
            Ok(Step::NotCounting) => now + COUNT_INTERVAL,
            Ok(Step::Idle) => now + INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot measure the usage of quotas; will retry");
                now + INTERVAL
            }
        }
    }
}
