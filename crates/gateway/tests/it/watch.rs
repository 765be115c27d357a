//! Watch service.

use crate::support::{Server, put, within};
use etcd_client::{EventType, WatchFilterType, WatchOptions};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::mvccpb::Event;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Streaming};

/// A raw watch stream.
struct Stream {
    requests: mpsc::Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl Stream {
    async fn open(server: &Server) -> Stream {
        let (requests, receiver) = mpsc::channel(64);
        let responses = server
            .watch()
            .await
            .watch(ReceiverStream::new(receiver))
            .await
            .unwrap();
        Stream {
            requests,
            responses: responses.into_inner(),
        }
    }

    async fn ask(&self, request: RequestUnion) {
        let request = pb::WatchRequest {
            request_union: Some(request),
        };
        self.requests.send(request).await.unwrap();
    }

    async fn create(&self, request: pb::WatchCreateRequest) {
        self.ask(RequestUnion::CreateRequest(request)).await;
    }

    async fn next(&mut self) -> pb::WatchResponse {
        within(self.responses.message()).await.unwrap().unwrap()
    }
}

fn key(key: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.into(),
        ..Default::default()
    }
}

fn events(response: &pb::WatchResponse) -> Vec<String> {
    response
        .events
        .iter()
        .map(|event| {
            let event = Event::decode(event.clone()).unwrap();
            let kv = crate::support::kv(&event.kv);
            format!(
                "{:?} {} @{}",
                event.r#type(),
                String::from_utf8_lossy(&kv.key),
                kv.mod_revision
            )
        })
        .collect()
}

#[tokio::test]
async fn watchers_are_created_notified_and_canceled() {
    let server = Server::start().await;
    let mut kv = server.kv().await;
    let mut stream = Stream::open(&server).await;
    stream.create(key("a")).await;
    let created = stream.next().await;
    assert!(created.created && !created.canceled);
    assert_eq!((created.watch_id, created.header.unwrap().revision), (0, 1));
    assert_ne!(created.header.unwrap().member_id, 0);

    kv.put(put("b", "1")).await.unwrap();
    kv.put(put("a", "1")).await.unwrap();
    let notification = stream.next().await;
    assert_eq!(events(&notification), ["Put a @3"]);
    assert_eq!(notification.header.unwrap().revision, 3);

    stream
        .ask(RequestUnion::CancelRequest(pb::WatchCancelRequest {
            watch_id: 77,
        }))
        .await;
    stream
        .ask(RequestUnion::CancelRequest(pb::WatchCancelRequest {
            watch_id: 0,
        }))
        .await;
    let cancelled = stream.next().await;
    assert!(cancelled.canceled && !cancelled.created);
    assert_eq!((cancelled.watch_id, cancelled.header.unwrap().revision), (0, 3));
    server.stop().await;
}

#[tokio::test]
async fn history_is_sent_after_a_half_close() {
    let server = Server::start().await;
    let mut kv = server.kv().await;
    for value in ["1", "2", "3"] {
        kv.put(put("a", value)).await.unwrap();
    }
    let mut stream = Stream::open(&server).await;
    stream
        .create(pb::WatchCreateRequest {
            start_revision: 3,
            ..key("a")
        })
        .await;
    // The client half-closes the call and continues to receive.
    let (closed, _) = mpsc::channel(1);
    stream.requests = closed;
    assert!(stream.next().await.created);
    assert_eq!(events(&stream.next().await), ["Put a @3", "Put a @4"]);
    kv.put(put("a", "4")).await.unwrap();
    assert_eq!(events(&stream.next().await), ["Put a @5"]);
    server.stop().await;
}

#[tokio::test]
async fn compacted_watch_starts_cancel_only_the_watcher() {
    let server = Server::start().await;
    let mut kv = server.kv().await;
    for value in ["1", "2", "3"] {
        kv.put(put("a", value)).await.unwrap();
    }
    kv.compact(pb::CompactionRequest {
        revision: 4,
        physical: false,
    })
    .await
    .unwrap();
    let mut stream = Stream::open(&server).await;
    stream
        .create(pb::WatchCreateRequest {
            start_revision: 2,
            ..key("a")
        })
        .await;
    assert!(stream.next().await.created);
    let ended = stream.next().await;
    assert!(ended.canceled && ended.cancel_reason.is_empty());
    assert_eq!((ended.compact_revision, ended.header.unwrap().revision), (4, 0));
    stream.create(key("a")).await;
    assert!(stream.next().await.created);
    server.stop().await;
}

