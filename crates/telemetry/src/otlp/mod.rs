//! Sends spans and log records to an OpenTelemetry collector, with OTLP over gRPC.
//!
//! [`Exporter`] runs as one task beside the member. It never delays a request: while the collector is slow or missing,
//! the queue of the tracer fills up and then drops spans. [`LogExporter`] blocks, so it needs a thread of its own.
//!
//! By default, an export has up to 1,024 spans, collects them for a second, and times out after ten seconds. Failed exports
//! of spans are retried for five minutes, and meanwhile a member buffers up to 8,192 spans. A batch of audit records is
//! retried for ten seconds.

mod encode;
mod environment;
mod exporter;
mod grpc;
mod log_exporter;
pub mod log_messages;
pub mod messages;
mod retry;

pub use encode::text as text_attribute;
pub use environment::{Environment, Signal};
pub use exporter::{Error, Exporter, Options};
pub use grpc::is_address;
pub use log_exporter::LogExporter;
