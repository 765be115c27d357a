//! Settings of distributed tracing.

use crate::settings::{Settings, SettingsError};
use crate::value;

/// Every request is traced.
const SAMPLING_RATE_MAX: u32 = 1_000_000;

/// Distributed tracing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tracing {
    /// Host and port of the collector.
    pub address: String,
    /// Name of the service in traces.
    pub service_name: String,
    /// Name of this member in traces. `None` for its ID.
    pub instance_id: Option<String>,
    /// Requests without a parent that are traced, per million.
    pub sampling_rate: u32,
}

impl Tracing {
    /// Returns `None` if tracing is disabled. Like etcd, does not check the other settings then.
    pub fn from_settings(settings: &Settings) -> Result<Option<Tracing>, SettingsError> {
        let text = |name: &str| settings.get(name).to_owned();
        if value::boolean(settings.get("enable-distributed-tracing")) != Some(true) {
            return Ok(None);
        }
        let rate = settings.get("distributed-tracing-sampling-rate");
        let rate = rate.parse().ok().filter(|rate| *rate <= SAMPLING_RATE_MAX);
        Ok(Some(Tracing {
            address: text("distributed-tracing-address"),
            service_name: text("distributed-tracing-service-name"),
            instance_id: Some(text("distributed-tracing-instance-id")).filter(|id| !id.is_empty()),
            sampling_rate: rate.ok_or_else(|| {
                SettingsError(format!(
                    "--distributed-tracing-sampling-rate must be between 0 and {SAMPLING_RATE_MAX}"
                ))
            })?,
        }))
    }
}
