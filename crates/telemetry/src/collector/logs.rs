//! The collector's service for log records.

use crate::collector::{BoxFuture, Responder};
use crate::otlp::log_messages::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use crate::otlp::messages::Value;
use http::{Request, Response};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic_prost::ProstCodec;

#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) bodies: Arc<Mutex<Vec<String>>>,
    /// Only its errors are used.
    respond: Responder,
}

impl Service {
    pub(crate) fn new(respond: Responder) -> Service {
        Service {
            bodies: Arc::default(),
            respond,
        }
    }
}

impl UnaryService<ExportLogsServiceRequest> for Service {
    type Response = ExportLogsServiceResponse;
    type Future = Ready<Result<tonic::Response<Self::Response>, Status>>;

    fn call(&mut self, request: tonic::Request<ExportLogsServiceRequest>) -> Self::Future {
        if let Err(status) = (self.respond)() {
            return ready(Err(status));
        }
        let processes = request.into_inner().resource_logs.into_iter();
        let logs = processes.flat_map(|process| process.scope_logs);
        for record in logs.flat_map(|log| log.log_records) {
            if let Some(Value::Text(body)) = record.body.and_then(|body| body.value) {
                self.bodies.lock().push(body);
            }
        }
        ready(Ok(tonic::Response::new(Self::Response::default())))
    }
}

impl NamedService for Service {
    const NAME: &'static str = "opentelemetry.proto.collector.logs.v1.LogsService";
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
        Box::pin(async move { Ok(Grpc::new(ProstCodec::default()).unary(service, request).await) })
    }
}
