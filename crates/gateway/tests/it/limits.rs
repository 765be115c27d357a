//! Requests that would do too much work.

use crate::support::{Server, enable_auth, put, rejection};
use model::pb::etcdserverpb as pb;
use tonic::Code;

/// 77 kB for 4,032 comparisons, each of which visits all keys.
fn attack() -> pb::TxnRequest {
    let compare = pb::Compare {
        key: "a/".into(),
        range_end: "a0".into(),
        ..Default::default()
    };
    let nested = pb::TxnRequest {
        compare: vec![compare; 64],
        ..Default::default()
    };
    let op = pb::RequestOp {
        request: Some(pb::request_op::Request::RequestTxn(nested)),
    };
    pb::TxnRequest {
        success: vec![op; 63],
        ..Default::default()
    }
}

#[tokio::test]
async fn transactions_that_visit_too_many_keys_are_rejected() {
    let server = Server::start().await;
    let mut kv = server.kv().await;
    // Few keys: the attack visits fewer than a million.
    kv.put(put("a/", "")).await.unwrap();
    kv.txn(attack()).await.unwrap();
    for part in 0..10 {
        let puts = (0..100).map(|key| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                key: format!("a/{part}/{key}").into(),
                ..Default::default()
            })),
        });
        let txn = pb::TxnRequest {
            success: puts.collect(),
            ..Default::default()
        };
        kv.txn(txn).await.unwrap();
    }
    let (code, message) = rejection(kv.txn(attack()).await);
    assert_eq!(code, Code::InvalidArgument);
    assert!(
        message.starts_with("etcdserver: txn request visits too many keys"),
        "{message}"
    );

    // Users without permission do not learn how many keys there are.
    enable_auth(&server).await;
    let anonymous = rejection(kv.txn(attack()).await);
    assert_eq!(
        anonymous,
        (Code::InvalidArgument, "etcdserver: user name is empty".into())
    );
    server.stop().await;
}
