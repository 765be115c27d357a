//! Distributed tracing with etcd's flags.

use e2e::{Setup, get};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use telemetry::collector::{Collector, ReceivedSpan};

/// Returns the members that have added a span to each trace, by trace.
fn members_by_trace(spans: &[ReceivedSpan]) -> BTreeMap<&[u8], BTreeSet<&str>> {
    let mut traces: BTreeMap<&[u8], BTreeSet<&str>> = BTreeMap::new();
    for span in spans.iter().filter(|span| span.service == "etcd") {
        let members = traces.entry(&span.span.trace_id).or_default();
        members.insert(&span.instance);
    }
    traces
}

/// Catches: members do not tell each other which requests are traced, or the exporter is not connected to them.
#[tokio::test(flavor = "multi_thread")]
async fn one_trace_has_the_spans_of_all_members() {
    let collector = Collector::start().await;
    let mut setup = Setup::default()
        .flag("--enable-distributed-tracing")
        .flag(&format!("--distributed-tracing-address={}", collector.address))
        .flag("--distributed-tracing-sampling-rate=1000000");
    for member in 0..3 {
        setup = setup.own_flag(member, &format!("--distributed-tracing-instance-id=m{member}"));
    }
    let cluster = setup.start(3).await;
    let mut client = cluster.client_of(1).await;
    let putting = async {
        loop {
            // An announcement can arrive too late for one request, but not for all of them.
            client
                .put("key", "value", None)
                .await
                .expect("the cluster has a leader");
        }
    };
    let complete = collector.wait_for(|spans| {
        let mut traces = members_by_trace(spans).into_values();
        traces.any(|members| members.len() == 3).then_some(())
    });
    let found = async {
        tokio::select! {
            () = putting => {}
            () = complete => {}
        }
    };
    tokio::time::timeout(Duration::from_secs(30), found)
        .await
        .expect("a trace of three members");
}

/// Catches: a member does not start, or becomes slow, because its collector is missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_does_not_need_its_collector() {
    let setup = Setup::default()
        .flag("--enable-distributed-tracing")
        .flag("--distributed-tracing-address=127.0.0.1:1")
        .flag("--unsafe-no-fsync")
        .flag("--distributed-tracing-sampling-rate=1000000");
    let cluster = setup.start(1).await;
    let mut client = cluster.client().await;
    // More spans than the queue holds.
    for _ in 0..2500 {
        client.put("key", "value", None).await.expect("the put succeeds");
    }
    let (_, metrics) = get(cluster.members[0].client_port, "/metrics").await.unwrap();
    let dropped = metrics
        .lines()
        .find_map(|line| line.strip_prefix("quorate_tracing_dropped_spans_total "));
    assert_ne!(dropped.expect("the metric exists"), "0");
}
