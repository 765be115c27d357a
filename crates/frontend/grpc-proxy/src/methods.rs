//! The gRPC methods of the API, and the metrics of their calls, with the names of Go's gRPC middleware.

use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use prost::Message;
use prost_types::FileDescriptorSet;
use std::collections::HashMap;
use std::sync::Arc;
use tonic::Code;

/// The methods, by their path.
pub struct Methods {
    by_path: HashMap<String, Arc<Method>>,
    handled: IntCounterVec,
}

/// A method.
pub struct Method {
    /// Type, service and name, for metrics.
    labels: [String; 3],
    /// Whether clients send a stream of messages.
    pub client_streaming: bool,
    /// Whether the cluster responds with a stream of messages.
    pub server_streaming: bool,
    started: IntCounter,
}

impl Methods {
    /// Reads the methods from the descriptors of the API, and registers their metrics. Other methods are not counted,
    /// because clients could invent any number of names.
    pub fn new(registry: &Registry) -> prometheus::Result<Methods> {
        let labels = ["grpc_type", "grpc_service", "grpc_method"];
        let opts = |name: &str, help: &str| Opts::new(name, help);
        let started = IntCounterVec::new(
            opts("grpc_server_started_total", "Number of calls that have begun."),
            &labels,
        )?;
        let handled = IntCounterVec::new(
            opts("grpc_server_handled_total", "Number of calls that have ended."),
            &[labels[0], labels[1], labels[2], "grpc_code"],
        )?;
        registry.register(Box::new(started.clone()))?;
        registry.register(Box::new(handled.clone()))?;
        let descriptors = FileDescriptorSet::decode(client::DESCRIPTORS).unwrap_or_default();
        let mut by_path = HashMap::new();
        for file in &descriptors.file {
            for service in &file.service {
                for method in &service.method {
                    let service = format!("{}.{}", file.package(), service.name());
                    let kind = match (method.client_streaming(), method.server_streaming()) {
                        (false, false) => "unary",
                        (false, true) => "server_stream",
                        (true, false) => "client_stream",
                        (true, true) => "bidi_stream",
                    };
                    let path = format!("/{service}/{}", method.name());
                    let labels = [kind.to_owned(), service, method.name().to_owned()];
                    by_path.insert(
                        path,
                        Arc::new(Method {
                            started: started.with_label_values(&labels),
                            client_streaming: method.client_streaming(),
                            server_streaming: method.server_streaming(),
                            labels,
                        }),
                    );
                }
            }
        }
        Ok(Methods { by_path, handled })
    }

    /// Returns a method; `None` if it is not part of the API.
    pub fn find(&self, path: &str) -> Option<&Arc<Method>> {
        self.by_path.get(path)
    }

    /// Counts a call that begins. Returns the counters for its end, by status code.
    pub fn begin(&self, path: &str) -> Option<CallEnd> {
        let method = self.find(path)?;
        method.started.inc();
        Some(CallEnd {
            method: method.clone(),
            handled: self.handled.clone(),
        })
    }
}

/// Counts the end of a call.
pub struct CallEnd {
    method: Arc<Method>,
    handled: IntCounterVec,
}

impl CallEnd {
    /// Counts the call with this status.
    pub fn record(self, code: Code) {
        let [kind, service, method] = &self.method.labels;
        // The names of Go, except for the two that differ from Rust's.
        let code = match code {
            Code::Ok => "OK".to_owned(),
            Code::Cancelled => "Canceled".to_owned(),
            code => format!("{code:?}"),
        };
        self.handled
            .with_label_values(&[kind.as_str(), service, method, &code])
            .inc();
    }
}
