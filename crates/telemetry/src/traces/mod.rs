//! Traces of requests in the model of OpenTelemetry: the decision which calls are traced, and a bounded queue of their
//! spans.
//!
//! Callers pass in all times, and the module `telemetry::otlp` sends the spans to a collector. [`Tracer`] connects the two.

mod context;
mod sampler;
mod span;
mod tracer;

pub use context::{RemoteParent, SpanContext, SpanId, TraceId, TracedRequest};
pub use span::{Kind, Span, Value};
pub use tracer::{CallSpan, Tracer};
