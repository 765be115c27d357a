//! Audit log of requests that take different paths through the gateway.

use crate::direct::{Client, requests, token};
use crate::http::send;
use crate::support::{Server, enable_auth, get, put, range};
use gateway::Options;
use gateway::audit::{self, Level, Policy, RequestType, Rule};
use http::Request;
use model::pb::etcdserverpb as pb;
use prost::Message;
use serde_json::{Value, json};
use std::io::{self, Write};
use std::sync::{Arc, Mutex};

#[derive(Clone, Default)]
pub(crate) struct Output(Arc<Mutex<Vec<u8>>>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Output {
    pub(crate) fn options(&self, rules: Vec<Rule>) -> Options {
        let output = self.clone();
        Options {
            resources: gateway::Resources {
                audit: Some(audit::Options {
                    policy: Policy(rules),
                    open: Arc::new(move || Ok(Box::new(output.clone()))),
                }),
                ..Default::default()
            },
            ..Default::default()
        }
    }

    /// Returns all records. Call after the server has stopped.
    pub(crate) fn records(&self) -> Vec<Value> {
        let text = String::from_utf8(self.0.lock().unwrap().clone()).unwrap();
        text.lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

pub(crate) fn rule(level: Level) -> Rule {
    Rule {
        level,
        users: Vec::new(),
        prefixes: Vec::new(),
        requests: Vec::new(),
    }
}

/// Removes the fields that are different for each call.
fn comparable(mut record: Value) -> Value {
    let fields = record.as_object_mut().unwrap();
    for field in ["time", "client", "duration_us"] {
        assert!(fields.remove(field).is_some(), "{field} is missing");
    }
    record
}

/// Fault: a client chooses the path of its request, and thereby what the log says about it.
#[tokio::test]
async fn records_do_not_depend_on_the_path_of_a_call() {
    let outputs = [Output::default(), Output::default()];
    let [first, second] = outputs
        .each_ref()
        .map(|output| output.options(vec![rule(Level::Values)]));
    let servers = [Server::with(first).await, Server::with(second).await];
    let mut whole = Client::connect(&servers[0], 1).await;
    let mut split = Client::connect(&servers[1], 2).await;
    for (method, message) in requests() {
        whole.call(method, &message).await;
        split.call(method, &message).await;
    }
    for (client, server) in [(&mut whole, &servers[0]), (&mut split, &servers[1])] {
        enable_auth(server).await;
        for user in [None, Some(token(server).await), Some("unknown".to_owned())] {
            client.token = user;
            client.call("Put", &put("a/1", "").encode_to_vec()).await;
            client.call("Put", &put("b/1", "").encode_to_vec()).await;
            client.call("Range", &get("a/1").encode_to_vec()).await;
        }
    }
    for server in servers {
        server.stop().await;
    }
    let [direct, by_service] = outputs.map(|output| {
        let records = output.records().into_iter();
        records.map(comparable).collect::<Vec<_>>()
    });
    assert!(direct.len() > requests().len());
    for (direct, by_service) in direct.iter().zip(&by_service) {
        assert_eq!(direct, by_service);
    }
    assert_eq!(direct.len(), by_service.len());
}

#[tokio::test]
async fn logins_permissions_watches_and_json_requests_are_recorded() {
    let output = Output::default();
    let server = Server::with(output.options(vec![rule(Level::Metadata)])).await;
    let mut client = server.etcd().await;
    client.put("a/1", "secret value", None).await.unwrap();
    enable_auth(&server).await;
    let login = |password: &str| pb::AuthenticateRequest {
        name: "ada".into(),
        password: password.into(),
    };
    let mut auth = server.auth().await;
    auth.authenticate(login("wrong secret")).await.unwrap_err();
    let options = etcd_client::ConnectOptions::new().with_user("ada", "ada's");
    let mut ada = etcd_client::Client::connect([server.url()], Some(options))
        .await
        .unwrap();
    for key in ["a/", "b/"] {
        let options = etcd_client::WatchOptions::new().with_prefix();
        let mut watch = ada.watch(key, Some(options)).await.unwrap();
        // The stream opens before the server has read the request.
        watch.message().await.unwrap().expect("a response");
    }
    let (status, _, _) = send(
        &server,
        Request::post("/v3/kv/put"),
        r#"{"key":"YQ==","value":"c2VjcmV0"}"#,
    )
    .await;
    assert_eq!(status, 400);
    drop((client, ada, auth));
    server.stop().await;

    let text = String::from_utf8(output.0.lock().unwrap().clone()).unwrap();
    assert!(!text.contains("secret") && !text.contains("ada's"), "{text}");
    let records = output.records();
    let find = |expected: Value| {
        let expected = expected.as_object().unwrap();
        let matches = |record: &&Value| expected.iter().all(|(name, value)| record[name] == *value);
        assert!(
            records.iter().any(|record| matches(&record)),
            "{expected:?} is not in {text}"
        );
    };
    let put = json!({ "key": "a/1" });
    find(
        json!({ "user": "", "method": "Put", "parameters": put, "revision": 2, "code": "OK", "type": "write" }),
    );
    find(json!({ "user": "ada", "method": "Authenticate", "code": "InvalidArgument", "type": "login" }));
    find(json!({ "user": "ada", "method": "Authenticate", "code": "OK" }));
    let grant = json!({ "user": "ada", "role": "writer" });
    find(json!({ "method": "UserGrantRole", "parameters": grant, "type": "permissions" }));
    let watch = |key: &str, end: &str| json!({ "key": key, "range_end": end });
    find(json!({ "user": "ada", "method": "Watch", "parameters": watch("a/", "a0"), "code": "OK" }));
    find(json!({ "method": "Watch", "parameters": watch("b/", "b0"), "code": "PermissionDenied" }));
    find(json!({ "method": "Put", "parameters": { "key": "a" }, "code": "InvalidArgument" }));
}

/// Fault: uninteresting requests fill the log, or the rule for a prefix misses reads of a larger range.
#[tokio::test]
async fn only_matching_requests_are_recorded() {
    let output = Output::default();
    let secrets = Rule {
        prefixes: vec![b"secrets/".to_vec()],
        requests: vec![RequestType::Read],
        ..rule(Level::Metadata)
    };
    let server = Server::with(output.options(vec![secrets])).await;
    let mut kv = server.kv().await;
    kv.put(put("secrets/1", "")).await.unwrap();
    kv.range(get("other")).await.unwrap();
    kv.range(get("secrets/1")).await.unwrap();
    kv.range(range("a", "z")).await.unwrap();
    kv.range(range("a", "b")).await.unwrap();
    let mut stream = kv.range_stream(range("s", "t")).await.unwrap().into_inner();
    while stream.message().await.unwrap().is_some() {}
    drop((stream, kv));
    server.stop().await;
    let keys: Vec<_> = output
        .records()
        .iter()
        .map(|record| record["parameters"]["key"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(keys, ["secrets/1", "a", "s"]);
}
