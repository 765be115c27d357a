//! Tests of watches that resume after a lost connection, and of lease keep-alives.

use crate::server::{Behavior, FakeServer, WatchScript};
use bytes::Bytes;
use model::Rejection;
use prost::Message;
use rpc_client::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use rpc_client::pb::mvccpb;
use rpc_client::{Client, Error, Lapse, Options, Session};
use std::time::Duration;
use tonic::Code;

fn response(revision: i64, events: &[i64]) -> WatchResponse {
    let event = |modified: &i64| {
        let kv = mvccpb::KeyValue {
            key: "k".into(),
            mod_revision: *modified,
            ..Default::default()
        };
        let event = mvccpb::Event {
            kv: kv.encode_to_vec().into(),
            ..Default::default()
        };
        Bytes::from(event.encode_to_vec())
    };
    WatchResponse {
        header: Some(ResponseHeader {
            revision,
            ..Default::default()
        }),
        events: events.iter().map(event).collect(),
        ..Default::default()
    }
}

fn created(revision: i64) -> WatchResponse {
    WatchResponse {
        created: true,
        ..response(revision, &[])
    }
}

fn script(breaks: bool, responses: &[WatchResponse]) -> WatchScript {
    WatchScript {
        responses: responses.to_vec(),
        breaks,
    }
}

async fn start(watches: impl IntoIterator<Item = WatchScript>) -> (FakeServer, Client) {
    let server = FakeServer::start([]).await;
    server.state.lock().unwrap().watches.extend(watches);
    let client = Client::connect(Options {
        endpoints: vec![server.endpoint.clone()],
        ..Default::default()
    });
    (server.clone(), client.await.unwrap())
}

fn starts(server: &FakeServer) -> Vec<i64> {
    let created = &server.state.lock().unwrap().created;
    created.iter().map(|request| request.start_revision).collect()
}

#[tokio::test]
async fn a_watch_resumes_after_the_last_received_revision() {
    let (server, client) = start([
        script(true, &[created(5), response(7, &[6, 7])]),
        // A progress notification advances the revision, too.
        script(true, &[created(9), response(10, &[])]),
        script(true, &[created(9)]),
        script(false, &[created(12), response(12, &[12])]),
    ])
    .await;
    let mut watcher = client.watch(WatchCreateRequest {
        progress_notify: true,
        ..Default::default()
    });
    let mut received = Vec::new();
    while received.last() != Some(&(12, 1)) {
        let response = watcher.next().await.unwrap();
        received.push((response.header.unwrap().revision, response.events.len()));
    }
    assert_eq!(
        received,
        [(5, 0), (7, 2), (9, 0), (10, 0), (9, 0), (12, 0), (12, 1)]
    );
    assert_eq!(starts(&server), [0, 8, 11, 11]);
}

#[tokio::test]
async fn a_watch_without_events_resumes_from_its_creation() {
    let (server, client) = start([
        script(true, &[created(5)]),
        script(false, &[created(8), response(6, &[6])]),
    ])
    .await;
    let mut watcher = client.watch(WatchCreateRequest::default());
    while watcher.next().await.unwrap().events.is_empty() {}
    assert_eq!(starts(&server), [0, 5]);
}

/// Fault: a quiet watch resumes at a revision that is long compacted, or its user sees reports that it did not ask for.
#[tokio::test]
async fn a_quiet_watch_resumes_after_the_last_progress_report() {
    let (server, client) = start([
        script(false, &[created(5)]),
        script(false, &[created(30), response(31, &[31])]),
    ])
    .await;
    {
        let mut state = server.state.lock().unwrap();
        state.reports.extend([10, 20]);
        state.breaks_after_reports = true;
    }
    let mut watcher = client.watch(WatchCreateRequest::default());
    assert_eq!(watcher.next().await.unwrap(), created(5));
    watcher.request_progress().await;
    let report = watcher.next().await.unwrap();
    assert_eq!((report.watch_id, report.header.unwrap().revision), (-1, 10));
    assert_eq!(watcher.next().await.unwrap(), created(30));
    assert_eq!(starts(&server), [0, 21]);
}

