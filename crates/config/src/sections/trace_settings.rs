//! Settings of distributed tracing.

use crate::settings::{Settings, SettingsError};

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
    pub(crate) fn from_settings(settings: &Settings) -> Result<Option<Tracing>, SettingsError> {
        let values = settings.values();
        if !values.enable_distributed_tracing {
            return Ok(None);
        }
        let rate = u32::try_from(values.distributed_tracing_sampling_rate).ok();
        let rate = rate.filter(|rate| *rate <= SAMPLING_RATE_MAX);
        Ok(Some(Tracing {
            address: values.distributed_tracing_address.clone(),
            service_name: values.distributed_tracing_service_name.clone(),
            instance_id: Some(values.distributed_tracing_instance_id.clone()).filter(|id| !id.is_empty()),
            sampling_rate: rate.ok_or_else(|| {
                SettingsError(format!(
                    "--distributed-tracing-sampling-rate must be between 0 and {SAMPLING_RATE_MAX}"
                ))
            })?,
        }))
    }
}
