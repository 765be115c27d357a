//! Connects the node and the gateway with the exporter of spans.

use anyhow::Context;
use config::trace_settings::Tracing;
use model::MemberId;
use prometheus::Registry;
use std::sync::Arc;
use telemetry::otlp::{Environment, Exporter, Signal};
use telemetry::traces::Tracer;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A running exporter.
pub(crate) struct TraceExport {
    /// Receives the spans.
    pub(crate) tracer: Arc<Tracer>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl TraceExport {
    /// Checks the settings. The export itself needs the ID of the member, which is known only after its data was imported.
    pub(crate) fn check(settings: &Tracing) -> anyhow::Result<()> {
        let options = telemetry::otlp::Options {
            address: settings.address.clone(),
            service_name: settings.service_name.clone(),
            instance_id: String::new(),
        };
        let (environment, tracer) = (Environment::of_process(Signal::Traces), Arc::new(Tracer::new(0)));
        let exporter = Exporter::with_environment(&options, &environment, tracer, &Registry::new());
        exporter
            .map(drop)
            .context("cannot use --distributed-tracing-address")
    }

    /// Starts the export. Does not wait for the collector, which need not exist yet.
    pub(crate) fn start(
        settings: &Tracing,
        member: MemberId,
        registry: &Registry,
    ) -> anyhow::Result<TraceExport> {
        let tracer = Arc::new(Tracer::new(settings.sampling_rate));
        let environment = Environment::of_process(Signal::Traces);
        for variable in environment.ignored() {
            tracing::warn!(
                variable,
                "ignoring an OpenTelemetry variable that is invalid or not supported"
            );
        }
        let from_environment = environment.attribute("service.instance.id").map(str::to_owned);
        let instance_id = settings.instance_id.clone().or(from_environment);
        let options = telemetry::otlp::Options {
            address: settings.address.clone(),
            service_name: settings.service_name.clone(),
            instance_id: instance_id.unwrap_or_else(|| member.to_string()),
        };
        let exporter = Exporter::with_environment(&options, &environment, Arc::clone(&tracer), registry);
        let exporter = exporter.context("cannot use --distributed-tracing-address")?;
        tracing::info!(
            address = options.address,
            "service-name" = options.service_name,
            "instance-id" = options.instance_id,
            "sampling-rate" = settings.sampling_rate,
            "distributed tracing enabled"
        );
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(exporter.run(async {
            let _ = stopped.await;
        }));
        Ok(TraceExport { tracer, stop, task })
    }

    /// Sends the last spans. Call it after the node has stopped.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        // A panic has been reported already.
        let _ = self.task.await;
    }
}
