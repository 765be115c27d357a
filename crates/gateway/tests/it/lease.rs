//! Lease service.

use crate::support::{Server, get, put, rejection, within};
use bytes::Bytes;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http2::Builder;
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use prost::Message;
use std::convert::Infallible;
use tokio::net::TcpStream;
use tokio_stream::iter;
use tonic::Code;

#[tokio::test]
async fn revoking_a_lease_deletes_its_keys() {
    let server = Server::start().await;
    let (mut lease, mut kv) = (server.lease().await, server.kv().await);
    let granted = lease
        .lease_grant(pb::LeaseGrantRequest { ttl: 100, id: 7 })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        (granted.id, granted.ttl, granted.header.unwrap().revision),
        (7, 100, 1)
    );
    for key in ["a", "b"] {
        kv.put(pb::PutRequest {
            lease: 7,
            ..put(key, "1")
        })
        .await
        .unwrap();
    }
    let request = pb::LeaseTimeToLiveRequest { id: 7, keys: true };
    let mut alive = lease.lease_time_to_live(request).await.unwrap().into_inner();
    alive.keys.sort();
    assert_eq!(
        (alive.granted_ttl, alive.keys),
        (100, vec!["a".into(), "b".into()])
    );
    assert!(alive.ttl > 90);
    let leases = lease
        .lease_leases(pb::LeaseLeasesRequest {})
        .await
        .unwrap()
        .into_inner();
    assert_eq!(leases.leases, [pb::LeaseStatus { id: 7 }]);

    let revoked = lease
        .lease_revoke(pb::LeaseRevokeRequest { id: 7 })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(revoked.header.unwrap().revision, 4);
    assert_eq!(kv.range(get("a")).await.unwrap().into_inner().count, 0);
    let dead = lease.lease_time_to_live(request).await.unwrap().into_inner();
    assert_eq!((dead.id, dead.ttl, dead.granted_ttl), (7, -1, 0));
    server.stop().await;
}

#[tokio::test]
async fn keep_alives_are_ordered_and_unknown_leases_have_no_ttl() {
    let server = Server::start().await;
    let mut lease = server.lease().await;
    for id in [1, 2] {
        lease
            .lease_grant(pb::LeaseGrantRequest { ttl: 50 + id, id })
            .await
            .unwrap();
    }
    let requests = [2, 99, 1, 2].map(|id| pb::LeaseKeepAliveRequest { id });
    let mut responses = lease.lease_keep_alive(iter(requests)).await.unwrap().into_inner();
    let mut ttls = Vec::new();
    while let Some(response) = within(responses.message()).await.unwrap() {
        assert!(response.header.is_some());
        ttls.push((response.id, response.ttl));
    }
    assert_eq!(ttls, [(2, 52), (99, 0), (1, 51), (2, 52)]);
    server.stop().await;
}

#[tokio::test]
async fn leases_expire_without_keep_alives() {
    let server = Server::start().await;
    let (mut lease, mut kv) = (server.lease().await, server.kv().await);
    let granted = lease
        .lease_grant(pb::LeaseGrantRequest { ttl: 1, id: 0 })
        .await
        .unwrap()
        .into_inner();
    assert!(granted.id > 0);
    kv.put(pb::PutRequest {
        lease: granted.id,
        ..put("a", "1")
    })
    .await
    .unwrap();
    let mut client = server.etcd().await;
    let mut watch = client.watch("a", None).await.unwrap();
    loop {
        let response = within(watch.message()).await.unwrap().unwrap();
        if !response.events().is_empty() {
            assert_eq!(response.events()[0].event_type(), etcd_client::EventType::Delete);
            break;
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn errors_have_etcds_codes_and_messages() {
    let server = Server::start().await;
    let mut lease = server.lease().await;
    lease
        .lease_grant(pb::LeaseGrantRequest { ttl: 100, id: 7 })
        .await
        .unwrap();
    assert_eq!(
        rejection(lease.lease_grant(pb::LeaseGrantRequest { ttl: 100, id: 7 }).await),
        (
            Code::FailedPrecondition,
            "etcdserver: lease already exists".into()
        )
    );
    assert_eq!(
        rejection(
            lease
                .lease_grant(pb::LeaseGrantRequest {
                    ttl: 9_000_000_001,
                    id: 0
                })
                .await
        ),
        (Code::OutOfRange, "etcdserver: too large lease TTL".into())
    );
    assert_eq!(
        rejection(lease.lease_revoke(pb::LeaseRevokeRequest { id: 8 }).await),
        (Code::NotFound, "etcdserver: requested lease not found".into())
    );
    server.stop().await;
}

/// grpc-go clients send each message in a frame of its own. The HTTP/2 library closes connections on which too many of
/// them wait.
#[tokio::test]
async fn a_burst_of_keep_alives_does_not_end_the_connection() {
    const BURST: usize = 40_000;
    let server = Server::start().await;
    let mut lease = server.lease().await;
    lease
        .lease_grant(pb::LeaseGrantRequest { ttl: 100, id: 7 })
        .await
        .unwrap();
    let stream = TcpStream::connect(server.address).await.unwrap();
    let (mut sender, connection) = Builder::new(TokioExecutor::new())
        .handshake(TokioIo::new(stream))
        .await
        .unwrap();
    let connection = tokio::spawn(connection);
    let message = pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec();
    let mut frame = vec![0, 0, 0, 0, message.len() as u8];
    frame.extend(message);
    let frame = Bytes::from(frame);
    let frames = (0..BURST).map(move |_| Ok::<_, Infallible>(Frame::data(frame.clone())));
    let request = http::Request::post("http://localhost/etcdserverpb.Lease/LeaseKeepAlive")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(StreamBody::new(iter(frames)))
        .unwrap();
    let response = within(sender.send_request(request)).await.unwrap();
    let collected = within(response.into_body().collect()).await.unwrap();
    assert_eq!(collected.trailers().unwrap()["grpc-status"], "0");
    let mut body = collected.to_bytes();
    let mut responses = 0;
    while !body.is_empty() {
        let len = u32::from_be_bytes(body[1..5].try_into().unwrap()) as usize;
        let response = pb::LeaseKeepAliveResponse::decode(&body[5..5 + len]).unwrap();
        assert_eq!((response.id, response.ttl), (7, 100));
        body = body.slice(5 + len..);
        responses += 1;
    }
    assert_eq!(responses, BURST);
    assert!(!connection.is_finished());
    server.stop().await;
}
