//! The messages of OTLP 1.x for traces, as far as members use them.
//!
//! The module opentelemetry-proto has all of them, but depends on OpenTelemetry's SDK. These few need no build script.

use prost::{Message, Oneof};

/// Method that receives spans.
pub(crate) const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// Request of `EXPORT`.
#[derive(Clone, PartialEq, Message)]
pub struct ExportTraceServiceRequest {
    /// Spans by the process that recorded them.
    #[prost(message, repeated, tag = "1")]
    pub resource_spans: Vec<ResourceSpans>,
}

/// Response of `EXPORT`.
#[derive(Clone, PartialEq, Message)]
pub struct ExportTraceServiceResponse {
    /// Set if the collector did not accept all spans.
    #[prost(message, optional, tag = "1")]
    pub partial_success: Option<ExportTracePartialSuccess>,
}

/// Spans that a collector rejected.
#[derive(Clone, PartialEq, Message)]
pub struct ExportTracePartialSuccess {
    /// Number of spans.
    #[prost(int64, tag = "1")]
    pub rejected_spans: i64,
    /// Reason.
    #[prost(string, tag = "2")]
    pub error_message: String,
}

/// Spans of one process.
#[derive(Clone, PartialEq, Message)]
pub struct ResourceSpans {
    /// The process.
    #[prost(message, optional, tag = "1")]
    pub resource: Option<Resource>,
    /// Its spans by the library that recorded them.
    #[prost(message, repeated, tag = "2")]
    pub scope_spans: Vec<ScopeSpans>,
}

/// A process.
#[derive(Clone, PartialEq, Message)]
pub struct Resource {
    /// Its name and others.
    #[prost(message, repeated, tag = "1")]
    pub attributes: Vec<KeyValue>,
}

/// Spans that one library recorded.
#[derive(Clone, PartialEq, Message)]
pub struct ScopeSpans {
    /// The library.
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<InstrumentationScope>,
    /// Its spans.
    #[prost(message, repeated, tag = "2")]
    pub(crate) spans: Vec<Span>,
}

/// A library that records spans.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct InstrumentationScope {
    /// Its name.
    #[prost(string, tag = "1")]
    pub(crate) name: String,
}

/// An operation.
#[derive(Clone, PartialEq, Message)]
pub struct Span {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub trace_id: Vec<u8>,
    /// 8 bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub span_id: Vec<u8>,
    /// 8 bytes, or none for the first span of a trace.
    #[prost(bytes = "vec", tag = "4")]
    pub parent_span_id: Vec<u8>,
    /// Name of the operation.
    #[prost(string, tag = "5")]
    pub name: String,
    /// `KIND_INTERNAL` or `KIND_SERVER`.
    #[prost(int32, tag = "6")]
    pub kind: i32,
    /// Start in nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "7")]
    pub start_time_unix_nano: u64,
    /// End in nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "8")]
    pub end_time_unix_nano: u64,
    /// Details.
    #[prost(message, repeated, tag = "9")]
    pub attributes: Vec<KeyValue>,
    /// Outcome, if it was an error.
    #[prost(message, optional, tag = "15")]
    pub status: Option<Status>,
    /// W3C trace flags: 1 for a sampled trace.
    #[prost(fixed32, tag = "16")]
    pub flags: u32,
}

/// [`Span::kind`] of an operation within a process.
pub(crate) const KIND_INTERNAL: i32 = 1;
/// [`Span::kind`] of the server's side of a call.
pub(crate) const KIND_SERVER: i32 = 2;

/// Outcome of an operation.
#[derive(Clone, PartialEq, Message)]
pub struct Status {
    /// Description of an error.
    #[prost(string, tag = "2")]
    pub(crate) message: String,
    /// [`STATUS_ERROR`] for an error.
    #[prost(int32, tag = "3")]
    pub(crate) code: i32,
}

/// [`Status::code`] of an error.
pub(crate) const STATUS_ERROR: i32 = 2;

/// An attribute.
#[derive(Clone, PartialEq, Message)]
pub struct KeyValue {
    /// Its name.
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    /// Its value.
    #[prost(message, optional, tag = "2")]
    pub(crate) value: Option<AnyValue>,
}

/// Value of an attribute.
#[derive(Clone, PartialEq, Message)]
pub struct AnyValue {
    /// The value.
    #[prost(oneof = "Value", tags = "1, 3")]
    pub value: Option<Value>,
}

/// Types of values that members use.
#[derive(Clone, PartialEq, Oneof)]
pub enum Value {
    /// A text.
    #[prost(string, tag = "1")]
    Text(String),
    /// A number.
    #[prost(int64, tag = "3")]
    Number(i64),
}
