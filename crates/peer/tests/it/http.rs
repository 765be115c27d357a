//! Tests of the HTTP endpoints that are not gRPC.

use crate::util::{CLUSTER, Leader, Node, TIMEOUT};
use peer::{Error, Plain, members_of, version_of};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Sends a raw HTTP/1.1 request and returns the response.
async fn raw(url: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://"))
        .await
        .expect("connect");
    let head = format!("{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("write");
    let mut response = String::new();
    tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut response))
        .await
        .expect("an end")
        .expect("read");
    response
}

#[tokio::test]
async fn etcd_http_endpoints_share_the_port_with_grpc() {
    let leader = Leader::start(1).await;
    let (a, learner) = (Node::serve(&leader.node).await, leader.add_learner().await.0);
    let members = format!(
        "[{},{}]",
        r#"{"id":1,"peerURLs":["http://a:2380"],"name":"one","clientURLs":["http://127.0.0.1:2379"]}"#,
        format_args!(r#"{{"id":{learner},"peerURLs":["http://b:2380"],"isLearner":true}}"#)
    );
    let version = r#"{"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0","quorate":"0.6.0"}"#;
    for (path, body) in [
        ("/version", version),
        ("/members", &members),
        ("/health", r#"{"health":"true"}"#),
        ("/downgrade/enabled", "false"),
    ] {
        let response = raw(&a.url, &format!("GET {path}")).await;
        assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
        assert!(response.contains("x-etcd-cluster-id: c1\r\n"), "{response}");
        assert!(response.ends_with(&format!("\r\n\r\n{body}")), "{response}");
        let response = raw(&a.url, &format!("POST {path}")).await;
        assert!(response.starts_with("HTTP/1.1 405 "), "{response}");
    }
    assert!(raw(&a.url, "GET /other").await.starts_with("HTTP/1.1 404 "));
    let leaderless = Node::start(2).await;
    assert!(
        raw(&leaderless.url, "GET /health")
            .await
            .starts_with("HTTP/1.1 503 ")
    );
}

/// Fault: a handler rejects a request by itself, and leaves no trace.
#[tokio::test]
async fn rejected_joins_and_web_pages_are_recorded() {
    let leader = Leader::start(1).await;
    let (a, b) = (Node::serve(&leader.node).await, Node::start(2).await);
    let (sender, logged) = std::sync::mpsc::channel();
    for node in [&a, &b] {
        let sender = sender.clone();
        node.rejections
            .observe(move |it| sender.send(it.description).expect("a receiver"));
    }
    let response = peer::request_join(&Plain, None, &a.url, &peer::JoinRequest::Promote(7)).await;
    assert!(matches!(response, Ok(peer::JoinResponse::Wait(reason)) if reason.contains("--target-voters")));
    assert!(logged.try_recv().expect("a record").contains("--target-voters"));
    raw(&b.url, "GET /version HTTP/1.1\r\nOrigin: http://a\r\nX-Rest:").await;
    assert!(logged.try_recv().expect("a record").contains("web pages"));
}

/// A web page that rebinds its name to a member can send HTTP/1 requests with any header, but not HTTP/2 without TLS.
#[tokio::test]
async fn grpc_needs_http2() {
    let a = Node::start(1).await;
    let request = "POST /version HTTP/1.1\r\nContent-Type: application/grpc\r\nX-Rest:";
    let response = raw(&a.url, request).await;
    assert!(response.starts_with("HTTP/1.1 405 "), "{response}");
}

#[tokio::test]
async fn members_and_versions_are_fetched_by_url() {
    let leader = Leader::start(1).await;
    let (a, learner) = (Node::serve(&leader.node).await, leader.add_learner().await);
    let found = members_of(&Plain, &a.url).await.expect("members");
    assert_eq!(found.cluster, CLUSTER);
    let ids: Vec<_> = found
        .members
        .iter()
        .map(|member| (member.id, member.is_learner))
        .collect();
    assert_eq!(ids, [(1, false), (learner.0, true)]);
    assert_eq!(
        version_of(&Plain, &a.url).await.expect("version").quorate,
        "0.6.0"
    );
    for url in [
        "http://127.0.0.1:1",
        "https://127.0.0.1:1",
        "nonsense",
        "ftp://a",
        "http://",
    ] {
        members_of(&Plain, url).await.expect_err(url);
    }
}

/// Starts a server that sends the same bytes on every connection.
async fn serve_fixed(response: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let url = format!("http://{}", listener.local_addr().expect("address"));
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    url
}

#[tokio::test]
async fn redirects_and_invalid_responses_are_rejected() {
    let a = Node::start(1).await;
    let redirect = format!(
        "HTTP/1.1 302 Found\r\nLocation: {}/members\r\nContent-Length: 0\r\n\r\n",
        a.url
    );
    let huge = format!(
        "HTTP/1.1 200 OK\r\nX-Etcd-Cluster-ID: c1\r\n\r\n[{}]",
        " ".repeat(2 << 20)
    );
    for response in [
        redirect,
        huge,
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]".to_owned(),
        "HTTP/1.1 200 OK\r\nX-Etcd-Cluster-ID: c1\r\nContent-Length: 2\r\n\r\n{}".to_owned(),
    ] {
        let url = serve_fixed(response).await;
        assert!(matches!(
            members_of(&Plain, &url).await,
            Err(Error::Unexpected { .. })
        ));
    }
    let url = serve_fixed("no HTTP at all\r\n\r\n".to_owned()).await;
    members_of(&Plain, &url).await.expect_err("rejected");
}
