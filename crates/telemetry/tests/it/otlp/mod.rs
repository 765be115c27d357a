//! Exports spans to a collector, which is sometimes slow or missing.

mod environment;

use prometheus::{Registry, TextEncoder};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use telemetry::collector::{Collector, Responder};
use telemetry::otlp::messages::{ExportTracePartialSuccess, ExportTraceServiceResponse};
use telemetry::otlp::{Environment, Exporter, Options, Signal};
use telemetry::traces::{Span, Tracer};
use tokio::sync::oneshot;
use tonic::Status;

/// An exporter that runs in the background.
struct Running {
    tracer: Arc<Tracer>,
    registry: Registry,
    stop: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
}

impl Running {
    fn start(address: &str) -> Running {
        Running::start_with(address, &[])
    }

    fn start_with(address: &str, variables: &[(&str, &str)]) -> Running {
        let variables = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let environment = Environment::new(Signal::Traces, variables);
        let tracer = Arc::new(Tracer::new(1_000_000));
        let registry = Registry::new();
        let options = Options {
            address: address.to_owned(),
            service_name: "etcd".to_owned(),
            instance_id: "m1".to_owned(),
        };
        let exporter =
            Exporter::with_environment(&options, &environment, Arc::clone(&tracer), &registry).unwrap();
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(exporter.run(async {
            let _ = stopped.await;
        }));
        Running {
            tracer,
            registry,
            stop,
            task,
        }
    }

    fn record(&self, name: &'static str, count: usize) {
        let call = self.tracer.start_call(None).unwrap();
        for _ in 0..count {
            let span = Span::internal(
                &call.context,
                name,
                Duration::from_nanos(5),
                Duration::from_nanos(9),
            );
            self.tracer.record(vec![span]);
        }
    }

    fn metric(&self, name: &str) -> u64 {
        let text = TextEncoder::new()
            .encode_to_string(&self.registry.gather())
            .unwrap();
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        line.unwrap().parse().unwrap()
    }

    async fn stop(self) -> Registry {
        let _ = self.stop.send(());
        self.task.await.unwrap();
        self.registry
    }
}

fn responder(
    respond: impl Fn(usize) -> Result<ExportTraceServiceResponse, Status> + Send + Sync + 'static,
) -> Responder {
    let requests = AtomicUsize::new(0);
    Arc::new(move || respond(requests.fetch_add(1, Ordering::Relaxed)))
}

/// Catches: fields have numbers or types that a collector reads differently.
#[tokio::test]
async fn spans_reach_the_collector() {
    let collector = Collector::start().await;
    let exporter = Running::start(&format!("http://{}", collector.address));
    exporter.record("apply", 1);
    let received = collector.wait_for(|spans| spans.first().cloned()).await;
    assert_eq!((&received.service[..], &received.instance[..]), ("etcd", "m1"));
    let span = received.span;
    assert_eq!((span.trace_id.len(), span.span_id.len()), (16, 8));
    assert_eq!((span.start_time_unix_nano, span.end_time_unix_nano), (5, 9));
    assert_eq!((&span.name[..], span.kind), ("apply", 1));
}

/// Catches: the last requests before a restart, which are often the interesting ones, are missing.
#[tokio::test]
async fn the_last_spans_are_sent_before_the_member_stops() {
    let collector = Collector::start().await;
    let exporter = Running::start(&collector.address.to_string());
    exporter.record("apply", 3000);
    exporter.stop().await;
    assert_eq!(collector.spans().len(), 3000);
}

/// Catches: a restart of the collector loses the spans of that time, or stops the export for good.
#[tokio::test]
async fn spans_are_sent_again_after_a_failure() {
    let collector = Collector::start_with(responder(|request| match request {
        0 | 1 => Err(Status::unavailable("starting")),
        _ => Ok(ExportTraceServiceResponse::default()),
    }));
    let collector = collector.await;
    let exporter = Running::start(&collector.address.to_string());
    exporter.record("apply", 1);
    collector.wait_for(|spans| (spans.len() == 1).then_some(())).await;
}

/// Catches: a batch that the collector never accepts blocks all later ones.
#[tokio::test]
async fn rejected_spans_are_counted_and_not_repeated() {
    let collector = Collector::start_with(responder(|request| match request {
        0 => Err(Status::invalid_argument("no")),
        1 => Err(Status::resource_exhausted("too large")),
        _ => Ok(ExportTraceServiceResponse {
            partial_success: Some(ExportTracePartialSuccess {
                rejected_spans: 1,
                error_message: String::new(),
            }),
        }),
    }));
    let collector = collector.await;
    let exporter = Running::start(&collector.address.to_string());
    exporter.record("first", 2048);
    exporter.record("second", 10);
    collector
        .wait_for(|spans| (spans.len() == 10).then_some(()))
        .await;
    let registry = exporter.stop().await;
    let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
    assert!(
        text.contains("quorate_tracing_exported_spans_total 9\n"),
        "{text}"
    );
    assert!(
        text.contains("quorate_tracing_rejected_spans_total 2049\n"),
        "{text}"
    );
}

/// Catches: without a collector, memory grows or the member cannot stop.
#[tokio::test]
async fn a_missing_collector_costs_bounded_memory_and_no_time() {
    let unused = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = unused.local_addr().unwrap();
    drop(unused);
    let exporter = Running::start(&address.to_string());
    exporter.record("apply", 20_000);
    assert!(exporter.metric("quorate_tracing_dropped_spans_total") >= 10_000);
    exporter.stop().await;
}

#[tokio::test]
async fn an_address_needs_a_host_and_a_port() {
    for address in [
        "",
        "collector",
        "https://collector:4317",
        "a b:1",
        "http://collector:4317/v1/traces",
    ] {
        let options = Options {
            address: address.to_owned(),
            service_name: String::new(),
            instance_id: String::new(),
        };
        let exporter = Exporter::new(&options, Arc::new(Tracer::new(0)), &Registry::new());
        assert!(exporter.is_err(), "{address}");
    }
}
