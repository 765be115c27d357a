//! Converts spans to messages.

use crate::otlp::messages as pb;
use crate::traces::{Kind, Span, Value};
use std::time::Duration;

/// Flag of a sampled trace.
const SAMPLED: u32 = 1;

/// Creates the request for spans of one process.
pub(crate) fn request(resource: &pb::Resource, spans: &[Span]) -> pb::ExportTraceServiceRequest {
    let scope_spans = pb::ScopeSpans {
        scope: Some(pb::InstrumentationScope {
            name: "quorate".to_owned(),
        }),
        spans: spans.iter().map(span).collect(),
    };
    pb::ExportTraceServiceRequest {
        resource_spans: vec![pb::ResourceSpans {
            resource: Some(resource.clone()),
            scope_spans: vec![scope_spans],
        }],
    }
}

/// Describes this process.
pub(crate) fn resource(
    options: &crate::otlp::Options,
    environment: &crate::otlp::Environment,
) -> pb::Resource {
    let mut attributes = environment.attributes.clone();
    attributes.insert("service.name".to_owned(), options.service_name.clone());
    attributes.insert("service.instance.id".to_owned(), options.instance_id.clone());
    pb::Resource {
        attributes: attributes.iter().map(|(key, value)| text(key, value)).collect(),
    }
}

/// Creates an attribute with a text.
pub fn text(key: &str, value: &str) -> pb::KeyValue {
    attribute(key, pb::Value::Text(value.to_owned()))
}

fn attribute(key: &str, value: pb::Value) -> pb::KeyValue {
    pb::KeyValue {
        key: key.to_owned(),
        value: Some(pb::AnyValue { value: Some(value) }),
    }
}

fn span(span: &Span) -> pb::Span {
    let attributes = span.attributes.iter().map(|(key, value)| match value {
        Value::Text(value) => text(key, value),
        Value::Number(value) => attribute(key, pb::Value::Number(*value)),
    });
    pb::Span {
        trace_id: span.context.trace_id.to_vec(),
        span_id: span.context.span_id.to_vec(),
        parent_span_id: span.parent.map(Vec::from).unwrap_or_default(),
        name: span.name.clone().into_owned(),
        kind: match span.kind {
            Kind::Internal => pb::KIND_INTERNAL,
            Kind::Server => pb::KIND_SERVER,
        },
        start_time_unix_nano: nanoseconds(span.start),
        end_time_unix_nano: nanoseconds(span.end),
        attributes: attributes.collect(),
        status: span.error.map(|error| pb::Status {
            message: error.to_owned(),
            code: pb::STATUS_ERROR,
        }),
        flags: SAMPLED,
    }
}

/// Returns a time since the Unix epoch in nanoseconds, which suffice until the year 2554.
fn nanoseconds(time: Duration) -> u64 {
    time.as_nanos() as u64
}
