//! Sends spans and log records to an OpenTelemetry collector, with OTLP over gRPC.
//!
//! [`Exporter`] runs as one task beside the member. It never delays a request: while the collector is slow or missing,
//! the queue of the tracer fills up and then drops spans. [`LogExporter`] blocks, so it needs a thread of its own.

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
