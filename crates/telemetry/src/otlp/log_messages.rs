//! The messages of OTLP 1.x for logs, as far as members use them.

use crate::otlp::messages::{AnyValue, InstrumentationScope, KeyValue, Resource};
use prost::Message;

/// Method that receives log records.
pub(crate) const EXPORT: &str = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";

/// Request of [`EXPORT`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExportLogsServiceRequest {
    /// Records by the process that wrote them.
    #[prost(message, repeated, tag = "1")]
    pub(crate) resource_logs: Vec<ResourceLogs>,
}

/// Response of `EXPORT`.
#[derive(Clone, PartialEq, Message)]
pub struct ExportLogsServiceResponse {
    /// Set if the collector did not accept all records.
    #[prost(message, optional, tag = "1")]
    pub(crate) partial_success: Option<ExportLogsPartialSuccess>,
}

/// Records that a collector rejected.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExportLogsPartialSuccess {
    /// Number of records.
    #[prost(int64, tag = "1")]
    pub(crate) rejected_log_records: i64,
    /// Reason.
    #[prost(string, tag = "2")]
    pub(crate) error_message: String,
}

/// Records of one process.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ResourceLogs {
    /// The process.
    #[prost(message, optional, tag = "1")]
    pub(crate) resource: Option<Resource>,
    /// Its records by log.
    #[prost(message, repeated, tag = "2")]
    pub(crate) scope_logs: Vec<ScopeLogs>,
}

/// Records of one log.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ScopeLogs {
    /// The log.
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<InstrumentationScope>,
    /// Its records.
    #[prost(message, repeated, tag = "2")]
    pub(crate) log_records: Vec<LogRecord>,
}

/// An event.
#[derive(Clone, PartialEq, Message)]
pub struct LogRecord {
    /// Time in nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "1")]
    pub time_unix_nano: u64,
    /// Content.
    #[prost(message, optional, tag = "5")]
    pub body: Option<AnyValue>,
    /// Details to search by.
    #[prost(message, repeated, tag = "6")]
    pub attributes: Vec<KeyValue>,
}
