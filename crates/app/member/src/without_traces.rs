//! Takes the place of the module `traces` in builds without the feature `otlp`.

use anyhow::{Result, bail};
use config::trace_settings::Tracing;
use distributed_tracing::Tracer;
use std::sync::Arc;

const MISSING: &str = "--enable-distributed-tracing needs the feature `otlp` of the crate `member`";

/// Is never created.
pub(crate) struct TraceExport {
    pub(crate) tracer: Arc<Tracer>,
}

impl TraceExport {
    pub(crate) fn check(_: &Tracing) -> Result<()> {
        bail!(MISSING)
    }

    pub(crate) fn start(_: &Tracing, _: model::MemberId, _: &prometheus::Registry) -> Result<TraceExport> {
        bail!(MISSING)
    }

    pub(crate) async fn stop(self) {}
}
