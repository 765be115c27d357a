//! Discovery URLs with etcd's v2 API.

use crate::http::send;
use crate::support::{Server, within};
use bytes::Bytes;
use gateway::Options;
use http::{Method, Request, StatusCode};
use http_body_util::Empty;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;

async fn start() -> Server {
    Server::start().await
}

async fn request(server: &Server, method: Method, path: &str, body: &str) -> (StatusCode, Value) {
    let request = Request::builder().method(method).uri(path);
    let (status, _, body) = send(server, request, body).await;
    (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
}

fn http2_client() -> Client<HttpConnector, Empty<Bytes>> {
    Client::builder(TokioExecutor::new())
        .http2_only(true)
        .build_http()
}

/// Creates a discovery token and returns its path.
async fn create_token(server: &Server, size: &str) -> String {
    let (status, url) = request(server, Method::POST, &format!("/new{size}"), "").await;
    assert_eq!(status, StatusCode::OK, "{url}");
    let url = url.as_str().unwrap().to_owned();
    let at = url.find("/discovery/").unwrap();
    url[at..].to_owned()
}

#[tokio::test]
async fn members_are_listed_in_registration_order() {
    let server = start().await;
    let path = create_token(&server, "?size=2").await;
    let (_, size) = request(&server, Method::GET, &format!("{path}/_config/size"), "").await;
    assert_eq!(size["node"]["value"], "2");
    for (id, value) in [
        ("b", "value=two%3Dhttp%3A%2F%2Fb%3A1"),
        ("a", "value=one%3Dhttp%3A%2F%2Fa%3A1"),
    ] {
        let (status, created) = request(
            &server,
            Method::PUT,
            &format!("{path}/{id}?prevExist=false"),
            value,
        )
        .await;
        assert_eq!(
            (status, &created["action"]),
            (StatusCode::CREATED, &Value::from("create"))
        );
    }
    let (_, found) = request(&server, Method::GET, &path, "").await;
    let nodes = found["node"]["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 2);
    assert_eq!(nodes[0]["value"], "two=http://b:1");
    assert!(nodes[0]["createdIndex"].as_i64() < nodes[1]["createdIndex"].as_i64());

    let (status, taken) = request(&server, Method::PUT, &format!("{path}/a"), "value=other").await;
    assert_eq!(
        (status, taken["errorCode"].as_i64()),
        (StatusCode::PRECONDITION_FAILED, Some(105))
    );
    let (_, kept) = request(&server, Method::GET, &format!("{path}/a"), "").await;
    assert_eq!(kept["node"]["value"], "one=http://a:1");
    server.stop().await;
}

#[tokio::test]
async fn waiting_returns_the_next_registration() {
    let server = start().await;
    let path = create_token(&server, "").await;
    let (_, first) = request(&server, Method::PUT, &format!("{path}/1"), "value=a").await;
    let after = first["node"]["modifiedIndex"].as_i64().unwrap() + 1;
    let waiting = format!("{path}?wait=true&recursive=true&waitIndex={after}");
    let waiter = request(&server, Method::GET, &waiting, "");
    let registration = async {
        tokio::task::yield_now().await;
        request(&server, Method::PUT, &format!("{path}/2"), "value=b").await
    };
    let ((_, response), _) = within(async { tokio::join!(waiter, registration) }).await;
    assert_eq!(response["node"]["value"], "b");
    server.stop().await;
}

#[tokio::test]
async fn unknown_tokens_and_invalid_requests_are_rejected() {
    let server = start().await;
    for path in [
        "/discovery/unknown",
        "/discovery/unknown/_config/size",
        "/discovery/unknown/1",
        "/discovery/unknown?wait=true",
        "/discovery/unknown/1?wait=true&waitIndex=7",
    ] {
        let (status, missing) = request(&server, Method::GET, path, "").await;
        assert_eq!(
            (status, missing["errorCode"].as_i64()),
            (StatusCode::NOT_FOUND, Some(100))
        );
    }
    let (status, _) = request(&server, Method::PUT, "/discovery/unknown/1", "value=a").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    let path = create_token(&server, "?size=1").await;
    for (id, body) in [("1", ""), ("1", "value="), ("..%2f", "value=a"), ("x", "value=a")] {
        let (status, _) = request(&server, Method::PUT, &format!("{path}/{id}"), body).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{id} {body}");
    }
    for size in ["0", "101", "-1", "many"] {
        let (status, _) = request(&server, Method::POST, &format!("/new?size={size}"), "").await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{size}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_service_can_be_disabled() {
    let server = Server::with(Options {
        discovery_service: false,
        ..Options::default()
    })
    .await;
    for (method, path) in [
        (Method::POST, "/new"),
        (Method::GET, "/new"),
        (Method::GET, "/discovery/a?wait=true"),
        (Method::PUT, "/discovery/a/1"),
    ] {
        let (status, text) = request(&server, method, path, "value=a").await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{path}");
        assert!(
            text.as_str().unwrap().contains("--enable-discovery-service"),
            "{text}"
        );
    }
    server.stop().await;
}

async fn get_new(server: &Server, headers: &[(&str, &str)]) -> (StatusCode, String) {
    let mut request = Request::get("/new?size=3");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (status, _, body) = send(server, request, "").await;
    (status, body)
}

const BROWSER: (&str, &str) = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0");

#[tokio::test]
async fn programs_and_users_create_a_token_with_get() {
    let server = start().await;
    let clients: [&[(&str, &str)]; 5] = [
        &[],
        &[("user-agent", "curl/7.88.1"), ("accept", "*/*")],
        &[
            ("user-agent", "node"),
            ("accept-language", "*"),
            ("sec-fetch-mode", "cors"),
        ],
        &[("user-agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4.0")],
        // The user entered the address.
        &[
            BROWSER,
            ("sec-fetch-site", "none"),
            ("sec-fetch-mode", "navigate"),
        ],
    ];
    for headers in clients {
        let (status, url) = get_new(&server, headers).await;
        assert_eq!(status, StatusCode::OK, "{headers:?}: {url}");
        let path = format!("{}/_config/size", &url[url.find("/discovery/").unwrap()..]);
        assert_eq!(
            request(&server, Method::GET, &path, "").await.1["node"]["value"],
            "3"
        );
    }
    server.stop().await;
}

/// A web page can make a browser send a GET with an image tag.
#[tokio::test]
async fn web_pages_cannot_create_a_token() {
    let server = start().await;
    let revision = server.node.header().revision;
    let pages: [&[(&str, &str)]; 6] = [
        &[BROWSER, ("origin", "https://other.example")],
        &[
            BROWSER,
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-mode", "no-cors"),
        ],
        &[
            BROWSER,
            ("sec-fetch-site", "same-site"),
            ("sec-fetch-mode", "navigate"),
        ],
        // Over plain HTTP to another machine.
        &[BROWSER],
        &[("referer", "http://other.example/")],
        &[("user-agent", "curl/7.88.1"), ("accept-language", "*")],
    ];
    for headers in pages {
        let (status, text) = get_new(&server, headers).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{headers:?}");
        assert!(text.contains("web page"), "{text}");
    }
    let (status, _) = request(&server, Method::HEAD, "/new", "").await;
    assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED);
    assert_eq!(server.node.header().revision, revision);
    server.stop().await;
}

/// Returns the number of ranges that the member has served.
async fn ranges(server: &Server) -> u64 {
    let (_, metrics) = crate::http::get(server, "/metrics").await;
    let line = metrics
        .lines()
        .find(|line| line.starts_with("etcd_mvcc_range_total "));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn waiting_requests_are_limited_and_do_not_poll() {
    const WAITERS_MAX: u64 = 1000;
    let server = start().await;
    let path = create_token(&server, "").await;
    let waiting = format!("{path}?wait=true");
    let before = ranges(&server).await;
    let client = http2_client();
    let uri = format!("{}{waiting}", server.url());
    let waiters: Vec<_> = (0..WAITERS_MAX)
        .map(|_| tokio::spawn(client.get(uri.parse().unwrap())))
        .collect();
    // Each reads the registrations once.
    within(async { while ranges(&server).await < before + WAITERS_MAX {} }).await;
    let (status, text) = request(&server, Method::GET, &waiting, "").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(text.as_str().unwrap().contains("without wait=true"), "{text}");

    // Polling would add 2,500 ranges in this time.
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    assert_eq!(ranges(&server).await, before + WAITERS_MAX);

    // Another token's member wakes none of them.
    let other = create_token(&server, "").await;
    request(&server, Method::PUT, &format!("{other}/1"), "value=a").await;
    assert!(waiters.iter().all(|waiter| !waiter.is_finished()));
    request(&server, Method::PUT, &format!("{path}/1"), "value=a").await;
    for waiter in waiters {
        assert_eq!(within(waiter).await.unwrap().unwrap().status(), StatusCode::OK);
    }
    assert_eq!(
        request(&server, Method::GET, &waiting, "").await.0,
        StatusCode::OK
    );
    server.stop().await;
}

#[tokio::test]
async fn shutdown_ends_waiting_requests() {
    let server = start().await;
    let path = create_token(&server, "").await;
    let before = ranges(&server).await;
    let uri = format!("{}{path}?wait=true", server.url());
    let waiter = tokio::spawn(http2_client().get(uri.parse().unwrap()));
    within(async { while ranges(&server).await == before {} }).await;
    server.stop().await;
    let response = within(waiter).await.unwrap().unwrap();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
}
