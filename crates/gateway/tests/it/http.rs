//! The HTTP endpoints other than gRPC, on the same port.

use crate::support::Server;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;

pub(crate) async fn send(
    server: &Server,
    request: http::request::Builder,
    body: &str,
) -> (StatusCode, HeaderMap, String) {
    send_as(server, request, body, false).await
}

pub(crate) async fn send_as(
    server: &Server,
    request: http::request::Builder,
    body: &str,
    http2: bool,
) -> (StatusCode, HeaderMap, String) {
    let client = Client::builder(TokioExecutor::new())
        .http2_only(http2)
        .build_http();
    let (mut parts, _) = request.body(()).unwrap().into_parts();
    parts.uri = format!("{}{}", server.url(), parts.uri).parse().unwrap();
    let request = Request::from_parts(parts, Full::new(Bytes::copy_from_slice(body.as_bytes())));
    let response = crate::support::within(client.request(request)).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = crate::support::within(body.collect()).await.unwrap().to_bytes();
    (
        parts.status,
        parts.headers,
        String::from_utf8(body.to_vec()).unwrap(),
    )
}

pub(crate) async fn get(server: &Server, path: &str) -> (StatusCode, String) {
    let (status, _, body) = send(server, Request::get(path), "").await;
    (status, body)
}

#[tokio::test]
async fn versions_are_served_over_http1_and_http2() {
    let server = Server::start().await;
    for http2 in [false, true] {
        let (status, headers, body) = send_as(&server, Request::get("/version"), "", http2).await;
        assert_eq!(
            (status, &headers["content-type"]),
            (
                StatusCode::OK,
                &http::HeaderValue::from_static("application/json")
            )
        );
        assert!(
            body.starts_with("{\"etcdserver\":\"3.7.1\",\"etcdcluster\":\""),
            "{body}"
        );
    }
    let (status, headers, body) = send(&server, Request::post("/version"), "").await;
    assert_eq!(
        (status, &body[..]),
        (StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n")
    );
    assert_eq!(headers["allow"], "GET");
    server.stop().await;
}

#[tokio::test]
async fn a_member_with_a_leader_is_healthy() {
    let server = Server::start().await;
    let ok = (StatusCode::OK, "{\"health\":\"true\",\"reason\":\"\"}".to_owned());
    assert_eq!(get(&server, "/health").await, ok);
    assert_eq!(get(&server, "/health?serializable=true").await, ok);
    assert_eq!(get(&server, "/livez").await, (StatusCode::OK, "ok\n".to_owned()));
    assert_eq!(
        get(&server, "/readyz/linearizable_read").await,
        (StatusCode::OK, "ok\n".to_owned())
    );
    assert_eq!(
        get(&server, "/readyz?verbose&exclude=linearizable_read").await.1,
        "[+]data_corruption ok\n[+]serializable_read ok\n[+]non_learner ok\nok\n"
    );
    assert_eq!(get(&server, "/readyz/nonsense").await.0, StatusCode::NOT_FOUND);
    assert_eq!(
        send(&server, Request::post("/health"), "").await.0,
        StatusCode::METHOD_NOT_ALLOWED
    );
    server.stop().await;
}

#[tokio::test]
async fn an_alarm_makes_a_member_unhealthy_unless_excluded() {
    use model::pb::etcdserverpb as pb;
    let server = Server::start().await;
    let alarm = |kind: pb::AlarmType| pb::AlarmRequest {
        action: pb::alarm_request::AlarmAction::Activate.into(),
        member_id: 1,
        alarm: kind.into(),
    };
    let mut client = server.maintenance().await;
    client.alarm(alarm(pb::AlarmType::Nospace)).await.unwrap();
    assert_eq!(
        get(&server, "/health").await,
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n".to_owned()
        )
    );
    assert_eq!(get(&server, "/health?exclude=NOSPACE").await.0, StatusCode::OK);
    assert_eq!(get(&server, "/readyz").await.0, StatusCode::OK);
    client.alarm(alarm(pb::AlarmType::Corrupt)).await.unwrap();
    let (status, body) = get(&server, "/readyz/data_corruption").await;
    assert_eq!(
        (status, &body[..]),
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "[-]data_corruption failed: alarm activated: CORRUPT\n\n"
        )
    );
    server.stop().await;
}

#[tokio::test]
async fn metrics_and_expvars_are_served() {
    let server = Server::start().await;
    let (status, headers, body) = send(&server, Request::get("/metrics"), "").await;
    assert_eq!(status, StatusCode::OK);
    assert!(
        headers["content-type"]
            .to_str()
            .unwrap()
            .starts_with("text/plain; version=0.0.4")
    );
    for line in [
        "grpc_server_started_total{grpc_method=\"Range\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 0",
        "etcd_server_health_success 0",
        "promhttp_metric_handler_requests_in_flight 1",
    ] {
        assert!(body.lines().any(|found| found == line), "{line} is not in {body}");
    }
    let vars: serde_json::Value = serde_json::from_str(&get(&server, "/debug/vars").await.1).unwrap();
    assert!(vars["cmdline"].is_array());
    assert_eq!(
        get(&server, "/nothing").await,
        (StatusCode::NOT_FOUND, "404 page not found\n".to_owned())
    );
    server.stop().await;
}