/// Fault: a report overtakes events, the connection breaks, and the watch skips them.
#[tokio::test]
async fn premature_progress_reports_do_not_move_a_watch() {
    let (server, client) = start([script(false, &[created(20)]), script(false, &[created(30)])]).await;
    {
        let mut state = server.state.lock().unwrap();
        state.reports.push_back(20);
        state.reports_prematurely = true;
        state.breaks_after_reports = true;
    }
    let mut watcher = client.watch(WatchCreateRequest {
        start_revision: 3,
        ..Default::default()
    });
    assert_eq!(watcher.next().await.unwrap(), created(20));
    watcher.request_progress().await;
    assert_eq!(watcher.next().await.unwrap().watch_id, -1);
    assert_eq!(watcher.next().await.unwrap(), created(30));
    assert_eq!(starts(&server), [3, 3]);
}

#[tokio::test]
async fn fragments_are_merged_into_one_response() {
    let fragment_of = |events: &[i64]| WatchResponse {
        fragment: true,
        ..response(9, events)
    };
    let (server, client) = start([
        // If the connection breaks between fragments, the server sends all of them again.
        script(true, &[created(5), fragment_of(&[8])]),
        script(
            false,
            &[
                created(9),
                fragment_of(&[8]),
                fragment_of(&[8]),
                response(9, &[9]),
            ],
        ),
    ])
    .await;
    let mut watcher = client.watch(WatchCreateRequest::default());
    let whole = loop {
        let response = watcher.next().await.unwrap();
        if !response.created {
            break response;
        }
    };
    assert_eq!((whole.events.len(), whole.fragment), (3, false));
    assert_eq!(starts(&server), [0, 5]);
}

#[tokio::test]
async fn a_compacted_start_revision_ends_a_watch() {
    let canceled = WatchResponse {
        canceled: true,
        compact_revision: 9,
        ..response(0, &[])
    };
    let (_server, client) = start([script(false, &[created(12), canceled])]).await;
    let mut watcher = client.watch(WatchCreateRequest::default());
    watcher.next().await.unwrap();
    let error = watcher.next().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "etcdserver: mvcc: required revision has been compacted"
    );
    assert!(matches!(error, Error::WatchEnded(response) if response.compact_revision == 9));
}

#[tokio::test]
async fn a_lease_is_renewed_three_times_per_ttl_until_it_expires() {
    let (server, client) = start([]).await;
    server.state.lock().unwrap().ttls.extend([3, 3, 0]);
    let mut keep_alive = client.keep_alive(7);
    let begin = tokio::time::Instant::now();
    assert_eq!(keep_alive.next().await.unwrap().unwrap().ttl, 3);
    assert_eq!(keep_alive.next().await.unwrap().unwrap().ttl, 3);
    assert!(begin.elapsed() >= Duration::from_secs(1));
    assert!(keep_alive.next().await.unwrap().is_none());
}

#[tokio::test]
async fn a_session_detects_the_expiry_of_its_lease() {
    let (server, client) = start([]).await;
    server.state.lock().unwrap().ttls.extend([1]);
    let session = Session::begin(&client, 1).await.unwrap();
    session.expired().await;
    session.expired().await;
    assert!(session.close().await.is_ok());
    assert_eq!(server.requests(), ["grant -", "revoke -"]);
}

#[tokio::test]
async fn a_session_tells_why_its_lease_was_not_renewed() {
    let lapse = async |renewal: Behavior| {
        let (server, client) = start([]).await;
        server.state.lock().unwrap().renewals.extend(vec![renewal; 1000]);
        let session = Session::begin(&client, 3).await.unwrap();
        session.expired().await;
        session.lapse(Duration::ZERO).unwrap()
    };
    let denied = Rejection::PermissionDenied;
    let lapses = tokio::join!(
        lapse(Behavior::Respond),
        lapse(Behavior::Hang),
        lapse(Behavior::Reject(Code::PermissionDenied, denied.message())),
    );
    assert!(
        matches!(&lapses, (Lapse::Gone, Lapse::Unanswered, Lapse::Failed(error)) if error.is(denied)),
        "{lapses:?}"
    );
}
