//! An OpenTelemetry collector for tests. Keeps the received spans and log records in memory.

mod logs;

use crate::otlp::messages::{EXPORT, ExportTraceServiceRequest, ExportTraceServiceResponse, Span, Value};
use http::{Request, Response};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic_prost::ProstCodec;

pub use tonic::{Code, Status};

/// A received span, and the process that sent it.
#[derive(Clone, Debug)]
pub struct ReceivedSpan {
    /// Attribute `service.name` of the sender.
    pub service: String,
    /// Attribute `service.instance.id` of the sender.
    pub instance: String,
    /// The span.
    pub span: Span,
}

/// A running collector. Stops when dropped.
pub struct Collector {
    /// Address on which it listens.
    pub address: SocketAddr,
    service: Service,
    logs: logs::Service,
    task: JoinHandle<()>,
}

/// Reaction to requests.
pub type Responder = Arc<dyn Fn() -> Result<ExportTraceServiceResponse, Status> + Send + Sync>;

impl Collector {
    /// Starts a collector on a free port of the loopback interface.
    pub async fn start() -> Collector {
        Self::start_with(Arc::new(|| Ok(ExportTraceServiceResponse::default()))).await
    }

    /// Starts a collector with its own responses. Spans are kept only if the response is not an error.
    pub async fn start_with(respond: Responder) -> Collector {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("the listener has an address");
        let service = Service {
            spans: Arc::default(),
            received: watch::Sender::new(()),
            respond,
        };
        let logs = logs::Service::new(service.respond.clone());
        let server = tonic::transport::Server::builder()
            .add_service(service.clone())
            .add_service(logs.clone())
            .serve_with_incoming(TcpListenerStream::new(listener));
        let task = tokio::spawn(async move { server.await.expect("the collector runs") });
        Collector {
            address,
            service,
            logs,
            task,
        }
    }

    /// Returns the bodies of all log records so far.
    pub fn logs(&self) -> Vec<String> {
        self.logs.bodies.lock().clone()
    }

    /// Returns all spans so far.
    pub fn spans(&self) -> Vec<ReceivedSpan> {
        self.service.spans.lock().clone()
    }

    /// Waits until `find` returns something for the received spans.
    pub async fn wait_for<T>(&self, mut find: impl FnMut(&[ReceivedSpan]) -> Option<T>) -> T {
        let mut received = self.service.received.subscribe();
        loop {
            received.borrow_and_update();
            if let Some(found) = find(&self.service.spans.lock()) {
                return found;
            }
            received
                .changed()
                .await
                .expect("the sender lives as long as self");
        }
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone)]
struct Service {
    spans: Arc<Mutex<Vec<ReceivedSpan>>>,
    received: watch::Sender<()>,
    respond: Responder,
}

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

impl UnaryService<ExportTraceServiceRequest> for Service {
    type Response = ExportTraceServiceResponse;
    type Future = BoxFuture<Result<tonic::Response<ExportTraceServiceResponse>, Status>>;

    fn call(&mut self, request: tonic::Request<ExportTraceServiceRequest>) -> Self::Future {
        let response = (self.respond)();
        if response.is_ok() {
            self.spans.lock().extend(spans(request.into_inner()));
            self.received.send_replace(());
        }
        Box::pin(std::future::ready(response.map(tonic::Response::new)))
    }
}

fn spans(request: ExportTraceServiceRequest) -> impl Iterator<Item = ReceivedSpan> {
    request.resource_spans.into_iter().flat_map(|process| {
        let attributes = process.resource.unwrap_or_default().attributes;
        let service = text(&attributes, "service.name");
        let instance = text(&attributes, "service.instance.id");
        let spans = process.scope_spans.into_iter().flat_map(|scope| scope.spans);
        spans.map(move |span| ReceivedSpan {
            service: service.clone(),
            instance: instance.clone(),
            span,
        })
    })
}

fn text(attributes: &[crate::otlp::messages::KeyValue], key: &str) -> String {
    let attribute = attributes.iter().find(|attribute| attribute.key == key);
    let value = attribute.and_then(|attribute| attribute.value.clone()?.value);
    match value {
        Some(Value::Text(text)) => text,
        Some(Value::Number(number)) => number.to_string(),
        None => String::new(),
    }
}

impl NamedService for Service {
    const NAME: &'static str = "opentelemetry.proto.collector.trace.v1.TraceService";
}

impl tower::Service<Request<Body>> for Service {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move {
            if request.uri().path() != EXPORT {
                return Ok(Status::unimplemented("only Export is available").into_http());
            }
            let codec = ProstCodec::<ExportTraceServiceResponse, ExportTraceServiceRequest>::default();
            Ok(Grpc::new(codec).unary(service, request).await)
        })
    }
}
