//! Key-value service.

use crate::support::{CLUSTER, MEMBER, Server, get, kv, pairs, put, range, rejection};
use bytes::Bytes;
use etcd_client::{Compare, CompareOp, GetOptions, PutOptions, SortOrder, SortTarget, Txn, TxnOp};
use futures::TryStreamExt;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::range_request;
use tonic::Code;

#[tokio::test]
async fn keys_are_read_with_their_history_and_a_full_header() {
    let server = Server::start().await;
    let mut client = server.kv().await;

    let first = client.put(put("a", "1")).await.unwrap().into_inner();
    let header = first.header.unwrap();
    assert_eq!(
        (header.cluster_id, header.member_id, header.revision),
        (CLUSTER, MEMBER, 2)
    );
    assert!(header.raft_term > 0);
    assert!(first.prev_kv.is_empty());

    let again = pb::PutRequest {
        prev_kv: true,
        ..put("a", "2")
    };
    let second = client.put(again).await.unwrap().into_inner();
    assert_eq!(second.header.unwrap().revision, 3);
    assert_eq!(kv(&second.prev_kv).value, "1");

    let now = client.range(get("a")).await.unwrap().into_inner();
    let found = kv(&now.kvs[0]);
    assert_eq!(
        (found.create_revision, found.mod_revision, found.version),
        (2, 3, 2)
    );
    assert_eq!((now.count, now.more, now.header.unwrap().revision), (1, false, 3));

    let before = pb::RangeRequest {
        revision: 2,
        ..get("a")
    };
    assert_eq!(
        pairs(&client.range(before).await.unwrap().into_inner().kvs),
        ["a=1"]
    );
    server.stop().await;
}

#[tokio::test]
async fn range_options_are_applied() {
    let server = Server::start().await;
    let mut client = server.etcd().await;
    for (key, value) in [("b", "1"), ("a", "3"), ("c", "2")] {
        client.put(key, value, None).await.unwrap();
    }
    let all = GetOptions::new().with_range("z");
    let keys = |response: etcd_client::GetResponse| -> Vec<String> {
        response
            .kvs()
            .iter()
            .map(|kv| kv.key_str().unwrap().to_owned())
            .collect()
    };

    let limited = client.get("a", Some(all.clone().with_limit(2))).await.unwrap();
    assert_eq!((limited.count(), limited.more()), (3, true));
    assert_eq!(keys(limited), ["a", "b"]);

    let by_value = all.clone().with_sort(SortTarget::Value, SortOrder::Descend);
    assert_eq!(
        keys(client.get("a", Some(by_value)).await.unwrap()),
        ["a", "c", "b"]
    );

    let counted = client
        .get("a", Some(all.clone().with_count_only()))
        .await
        .unwrap();
    assert_eq!((counted.count(), counted.kvs().len()), (3, 0));

    let stripped = client.get("a", Some(all.with_keys_only())).await.unwrap();
    assert!(stripped.kvs().iter().all(|kv| kv.value().is_empty()));

    let serializable = GetOptions::new().with_serializable();
    assert_eq!(
        client.get("a", Some(serializable)).await.unwrap().kvs()[0].value(),
        b"3"
    );
    server.stop().await;
}

#[tokio::test]
async fn deletes_return_the_deleted_keys() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    for key in ["a", "b", "c"] {
        client.put(put(key, "x")).await.unwrap();
    }
    let request = pb::DeleteRangeRequest {
        key: "a".into(),
        range_end: "c".into(),
        prev_kv: true,
    };
    let deleted = client.delete_range(request.clone()).await.unwrap().into_inner();
    assert_eq!(
        (deleted.deleted, pairs(&deleted.prev_kvs)),
        (2, vec!["a=x".to_owned(), "b=x".to_owned()])
    );
    assert_eq!(deleted.header.unwrap().revision, 5);
    let nothing = client.delete_range(request).await.unwrap().into_inner();
    assert_eq!((nothing.deleted, nothing.header.unwrap().revision), (0, 5));
    server.stop().await;
}