#[tokio::test]
async fn rejected_watchers_have_a_cancel_reason() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server).await;
    let requests = [
        (
            pb::WatchCreateRequest {
                start_revision: -1,
                ..key("a")
            },
            "etcdserver: mvcc: required revision has been compacted",
        ),
        (
            pb::WatchCreateRequest {
                range_end: "a".into(),
                ..key("b")
            },
            "mvcc: watcher range is empty",
        ),
    ];
    for (request, reason) in requests {
        stream.create(request).await;
        let rejected = stream.next().await;
        assert!(rejected.created && rejected.canceled);
        assert_eq!((rejected.watch_id, &rejected.cancel_reason[..]), (-1, reason));
    }
    for reason in ["", "mvcc: duplicate watch ID provided on the WatchStream"] {
        stream
            .create(pb::WatchCreateRequest {
                watch_id: 5,
                ..key("a")
            })
            .await;
        assert_eq!(stream.next().await.cancel_reason, reason);
    }
    server.stop().await;
}

#[tokio::test]
async fn progress_is_reported_for_the_whole_stream() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server).await;
    stream.create(key("a")).await;
    assert!(stream.next().await.created);
    server.kv().await.put(put("elsewhere", "1")).await.unwrap();
    stream
        .ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))
        .await;
    let progress = stream.next().await;
    assert_eq!(
        (
            progress.watch_id,
            progress.header.unwrap().revision,
            progress.events.len()
        ),
        (-1, 2, 0)
    );
    server.stop().await;
}

#[tokio::test]
async fn filters_and_previous_values_work_for_the_etcd_client() {
    let server = Server::start().await;
    let mut client = server.etcd().await;
    let options = WatchOptions::new()
        .with_prefix()
        .with_prev_key()
        .with_filters([WatchFilterType::NoPut]);
    let mut stream = client.watch("k/", Some(options)).await.unwrap();
    // The client hides the `created` response except for the first message.
    client.put("k/1", "before", None).await.unwrap();
    client.delete("k/1", None).await.unwrap();
    loop {
        let response = within(stream.message()).await.unwrap().unwrap();
        if response.created() {
            continue;
        }
        let event = &response.events()[0];
        assert_eq!(event.event_type(), EventType::Delete);
        assert_eq!(event.prev_kv().unwrap().value(), b"before");
        break;
    }
    server.stop().await;
}

#[tokio::test]
async fn large_revisions_are_fragmented_on_request() {
    let options = gateway::Options {
        request_bytes_max: 64 * 1024,
        ..Default::default()
    };
    let server = Server::with(options).await;
    let mut stream = Stream::open(&server).await;
    stream
        .create(pb::WatchCreateRequest {
            range_end: "l".into(),
            fragment: true,
            ..key("k")
        })
        .await;
    assert!(stream.next().await.created);
    let op = |number: u32| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("k{number:02}").into(),
            value: vec![7; 10_000].into(),
            ..Default::default()
        })),
    };
    let txn = pb::TxnRequest {
        success: (0..100).map(op).collect(),
        ..Default::default()
    };
    // Larger than the gateway accepts, so it is sent to the node directly.
    let caller = node::Caller::anonymous();
    server.node.keys().txn(txn, &caller).await.unwrap();
    let mut count = 0;
    let mut fragments = 0;
    loop {
        let response = stream.next().await;
        assert_eq!(response.header.unwrap().revision, 2);
        count += response.events.len();
        fragments += 1;
        if !response.fragment {
            break;
        }
    }
    assert_eq!(count, 100);
    assert!(fragments > 1);
    server.stop().await;
}

#[tokio::test]
async fn a_slow_stream_does_not_block_others() {
    let server = Server::start().await;
    let mut slow = Stream::open(&server).await;
    slow.create(pb::WatchCreateRequest {
        range_end: "l".into(),
        ..key("k")
    })
    .await;
    assert!(slow.next().await.created);
    let mut fast = Stream::open(&server).await;
    fast.create(pb::WatchCreateRequest {
        range_end: "l".into(),
        ..key("k")
    })
    .await;
    assert!(fast.next().await.created);
    let mut kv = server.kv().await;
    let value = vec![7; 256 * 1024];
    let mut received = 0;
    for _ in 0..100 {
        kv.put(pb::PutRequest {
            value: value.clone().into(),
            ..put("k", "")
        })
        .await
        .unwrap();
        received += fast.next().await.events.len();
    }
    assert_eq!(received, 100);
    // The slow stream must not lose events either.
    let mut received = 0;
    while received < 100 {
        received += slow.next().await.events.len();
    }
    server.stop().await;
}

#[tokio::test]
async fn tokens_are_ignored_if_authentication_is_disabled() {
    let server = Server::start().await;
    let (requests, receiver) = mpsc::channel(1);
    let mut request = Request::new(ReceiverStream::new(receiver));
    request
        .metadata_mut()
        .insert("token", "nonsense".parse().unwrap());
    let mut responses = server.watch().await.watch(request).await.unwrap().into_inner();
    let create = pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(key("a"))),
    };
    requests.send(create).await.unwrap();
    assert!(within(responses.message()).await.unwrap().unwrap().created);
    // On shutdown, the stream ends with an error.
    let serving = tokio::spawn(server.stop());
    let status = within(responses.message()).await.unwrap_err();
    assert_eq!(
        (status.code(), status.message()),
        (Code::Unavailable, "etcdserver: server stopped")
    );
    within(serving).await.unwrap();
}
