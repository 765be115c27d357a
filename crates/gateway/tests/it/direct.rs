//! Calls that their connection answers itself must have the same responses as those that the services answer.

use crate::support::{Server, enable_auth, get, put, range, within};
use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, Request};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use prost::Message;
use std::convert::Infallible;
use tokio::net::TcpStream;
use tonic::{Code, Status};

type Body = StreamBody<stream::Iter<std::vec::IntoIter<Result<Frame<Bytes>, Infallible>>>>;

/// Everything that a client sees of a response.
#[derive(PartialEq, Debug)]
pub(crate) struct Response {
    headers: HeaderMap,
    /// Code and message of a failed call. Its header can encode the same message in several ways.
    pub error: Option<(Code, String)>,
    message: Bytes,
    trailers: Option<HeaderMap>,
}

pub(crate) struct Client {
    connection: SendRequest<Body>,
    /// Requests that arrive in several frames are left to the services.
    frames: usize,
    pub token: Option<String>,
}

impl Client {
    /// Connects. Each request is sent in this number of frames.
    pub(crate) async fn connect(server: &Server, frames: usize) -> Client {
        let socket = TcpStream::connect(server.address).await.unwrap();
        let (connection, driver) = handshake(TokioExecutor::new(), TokioIo::new(socket))
            .await
            .unwrap();
        tokio::spawn(driver);
        Client {
            connection,
            frames,
            token: None,
        }
    }