#[tokio::test]
async fn transactions_execute_one_branch_in_one_revision() {
    let server = Server::start().await;
    let mut client = server.etcd().await;
    let txn = |value: &'static str| {
        Txn::new()
            .when([Compare::value("a", CompareOp::Equal, value)])
            .and_then([
                TxnOp::put("a", "then", None),
                TxnOp::put("b", "then", None),
                TxnOp::get("a", None),
            ])
            .or_else([TxnOp::put("a", "else", Some(PutOptions::new().with_prev_key()))])
    };
    let missed = client.txn(txn("else")).await.unwrap();
    assert!(!missed.succeeded());
    let hit = client.txn(txn("else")).await.unwrap();
    assert!(hit.succeeded());
    assert_eq!(hit.header().unwrap().revision(), 3);
    assert_eq!(hit.op_responses().len(), 3);
    let both = client
        .get("a", Some(GetOptions::new().with_range("c")))
        .await
        .unwrap();
    assert!(
        both.kvs()
            .iter()
            .all(|kv| kv.mod_revision() == 3 && kv.value() == b"then")
    );
    server.stop().await;
}

#[tokio::test]
async fn errors_have_etcds_codes_and_messages() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    client.put(put("a", "1")).await.unwrap();

    let empty = rejection(client.put(put("", "1")).await);
    assert_eq!(
        empty,
        (Code::InvalidArgument, "etcdserver: key is not provided".into())
    );
    let future = rejection(
        client
            .range(pb::RangeRequest {
                revision: 100,
                ..get("a")
            })
            .await,
    );
    assert_eq!(
        future,
        (
            Code::OutOfRange,
            "etcdserver: mvcc: required revision is a future revision".into()
        )
    );
    let sort = rejection(
        client
            .range(pb::RangeRequest {
                sort_order: 9,
                ..get("a")
            })
            .await,
    );
    assert_eq!(
        sort,
        (Code::InvalidArgument, "etcdserver: invalid sort option".into())
    );
    let lease = rejection(
        client
            .put(pb::PutRequest {
                lease: 7,
                ..put("a", "1")
            })
            .await,
    );
    assert_eq!(
        lease,
        (Code::NotFound, "etcdserver: requested lease not found".into())
    );
    let absent = rejection(
        client
            .put(pb::PutRequest {
                ignore_value: true,
                ..put("new", "")
            })
            .await,
    );
    assert_eq!(
        absent,
        (Code::InvalidArgument, "etcdserver: key not found".into())
    );

    let op = |key: &'static str| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(put(key, "x"))),
    };
    let twice = pb::TxnRequest {
        success: vec![op("k"), op("k")],
        ..Default::default()
    };
    assert_eq!(
        rejection(client.txn(twice).await),
        (
            Code::InvalidArgument,
            "etcdserver: duplicate key given in txn request".into()
        )
    );
    let many = pb::TxnRequest {
        success: vec![op("k"); 129],
        ..Default::default()
    };
    assert_eq!(
        rejection(client.txn(many).await),
        (
            Code::InvalidArgument,
            "etcdserver: too many operations in txn request".into()
        )
    );
    server.stop().await;
}

#[tokio::test]
async fn compacted_revisions_cannot_be_read() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    for value in ["1", "2", "3"] {
        client.put(put("a", value)).await.unwrap();
    }
    let compact = pb::CompactionRequest {
        revision: 3,
        physical: true,
    };
    let response = client.compact(compact).await.unwrap().into_inner();
    assert_eq!(response.header.unwrap().revision, 4);
    let compacted = (
        Code::OutOfRange,
        "etcdserver: mvcc: required revision has been compacted".to_owned(),
    );
    assert_eq!(
        rejection(
            client
                .range(pb::RangeRequest {
                    revision: 2,
                    ..get("a")
                })
                .await
        ),
        compacted
    );
    assert_eq!(rejection(client.compact(compact).await), compacted);
    let kept = client
        .range(pb::RangeRequest {
            revision: 3,
            ..get("a")
        })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(pairs(&kept.kvs), ["a=2"]);
    server.stop().await;
}