#[tokio::test]
async fn cors_headers_are_sent_and_unknown_hosts_are_rejected() {
    let options = gateway::Options {
        cors: vec!["https://a.example".into()],
        hosts: vec!["127.0.0.1".into()],
        ..Default::default()
    };
    let server = Server::with(options).await;
    let preflight = Request::builder()
        .method(Method::OPTIONS)
        .uri("/v3/kv/put")
        .header("origin", "https://a.example");
    let (status, headers, _) = send(&server, preflight, "").await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(headers["access-control-allow-origin"], "https://a.example");
    let (status, _, body) = send(
        &server,
        Request::get("/version").header("host", "evil.example"),
        "",
    )
    .await;
    assert_eq!(status, StatusCode::MISDIRECTED_REQUEST);
    assert!(body.contains("--host-whitelist \"evil.example\""));
    server.stop().await;
}

/// Sends a put through the JSON gateway; returns the status and the text of the response.
async fn put_json(server: &Server, headers: &[(&str, &str)]) -> (StatusCode, String) {
    let mut request = Request::post("/v3/kv/put");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (status, _, body) = send(server, request, r#"{"key":"Zm9v","value":"YmFy"}"#).await;
    (status, body)
}

/// Without a preflight request, a page on any site can make a browser send a POST with one of these content types.
#[tokio::test]
async fn web_pages_of_other_sites_cannot_write() {
    let server = Server::start().await;
    let revision = server.node.header().revision;
    for kind in [
        "text/plain",
        "application/x-www-form-urlencoded",
        "multipart/form-data",
        "application/json",
    ] {
        for origin in ["https://evil.example", "http://127.0.0.1:1", "null"] {
            let (status, text) = put_json(&server, &[("content-type", kind), ("origin", origin)]).await;
            assert_eq!(status, StatusCode::FORBIDDEN, "{kind} {origin}");
            assert!(text.contains("--cors"), "{text}");
        }
    }
    let image = [("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "no-cors")];
    assert_eq!(put_json(&server, &image).await.0, StatusCode::FORBIDDEN);
    assert_eq!(server.node.header().revision, revision);
    server.stop().await;
}

/// After a page rebinds its own name to the address of this server, the browser sends that name as origin and as host.
#[tokio::test]
async fn rebound_names_cannot_write() {
    let server = Server::start().await;
    let revision = server.node.header().revision;
    let host = format!("evil.example:{}", server.address.port());
    let origin = format!("http://{host}");
    let (status, _) = put_json(&server, &[("host", &host), ("origin", &origin)]).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    // gRPC over HTTP/1 does not bypass the check.
    let request = Request::post("/etcdserverpb.KV/Put")
        .header("host", &host)
        .header("origin", &origin)
        .header("content-type", "application/grpc");
    let (status, _, _) = send(&server, request, "\0\0\0\0\x03\x0a\x01a").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    assert_eq!(server.node.header().revision, revision);
    server.stop().await;
}

#[tokio::test]
async fn programs_and_listed_pages_can_write() {
    let options = gateway::Options {
        cors: vec!["https://ui.example".into()],
        ..Default::default()
    };
    let server = Server::with(options).await;
    let own = server.url();
    let own_name = format!("http://localhost:{}", server.address.port());
    for headers in [
        // curl -d, with and without a content type.
        &[("content-type", "application/x-www-form-urlencoded")][..],
        &[],
        // fetch of Node.js.
        &[
            ("content-type", "text/plain;charset=UTF-8"),
            ("sec-fetch-mode", "cors"),
        ],
        // WebSocket libraries.
        &[("origin", &own)],
        &[("origin", &own_name), ("host", &own_name["http://".len()..])],
        // A user interface behind the same proxy, and one on a listed site.
        &[
            ("origin", "https://proxy.example"),
            ("sec-fetch-site", "same-origin"),
        ],
        &[("origin", "https://ui.example"), ("sec-fetch-site", "cross-site")],
    ] {
        assert_eq!(put_json(&server, headers).await.0, StatusCode::OK, "{headers:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn web_pages_of_other_sites_cannot_open_websockets() {
    let server = Server::start().await;
    let upgrade = |origin: &str| {
        Request::get("/v3/watch")
            .header("connection", "upgrade")
            .header("upgrade", "websocket")
            .header("sec-websocket-version", "13")
            .header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")
            .header("origin", origin)
    };
    let (status, _, text) = send(&server, upgrade("https://evil.example"), "").await;
    assert_eq!(status, StatusCode::FORBIDDEN, "{text}");
    let (status, _, _) = send(&server, upgrade(&server.url()), "").await;
    assert_eq!(status, StatusCode::SWITCHING_PROTOCOLS);
    server.stop().await;
}

/// Fault: the member rejects a page under one of its own names, or accepts one under a name that can be rebound.
#[tokio::test]
async fn only_pages_under_the_names_of_the_member_can_write() {
    let options = gateway::Options {
        hosts: vec!["*".into(), "listed.example".into()],
        ..Default::default()
    };
    let urls = vec!["http://member.example:2379".to_owned()];
    let server = Server::with_node(options, |_, node| node.client_urls = urls).await;
    for (host, expected) in [
        ("10.0.0.1", StatusCode::OK),
        ("listed.example", StatusCode::OK),
        ("member.example", StatusCode::OK),
        ("other.example", StatusCode::FORBIDDEN),
        ("member.example:other", StatusCode::FORBIDDEN),
    ] {
        let headers = [("host", host), ("origin", &format!("http://{host}"))];
        assert_eq!(put_json(&server, &headers).await.0, expected, "{host}");
    }
    server.stop().await;
}
