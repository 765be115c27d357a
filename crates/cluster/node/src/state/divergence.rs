//! The report about members with another history.

use parking_lot::Mutex;
use prometheus::{IntGauge, Registry};
use std::sync::OnceLock;

pub(crate) struct Divergence {
    /// The message for the status.
    pub problem: Mutex<Option<String>>,
    pub members: IntGauge,
    pub split_brain: IntGauge,
    /// Counts the connections of clients, which help an operator to choose a side.
    pub count_clients: OnceLock<Box<dyn Fn() -> usize + Send + Sync>>,
}

impl Divergence {
    pub fn new(registry: &Registry) -> prometheus::Result<Divergence> {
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