#[tokio::test]
async fn too_large_requests_and_messages_are_rejected() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    let sized = |bytes: usize| pb::PutRequest {
        value: vec![7; bytes].into(),
        ..put("big", "")
    };
    client.put(sized(1024 * 1024)).await.unwrap();
    assert_eq!(
        rejection(client.put(sized(1600 * 1024)).await),
        (Code::InvalidArgument, "etcdserver: request is too large".into())
    );
    let (code, text) = rejection(client.put(sized(3 * 1024 * 1024)).await);
    assert_eq!(code, Code::ResourceExhausted);
    assert!(
        text.starts_with("grpc: received message larger than max (") && text.ends_with(" vs. 2097152)"),
        "{text}"
    );
    // The connection is still usable.
    client.put(put("small", "1")).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn range_streams_return_the_same_range_in_chunks() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    for number in 0..57 {
        let request = pb::PutRequest {
            key: format!("k{number:03}").into(),
            ..put("", "v")
        };
        client.put(request).await.unwrap();
    }
    let whole = client.range(range("k", "l")).await.unwrap().into_inner();
    for limit in [0, 1, 10, 25, 57, 100] {
        let request = pb::RangeRequest {
            limit,
            ..range("k", "l")
        };
        let chunks: Vec<_> = client
            .range_stream(request.clone())
            .await
            .unwrap()
            .into_inner()
            .try_collect()
            .await
            .unwrap();
        let chunks: Vec<pb::RangeResponse> = chunks
            .into_iter()
            .map(|chunk| chunk.range_response.unwrap())
            .collect();
        let (last, first) = chunks.split_last().unwrap();
        assert!(
            first
                .iter()
                .all(|chunk| chunk.header.is_none() && chunk.count == 0 && !chunk.more)
        );
        let expected = client.range(request).await.unwrap().into_inner();
        assert_eq!(
            chunks
                .iter()
                .flat_map(|chunk| chunk.kvs.clone())
                .collect::<Vec<_>>(),
            expected.kvs
        );
        assert_eq!(
            (last.count, last.more, last.header),
            (whole.count, expected.more, whole.header),
            "limit {limit}"
        );
    }
    let count_only = pb::RangeRequest {
        count_only: true,
        ..range("k", "l")
    };
    let chunks: Vec<_> = client
        .range_stream(count_only)
        .await
        .unwrap()
        .into_inner()
        .try_collect()
        .await
        .unwrap();
    let only = chunks[0].range_response.as_ref().unwrap();
    assert_eq!(
        (chunks.len(), only.count, only.kvs.len(), only.more),
        (1, 57, 0, false)
    );

    let sorted = pb::RangeRequest {
        sort_order: range_request::SortOrder::Descend.into(),
        ..range("k", "l")
    };
    assert_eq!(
        rejection(client.range_stream(sorted).await),
        (
            Code::Unimplemented,
            "RangeStream does not support custom sort orders".into()
        )
    );
    server.stop().await;
}

/// etcd sorts in ascending order if only the sort target is set. A stream that ignores the target returns the keys in
/// key order.
#[tokio::test]
async fn range_streams_sorted_by_value_are_sorted_and_chunked() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    for (key, first) in [("k1", "c"), ("k2", "a"), ("k3", "b")] {
        let request = pb::PutRequest {
            value: (first.to_owned() + &"x".repeat(1_000_000)).into(),
            ..put(key, "")
        };
        client.put(request).await.unwrap();
    }
    let by_value = pb::RangeRequest {
        sort_target: range_request::SortTarget::Value.into(),
        ..range("k", "l")
    };
    let expected = client.range(by_value.clone()).await.unwrap().into_inner();
    let chunks: Vec<_> = client
        .range_stream(by_value)
        .await
        .unwrap()
        .into_inner()
        .map_ok(|chunk| chunk.range_response.unwrap())
        .try_collect()
        .await
        .unwrap();
    assert_eq!(chunks.len(), 2);
    assert_eq!((chunks[0].count, &chunks[0].header), (0, &None));
    assert_eq!((chunks[1].count, &chunks[1].header), (3, &expected.header));
    let kvs: Vec<_> = chunks.into_iter().flat_map(|chunk| chunk.kvs).collect();
    assert!(kvs == expected.kvs, "other keys, or another order");
    server.stop().await;
}

#[tokio::test]
async fn range_streams_have_chunks_of_limited_size() {
    let server = Server::start().await;
    crate::json::fill(&server, 200, 1).await;
    let mut client = server.kv().await;
    for key in ["l1", "l2", "l3", "l4", "l5", "l6"] {
        let request = pb::PutRequest {
            value: vec![0; 1_000_000].into(),
            ..put(key, "")
        };
        client.put(request).await.unwrap();
    }
    let mut chunks = client.range_stream(range("k", "m")).await.unwrap().into_inner();
    let mut keys = 0;
    while let Some(chunk) = chunks.try_next().await.unwrap() {
        let kvs = chunk.range_response.unwrap().kvs;
        let bytes: usize = kvs.iter().map(Bytes::len).sum();
        assert!(bytes < 1536 * 1024 + 1_000_100, "a chunk of {bytes} bytes");
        keys += kvs.len();
    }
    assert_eq!(keys, 206);
    server.stop().await;
}
