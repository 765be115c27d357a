//! Metrics of gRPC calls, with the names of Go's gRPC middleware.

use api::methods::Rpc;
use api::status::code_name;
use http::{HeaderMap, Response};
use http_body_util::BodyExt;
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use tonic::body::Body;
use tonic::{Code, Status};

/// Counters of the API's methods. Other methods are not counted, because clients could invent any number of names.
pub(crate) struct Methods {
    /// Indexed by method.
    started: Vec<IntCounter>,
    handled: IntCounterVec,
}

impl Methods {
    /// Registers the metrics.
    pub(crate) fn new(registry: &Registry) -> prometheus::Result<Methods> {
        let started = IntCounterVec::new(
            Opts::new("grpc_server_started_total", "Number of calls that have begun."),
            &["grpc_type", "grpc_service", "grpc_method"],
        )?;
        let handled = IntCounterVec::new(
            Opts::new("grpc_server_handled_total", "Number of calls that have ended."),
            &["grpc_type", "grpc_service", "grpc_method", "grpc_code"],
        )?;
        registry.register(Box::new(started.clone()))?;
        registry.register(Box::new(handled.clone()))?;
        let counter = |method: &Rpc| started.with_label_values(&labels(*method));
        Ok(Methods {
            started: Rpc::ALL.iter().map(counter).collect(),
            handled,
        })
    }

    /// Counts a call that begins. Returns the counters for its end, by status code.
    pub(crate) fn begin(&self, method: Rpc) -> CallEnd {
        self.started[method as usize].inc();
        CallEnd {
            method,
            handled: Some(self.handled.clone()),
        }
    }
}

fn labels(method: Rpc) -> [&'static str; 3] {
    [method.kind().label(), method.service().name(), method.name()]
}

/// Counts the end of a call, once. A call that is dropped before has been canceled by its client.
pub(crate) struct CallEnd {
    method: Rpc,
    handled: Option<IntCounterVec>,
}

impl CallEnd {
    fn record(&mut self, code: Code) {
        if let Some(handled) = self.handled.take() {
            let [kind, service, method] = labels(self.method);
            handled
                .with_label_values(&[kind, service, method, code_name(code)])
                .inc();
        }
    }
}

impl Drop for CallEnd {
    fn drop(&mut self) {
        self.record(Code::Cancelled);
    }
}

/// Counts the status at the end of the response: in the trailers, or in the headers if there is no message.
pub(crate) fn counted(response: Response<Body>, mut end: CallEnd) -> Response<Body> {
    let status = |headers: &HeaderMap| Some(Code::from_bytes(headers.get(Status::GRPC_STATUS)?.as_bytes()));
    if let Some(code) = status(response.headers()) {
        end.record(code);
        return response;
    }
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            if let Some(code) = frame.trailers_ref().and_then(status) {
                end.record(code);
            }
            frame
        }))
    })
}