    pub(crate) async fn call(&mut self, method: &str, message: &[u8]) -> Response {
        let mut body = vec![0];
        body.extend_from_slice(&(message.len() as u32).to_be_bytes());
        body.extend_from_slice(message);
        let frame_len = body.len().div_ceil(self.frames);
        let frames: Vec<_> = body
            .chunks(frame_len)
            .map(|part| Ok(Frame::data(Bytes::copy_from_slice(part))))
            .collect();
        let mut request = Request::post(format!("http://localhost/etcdserverpb.KV/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let request = request.body(StreamBody::new(stream::iter(frames))).unwrap();
        let response = within(self.connection.send_request(request)).await.unwrap();
        let (mut parts, body) = response.into_parts();
        let error = Status::from_header_map(&parts.headers);
        parts.headers.remove("grpc-message");
        let body = within(body.collect()).await.unwrap();
        Response {
            headers: parts.headers,
            error: error.map(|status| (status.code(), status.message().to_owned())),
            trailers: body.trailers().cloned(),
            message: body.to_bytes(),
        }
    }
}

fn op(request: pb::request_op::Request) -> pb::RequestOp {
    pb::RequestOp {
        request: Some(request),
    }
}

/// A put if the key has this version, otherwise a get.
fn compare_and_swap(version: i64) -> pb::TxnRequest {
    use pb::request_op::Request as Op;
    pb::TxnRequest {
        compare: vec![pb::Compare {
            key: "a/1".into(),
            target_union: Some(pb::compare::TargetUnion::Version(version)),
            ..Default::default()
        }],
        success: vec![op(Op::RequestPut(put("a/1", "swapped")))],
        failure: vec![op(Op::RequestRange(get("a/1")))],
    }
}

pub(crate) fn requests() -> Vec<(&'static str, Vec<u8>)> {
    let with_previous = pb::PutRequest {
        prev_kv: true,
        ..put("a/1", "two")
    };
    let large = pb::PutRequest {
        key: "a/large".into(),
        value: vec![b'x'; 9000].into(),
        ..Default::default()
    };
    let unknown_lease = pb::PutRequest {
        lease: 77,
        ..put("a/1", "")
    };
    let value_to_keep = pb::PutRequest {
        ignore_value: true,
        ..put("a/1", "x")
    };
    let serializable = pb::RangeRequest {
        serializable: true,
        ..get("a/1")
    };
    let old = pb::RangeRequest {
        revision: 2,
        ..get("a/1")
    };
    let future = pb::RangeRequest {
        revision: 1000,
        ..get("a/1")
    };
    let keys_only = pb::RangeRequest {
        keys_only: true,
        ..get("a/1")
    };
    let count = pb::RangeRequest {
        count_only: true,
        ..range("a/", "a0")
    };
    let unsorted = pb::RangeRequest {
        sort_order: 9,
        ..get("a/1")
    };
    let delete = pb::DeleteRangeRequest {
        key: "a/".into(),
        range_end: "a0".into(),
        prev_kv: true,
    };
    let twice = pb::TxnRequest {
        success: vec![op(pb::request_op::Request::RequestPut(put("a/1", ""))); 2],
        ..Default::default()
    };
    let reads = pb::TxnRequest {
        success: vec![op(pb::request_op::Request::RequestRange(get("a/1")))],
        ..Default::default()
    };
    vec![
        ("Put", put("a/1", "one").encode_to_vec()),
        ("Put", with_previous.encode_to_vec()),
        ("Put", large.encode_to_vec()),
        ("Put", put("", "").encode_to_vec()),
        ("Put", unknown_lease.encode_to_vec()),
        ("Put", value_to_keep.encode_to_vec()),
        ("Put", b"\x0a\x09short".to_vec()),
        ("Range", get("a/1").encode_to_vec()),
        ("Range", get("a/large").encode_to_vec()),
        ("Range", get("missing").encode_to_vec()),
        ("Range", get("").encode_to_vec()),
        ("Range", serializable.encode_to_vec()),
        ("Range", old.encode_to_vec()),
        ("Range", future.encode_to_vec()),
        ("Range", keys_only.encode_to_vec()),
        ("Range", count.encode_to_vec()),
        ("Range", unsorted.encode_to_vec()),
        ("Range", range("a/", "a0").encode_to_vec()),
        ("Txn", compare_and_swap(2).encode_to_vec()),
        ("Txn", compare_and_swap(2).encode_to_vec()),
        ("Txn", twice.encode_to_vec()),
        ("Txn", reads.encode_to_vec()),
        ("Txn", Vec::new()),
        ("DeleteRange", pb::DeleteRangeRequest::default().encode_to_vec()),
        ("DeleteRange", delete.encode_to_vec()),
        ("Range", get("a/1").encode_to_vec()),
    ]
}

#[tokio::test]
async fn responses_do_not_depend_on_the_path_of_a_call() {
    // Two servers, because writes change the revisions in later responses.
    let servers = [Server::start().await, Server::start().await];
    let mut whole = Client::connect(&servers[0], 1).await;
    let mut split = Client::connect(&servers[1], 2).await;
    for (number, (method, message)) in requests().iter().enumerate() {
        let (direct, by_service) = (
            whole.call(method, message).await,
            split.call(method, message).await,
        );
        assert_eq!(direct, by_service, "request {number}: {method}");
    }

    for server in &servers {
        enable_auth(server).await;
    }
    for user in [None, Some("ada"), Some("unknown")] {
        for (client, server) in [(&mut whole, &servers[0]), (&mut split, &servers[1])] {
            client.token = match user {
                Some("ada") => Some(token(server).await),
                other => other.map(str::to_owned),
            };
        }
        for (method, message) in [
            ("Put", put("a/1", "").encode_to_vec()),
            ("Put", put("b/1", "").encode_to_vec()),
            ("Put", put("", "").encode_to_vec()),
            ("Range", get("a/1").encode_to_vec()),
            ("Range", get("b/1").encode_to_vec()),
            ("Txn", compare_and_swap(1).encode_to_vec()),
        ] {
            let (direct, by_service) = (
                whole.call(method, &message).await,
                split.call(method, &message).await,
            );
            assert_eq!(direct, by_service, "{method} by {user:?}");
        }
    }
    for server in servers {
        server.stop().await;
    }
}

pub(crate) async fn token(server: &Server) -> String {
    let login = pb::AuthenticateRequest {
        name: "ada".into(),
        password: "ada's".into(),
    };
    let response = server.auth().await.authenticate(login).await.unwrap();
    response.into_inner().token
}
