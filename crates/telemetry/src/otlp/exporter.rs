//! The task that sends spans to the collector.

use crate::otlp::grpc::{Client, chain};
use crate::otlp::messages::{EXPORT, ExportTraceServiceResponse, Resource};
use crate::otlp::retry::Retries;
use crate::otlp::{Environment, Signal, encode};
use crate::traces::{Span, Tracer};
use prometheus::core::Collector;
use prometheus::{IntCounter, Registry};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Maximum time that a span waits for others, which are sent with it.
const INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of spans in a request. Collectors accept 4 MiB by default.
const BATCH_MAX: usize = 1024;
/// First and longest pause before a batch is sent again, and the time after which it is given up.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
const RETRY_TIME: Duration = Duration::from_secs(300);
/// Time for the last spans when the member stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Address of the collector, and name of the sender.
#[derive(Clone, Debug)]
pub struct Options {
    /// Host and port of the collector.
    pub address: String,
    /// Name of the service, the same for all members.
    pub service_name: String,
    /// Identifies this member within the service.
    pub instance_id: String,
}

/// An error in the options, or of the metrics.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address of the collector is not valid.
    #[error("{0:?} is not the host and port of a collector")]
    Address(String),
    /// The registry already has metrics of another exporter.
    #[error(transparent)]
    Metrics(#[from] prometheus::Error),
}

/// Sends the spans of a tracer to a collector.
pub struct Exporter {
    tracer: Arc<Tracer>,
    client: Client,
    batch_max: usize,
    interval: Duration,
    retries: Retries,
    resource: Resource,
    /// Spans that have been taken from the queue. Kept until the collector has accepted or rejected them.
    batch: Vec<Span>,
    /// Whether the latest request failed. Only the first failure is logged.
    is_failing: bool,
    has_warned_about_drops: bool,
    exported: IntCounter,
    rejected: IntCounter,
}

impl Exporter {
    /// Prepares an exporter and registers its metrics. Does not connect yet. Must be called within a tokio runtime.
    pub fn new(options: &Options, tracer: Arc<Tracer>, registry: &Registry) -> Result<Exporter, Error> {
        Exporter::with_environment(
            options,
            &Environment::of_process(Signal::Traces),
            tracer,
            registry,
        )
    }

    /// Like [`Exporter::new`], with other variables than those of the process.
    pub fn with_environment(
        options: &Options,
        environment: &Environment,
        tracer: Arc<Tracer>,
        registry: &Registry,
    ) -> Result<Exporter, Error> {
        let client = Client::new(&options.address, environment)?;
        let exported = IntCounter::new(
            "quorate_tracing_exported_spans_total",
            "Spans that the collector has accepted.",
        )?;
        let rejected = IntCounter::new(
            "quorate_tracing_rejected_spans_total",
            "Spans that the collector has rejected.",
        )?;
        registry.register(Box::new(exported.clone()))?;
        registry.register(Box::new(rejected.clone()))?;
        registry.register(Box::new(DroppedSpans::new(Arc::clone(&tracer))?))?;
        let resource = encode::resource(options, environment);
        Ok(Exporter {
            tracer,
            client,
            batch_max: environment.batch_max.unwrap_or(BATCH_MAX),
            interval: environment.interval.unwrap_or(INTERVAL),
            retries: retries(),
            resource,
            batch: Vec::new(),
            is_failing: false,
            has_warned_about_drops: false,
            exported,
            rejected,
        })
    }

    /// Sends spans until `stop` completes, and then those that are left, if the collector takes them within a second.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let mut stop = pin!(stop);
        loop {
            tokio::select! {
                biased;
                () = &mut stop => break,
                () = self.export_next() => {}
            }
        }
        let rest = async { while self.fill_batch() && self.send().await.is_none() {} };
        // Without a collector, the last spans are lost like those before.
        let _ = tokio::time::timeout(STOP_TIMEOUT, rest).await;
    }

    /// Waits for spans, and sends one batch of them. Can be cancelled at any time.
    async fn export_next(&mut self) {
        if !self.fill_batch() {
            self.tracer.wait(self.interval).await;
        } else if let Some(pause) = self.send().await {
            tokio::time::sleep(pause).await;
        }
        self.warn_about_drops();
    }

    /// Returns whether there is anything to send.
    fn fill_batch(&mut self) -> bool {
        if self.batch.is_empty() {
            self.batch = self.tracer.take(self.batch_max);
        }
        !self.batch.is_empty()
    }

    /// Sends the batch. If it must be sent again, returns the pause before that.
    async fn send(&mut self) -> Option<Duration> {
        let request = encode::request(&self.resource, &self.batch);
        let sent = self
            .client
            .call::<ExportTraceServiceResponse>(EXPORT, request)
            .await;
        let spans = self.batch.len() as u64;
        match sent {
            Ok(response) => {
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!("exporting trace spans again");
                }
                let partial = response.partial_success.unwrap_or_default();
                let rejected = u64::try_from(partial.rejected_spans)
                    .unwrap_or_default()
                    .min(spans);
                self.exported.inc_by(spans - rejected);
                self.rejected.inc_by(rejected);
            }
            Err(status) => {
                let pause = self.retries.after(&status, rand::random());
                if !std::mem::replace(&mut self.is_failing, true) {
                    tracing::warn!(
                        error = %chain(&status),
                        "spans-dropped" = pause.is_none(),
                        "cannot export trace spans to the collector; will retry"
                    );
                }
                if pause.is_some() {
                    return pause;
                }
                self.rejected.inc_by(spans);
            }
        }
        self.batch.clear();
        self.retries = retries();
        None
    }

    /// Logs the first drop. The metric counts all of them.
    fn warn_about_drops(&mut self) {
        let dropped = self.tracer.dropped();
        if dropped > 0 && !std::mem::replace(&mut self.has_warned_about_drops, true) {
            tracing::warn!(
                dropped,
                "dropping trace spans: the collector does not accept them as fast as they are recorded"
            );
        }
    }
}

fn retries() -> Retries {
    Retries::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX, RETRY_TIME)
}

/// Metric for the spans that the tracer has dropped.
struct DroppedSpans {
    tracer: Arc<Tracer>,
    counter: IntCounter,
}

impl DroppedSpans {
    fn new(tracer: Arc<Tracer>) -> prometheus::Result<DroppedSpans> {
        let name = "quorate_tracing_dropped_spans_total";
        let help = "Spans that were dropped because too many waited for the collector.";
        let counter = IntCounter::new(name, help)?;
        Ok(DroppedSpans { tracer, counter })
    }
}

impl Collector for DroppedSpans {
    fn desc(&self) -> Vec<&prometheus::core::Desc> {
        self.counter.desc()
    }

    fn collect(&self) -> Vec<prometheus::proto::MetricFamily> {
        self.counter.reset();
        self.counter.inc_by(self.tracer.dropped());
        self.counter.collect()
    }
}
