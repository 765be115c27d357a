//! Spans of requests in the log.

use crate::cluster::{Cluster, eventually, put, within};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use telemetry::traces::{Span, SpanContext, Tracer};

/// Creates the span of a call that is traced.
fn call() -> SpanContext {
    Tracer::new(1_000_000).start_call(None).unwrap().context
}

/// Returns the spans with a name. Checks that each has a valid time and the right parent.
fn names(spans: &[Span], call: SpanContext) -> BTreeSet<&str> {
    let check = |span: &Span| {
        assert_eq!(span.context.trace_id, call.trace_id);
        assert_eq!(span.parent, Some(call.span_id));
        assert!(span.end >= span.start);
    };
    spans.iter().for_each(check);
    spans.iter().map(|span| &*span.name).collect()
}

/// Catches: a trace ends at the member that the client called, and does not show which of the others was slow.
#[tokio::test(flavor = "multi_thread")]
async fn all_members_add_their_spans_to_a_trace() {
    let tracers: BTreeMap<u64, _> = (1..=3).map(|id| (id, Arc::new(Tracer::new(0)))).collect();
    let of_member = tracers.clone();
    let cluster = Cluster::start_on(3, move |_, resources| {
        resources.tracer = Some(of_member[&resources.bootstrap.member().0].clone());
    });
    let cluster = within(cluster).await;
    let follower = cluster.followers().await.remove(0);
    eventually("a trace with the spans of all members", async || {
        let call = call();
        node::with_span(call, put(&follower, "a", "1")).await.unwrap();
        // An announcement can arrive after the request was applied. The next request has another chance.
        let mut complete = true;
        for (id, tracer) in &tracers {
            let expected: &[&str] = match *id == follower.member_id().0 {
                true => &["apply", "replicate", "wal"],
                false => &["apply", "wal"],
            };
            let mut spans = Vec::new();
            for _ in 0..100 {
                spans.extend(tracer.take(usize::MAX));
                spans.retain(|span: &Span| span.context.trace_id == call.trace_id);
                if !spans.is_empty() {
                    break;
                }
                tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            }
            complete &= names(&spans, call).into_iter().eq(expected.iter().copied());
        }
        complete
    })
    .await;
}

/// Catches: requests without a trace are recorded, too.
#[tokio::test(flavor = "multi_thread")]
async fn requests_outside_of_a_trace_have_no_spans() {
    let tracer = Arc::new(Tracer::new(1_000_000));
    let for_node = tracer.clone();
    let cluster = Cluster::start_on(1, move |_, resources| resources.tracer = Some(for_node.clone())).await;
    put(cluster.node(1), "a", "1").await.unwrap();
    assert!(tracer.take(usize::MAX).is_empty());
    let call = call();
    node::with_span(call, put(cluster.node(1), "a", "2"))
        .await
        .unwrap();
    let spans = tracer.take(usize::MAX);
    assert_eq!(
        names(&spans, call),
        ["apply", "replicate", "wal"].into_iter().collect()
    );
}
