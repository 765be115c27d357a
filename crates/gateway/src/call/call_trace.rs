//! Spans of traced calls. The node records those of log entries.

use crate::shared::Shared;
use api::methods::Rpc;
use api::status::{canonical_name, code_name};
use node::RequestStats;
use std::time::{Duration, SystemTime};
use telemetry::traces::{CallSpan, Kind, Span, Tracer, Value};
use tonic::Code;

/// Bytes that are recorded of a key.
const KEY_BYTES_MAX: usize = 256;

/// Records the spans of a call that has just ended after `took`.
#[cold]
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: collectors compare the time of day of all processes"
)]
pub(crate) fn record(
    tracer: &Tracer,
    shared: &Shared,
    call: &CallSpan,
    (method, code): (Rpc, Code),
    took: Duration,
    stats: Option<&RequestStats>,
) {
    let end = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let end = end.unwrap_or_default();
    let start = end.saturating_sub(took);
    let mut spans = Vec::with_capacity(3);
    spans.push(Span {
        context: call.context,
        parent: call.parent,
        name: method.path().split_off(1).into(),
        kind: Kind::Server,
        start,
        end,
        attributes: attributes(method, code, stats),
        error: is_server_error(code).then(|| code_name(code)),
    });
    let stages = stats.map(|stats| shared.node.request_stages(stats, took));
    let mut stage_start = start;
    for (name, took) in stages.into_iter().flatten() {
        let stage_end = stage_start + took;
        if matches!(name, "queue" | "read") {
            spans.push(Span::internal(&call.context, name, stage_start, stage_end));
        }
        stage_start = stage_end;
    }
    tracer.record(spans);
}

/// Returns the attributes that OpenTelemetry defines for calls, and those that etcd adds.
fn attributes(method: Rpc, code: Code, stats: Option<&RequestStats>) -> Vec<(&'static str, Value)> {
    let mut attributes = vec![
        ("rpc.system.name", Value::Text("grpc".into())),
        ("rpc.method", Value::Text(method.path().split_off(1).into())),
        (
            "rpc.response.status_code",
            Value::Text(canonical_name(code).into()),
        ),
    ];
    let Some(stats) = stats else {
        return attributes;
    };
    let is_range = matches!(method, Rpc::Range | Rpc::DeleteRange);
    let key_name = if is_range { "range_begin" } else { "key" };
    for (name, key) in [(key_name, &stats.key), ("range_end", &stats.range_end)] {
        if !key.is_empty() {
            let text = String::from_utf8_lossy(&key[..key.len().min(KEY_BYTES_MAX)]);
            attributes.push((name, Value::Text(text.into_owned().into())));
        }
    }
    for (name, number) in [
        ("limit", stats.limit),
        ("rev", stats.revision),
        ("request_size", stats.request_bytes as i64),
    ] {
        if number != 0 {
            attributes.push((name, Value::Number(number)));
        }
    }
    attributes
}

/// Returns whether a code means that the server has failed, not the client. OpenTelemetry defines the codes.
fn is_server_error(code: Code) -> bool {
    matches!(
        code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    )
}
