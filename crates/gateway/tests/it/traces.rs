//! Spans of calls.

use crate::support::{Server, get, put, range, within};
use gateway::Options;
use model::pb::etcdserverpb as pb;
use std::sync::Arc;
use telemetry::traces::{Kind, Span, Tracer, Value};
use tonic::Request;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

/// Starts a server that traces `per_million` of a million calls.
async fn start(per_million: u32) -> (Server, Arc<Tracer>) {
    let tracer = Arc::new(Tracer::new(per_million));
    let options = Options {
        resources: gateway::Resources {
            tracer: Some(tracer.clone()),
            ..Default::default()
        },
        ..Options::default()
    };
    (Server::with(options).await, tracer)
}

/// Creates a request of a client that has traces of its own.
fn traced<T>(message: T, flags: &str) -> Request<T> {
    let mut request = Request::new(message);
    let parent = format!("00-{TRACE}-b7ad6b7169203331-{flags}");
    request
        .metadata_mut()
        .insert("traceparent", parent.parse().unwrap());
    request
}

/// Returns the spans in the order of their names. All but that of the call must be its children.
fn take(tracer: &Tracer) -> Vec<Span> {
    let mut spans = tracer.take(usize::MAX);
    spans.sort_by(|a, b| a.name.cmp(&b.name));
    let call = spans.iter().find(|span| span.kind == Kind::Server).cloned();
    let call = call.expect("a span for the call");
    for span in spans.iter().filter(|span| span.kind == Kind::Internal) {
        assert_eq!(span.parent, Some(call.context.span_id), "{span:?}");
        assert!(span.start >= call.start && span.end <= call.end + std::time::Duration::from_millis(1));
    }
    spans
}

fn names(spans: &[Span]) -> Vec<&str> {
    spans.iter().map(|span| &*span.name).collect()
}

fn attribute<'a>(span: &'a Span, name: &str) -> Option<&'a Value> {
    let found = span.attributes.iter().find(|(key, _)| *key == name);
    found.map(|(_, value)| value)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_has_a_span_for_each_stage() {
    let (server, tracer) = start(0).await;
    let mut kv = server.kv().await;
    within(kv.put(traced(put("a", "1"), "01"))).await.unwrap();
    let spans = take(&tracer);
    assert_eq!(
        names(&spans),
        ["apply", "etcdserverpb.KV/Put", "queue", "replicate", "wal"]
    );
    let call = &spans[1];
    assert_eq!(
        u128::from_be_bytes(call.context.trace_id),
        u128::from_str_radix(TRACE, 16).unwrap()
    );
    assert_eq!(call.parent.map(u64::from_be_bytes), Some(0xb7ad6b7169203331));
    for (name, value) in [("key", "a"), ("rpc.response.status_code", "OK")] {
        assert_eq!(attribute(call, name), Some(&Value::Text(value.into())));
    }
    server.stop().await;
}

/// Catches: only calls that the connection answers itself are traced, or only those that a service answers.
#[tokio::test(flavor = "multi_thread")]
async fn calls_of_services_are_traced_as_well() {
    let (server, tracer) = start(1_000_000).await;
    let mut lease = server.lease().await;
    let grant = pb::LeaseGrantRequest { id: 7, ttl: 100 };
    within(lease.lease_grant(grant)).await.unwrap();
    let expected = [
        "apply",
        "etcdserverpb.Lease/LeaseGrant",
        "queue",
        "replicate",
        "wal",
    ];
    assert_eq!(names(&take(&tracer)), expected);
    let mut kv = server.kv().await;
    for request in [get("a"), range("a", "c")] {
        within(kv.range(request)).await.unwrap();
        let spans = take(&tracer);
        assert_eq!(names(&spans), ["etcdserverpb.KV/Range", "queue", "read"]);
        assert_eq!(
            attribute(&spans[0], "range_begin"),
            Some(&Value::Text("a".into()))
        );
    }
    server.stop().await;
}

/// Catches: the server records traces that their clients have decided not to record.
#[tokio::test(flavor = "multi_thread")]
async fn calls_of_unsampled_traces_have_no_spans() {
    let (server, tracer) = start(1_000_000).await;
    let mut kv = server.kv().await;
    within(kv.put(traced(put("a", "1"), "00"))).await.unwrap();
    within(kv.range(traced(range("a", "c"), "00"))).await.unwrap();
    assert!(tracer.take(usize::MAX).is_empty());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_call_has_its_code() {
    let (server, tracer) = start(1_000_000).await;
    let mut kv = server.kv().await;
    within(kv.put(put("", "1"))).await.unwrap_err();
    let spans = take(&tracer);
    assert_eq!(names(&spans), ["etcdserverpb.KV/Put"]);
    assert_eq!(
        attribute(&spans[0], "rpc.response.status_code"),
        Some(&Value::Text("INVALID_ARGUMENT".into()))
    );
    assert_eq!(spans[0].error, None, "the client's fault");
    server.stop().await;
}
