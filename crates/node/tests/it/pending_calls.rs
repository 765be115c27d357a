//! Calls whose results their connection polls.

use crate::cluster::{Cluster, eventually, get, put, within};
use model::pb::etcdserverpb as pb;
use model::{RequestKind, Response};
use node::{CallResult, Caller, Error, Handle, PendingCalls, Proposal};
use prost::Message;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

/// Encodes and checks a put of `value` to the key `a`.
fn proposal(node: &Handle, value: &'static str) -> Proposal {
    let put = pb::PutRequest {
        key: "a".into(),
        value: value.into(),
        ..Default::default()
    };
    let request = node.decode_request(RequestKind::Put, &put.encode_to_vec(), &Caller::anonymous());
    node.check_request(request.unwrap().unwrap()).unwrap()
}

/// Calls with names.
type TestCalls = PendingCalls<&'static str, &'static str>;

/// Polls until `count` calls have ended.
async fn results(calls: &mut TestCalls, count: usize) -> Vec<CallResult<&'static str, &'static str>> {
    let mut results = Vec::new();
    let polled = poll_fn(|cx| {
        calls.poll(cx, &mut results);
        match results.len() < count {
            true => Poll::Pending,
            false => Poll::Ready(()),
        }
    });
    within(polled).await;
    results
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_of_a_batch_see_earlier_writes() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let mut calls: TestCalls = node.pending_calls();
    calls.propose(1, proposal(node, "1"), None, "put");
    calls.end_batch();
    match &results(&mut calls, 1).await[..] {
        [CallResult::Applied("put", Ok(Response::Put(response)))] => {
            assert_eq!(response.header.as_ref().unwrap().revision, 2);
        }
        _ => panic!("not the response to the put"),
    }
    for key in ["a", "b"] {
        calls.confirm_read(None, key);
    }
    calls.end_batch();
    let mut found = Vec::new();
    for result in results(&mut calls, 2).await {
        let CallResult::Confirmed(key, Ok(permit)) = result else {
            panic!("not a confirmed read");
        };
        let request = pb::RangeRequest {
            key: key.into(),
            ..Default::default()
        };
        let response = node
            .keys()
            .range_now(&permit, &request, &Caller::anonymous())
            .unwrap();
        found.push((key, response.count));
    }
    assert_eq!(found, [("a", 1), ("b", 0)]);
}

/// Otherwise a client that disconnects could still write seconds later.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_proposals_are_not_written() {
    let mut cluster = Cluster::start(3).await;
    let survivor = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != survivor.member_id().0).collect();
    put(&survivor, "a", "1").await.unwrap();
    for id in &others {
        cluster.stop(*id).await;
    }
    eventually("the end of leadership", async || survivor.leader().is_none()).await;

    let mut calls: TestCalls = survivor.pending_calls();
    calls.propose(1, proposal(&survivor, "2"), None, "cancelled");
    assert_eq!(calls.cancel(1), Some("cancelled"));
    assert_eq!(calls.cancel(1), None);
    calls.propose(2, proposal(&survivor, "3"), None, "disconnected");
    drop(calls);
    for id in others {
        cluster.run(id, |_| {});
    }
    put(&survivor, "b", "1").await.unwrap();
    assert_eq!(get(&survivor, "a").await, Ok(Some("1".into())));
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_end_at_their_clients_deadlines() {
    let mut cluster = Cluster::start(2).await;
    let survivor = cluster.leader().await;
    cluster.stop(3 - survivor.member_id().0).await;
    eventually("the end of leadership", async || survivor.leader().is_none()).await;

    let mut calls: TestCalls = survivor.pending_calls();
    let timeout = |millis| Some(Duration::from_millis(millis));
    calls.propose(1, proposal(&survivor, "1"), timeout(30), "put");
    calls.confirm_read(timeout(20), "get");
    calls.propose(2, proposal(&survivor, "2"), timeout(10_000), "patient");
    calls.end_batch();
    let ended = results(&mut calls, 2)
        .await
        .into_iter()
        .map(|result| match result {
            CallResult::Applied(call, result) => (call, result.err()),
            CallResult::Confirmed(call, result) => (call, result.err()),
        });
    let mut ended: Vec<_> = ended.collect();
    ended.sort_by_key(|(call, _)| *call);
    let late = || Some(Error::DeadlineExceeded);
    assert_eq!(ended, [("get", late()), ("put", late())]);
    assert_eq!(calls.cancel(2), Some("patient"));
}
