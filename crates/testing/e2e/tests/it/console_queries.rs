//! The console's queries on other servers, and what a member records for it.

use crate::console_pages::LocalConsole;
use crate::ctl::quoratectl;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use e2e::{Browser, Cluster, Setup, Writer, eventually};
use etcd_client::{DeleteOptions, PutOptions, Txn, TxnOp};
use prerequisites::needs;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::time::Duration;

/// A client of `quoratectl console`.
struct Console(LocalConsole);

impl Console {
    fn start(cluster: &Cluster) -> Console {
        Console(LocalConsole::start(&cluster.endpoints(), &[]))
    }

    /// Returns the messages of the response to a query.
    fn post(&self, method: &str, request: &Value) -> Vec<Value> {
        let (parts, body) = (self.0.url.split('/').collect::<Vec<_>>(), request.to_string());
        let (address, secret, len) = (parts[2], parts[3], body.len());
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        let head = format!("POST /{secret}/v3/console/{method} HTTP/1.0\r\nHost: {address}\r\n");
        write!(stream, "{head}Content-Length: {len}\r\n\r\n{body}").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let lines = response.split_once("\r\n\r\n").unwrap().1.lines();
        let messages = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
        messages
            .map(|message| message.get("result").cloned().unwrap_or(message))
            .collect()
    }

    /// Follows the cursors of a query. Returns the contents of a field in all responses, or the code of an error.
    fn all(&self, method: &str, field: &str, mut request: Value) -> Vec<Value> {
        let mut results = Vec::new();
        loop {
            for response in self.post(method, &request) {
                match &response[field] {
                    Value::Array(items) => results.extend(items.clone()),
                    Value::Null => results.extend(response.pointer("/error/code").cloned()),
                    other => results.push(other.clone()),
                }
                request["cursor"] = response["cursor"].clone();
            }
            if request["cursor"].is_null() {
                return results;
            }
        }
    }
}

/// Writes more keys, revisions and bytes than one read of a query covers.
async fn seed(cluster: &Cluster) {
    let mut client = cluster.client().await;
    for value in ["compacted", "oldest"] {
        client.put("app/a", value, None).await.unwrap();
    }
    client.put("other", "", None).await.unwrap();
    client.compact(4, None).await.unwrap();
    client.put("app/a", r#"{"url":"?a\u0026b"}"#, None).await.unwrap();
    for batch in 0..11 {
        let puts = (0..100).map(|number| TxnOp::put(format!("app/many/{batch:02}{number:02}"), "x", None));
        client
            .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await
            .unwrap();
    }
    for number in 0..210 {
        client.put("other", number.to_string(), None).await.unwrap();
    }
    for letter in ["a", "b", "c", "d"] {
        client.put("large", letter.repeat(700_000), None).await.unwrap();
    }
    let prefix = DeleteOptions::new().with_prefix();
    client.delete("app/many/000", Some(prefix)).await.unwrap();
    for (name, id) in [("job", 0x1b), ("job", 0x1a), ("leader", 0x1c)] {
        let options = etcd_client::LeaseGrantOptions::new().with_id(id);
        client.lease_grant(600, Some(options)).await.unwrap();
        let lease = PutOptions::new().with_lease(id);
        client
            .put(format!("locks/{name}/{id:x}"), "", Some(lease))
            .await
            .unwrap();
    }
}

/// Checks that a cluster without the service gives the same results as one with it.
async fn compare_with_the_service(other: Cluster) {
    let own = Cluster::start(1).await;
    tokio::join!(seed(&own), seed(&other));
    let (own, other) = (Console::start(&own), Console::start(&other));
    let [app, a, large] = ["app/", "app/a", "large"].map(|key| BASE64_STANDARD.encode(key));
    #[rustfmt::skip]
    let queries = [
        ("tree", "nodes", json!({ "limit": 2 }), 4),
        ("tree", "nodes", json!({ "prefix": app, "separator": "MA==" }), 3),
        ("value", "decoded", json!({ "key": a }), 1),
        ("value", "kv", json!({ "key": a, "revision": 2 }), 1),
        ("search", "matches", json!({ "query": "a&b" }), 1),
        ("search", "matches", json!({ "query": "99$", "regex": true, "target": "KEYS", "limit": 4 }), 11),
        ("search", "matches", json!({ "prefix": app, "revision": 8, "with_values": true, "limit": 250 }), 301),
        ("history", "changes", json!({ "key": a, "decode": true, "limit": 1 }), 2),
        ("history", "changes", json!({ "key": large }), 4),
        ("history", "changes", json!({ "key": app, "prefix": true, "keys_only": true, "limit": 555 }), 1111),
        ("history", "changes", json!({ "key": app, "prefix": true, "min_revision": 6, "max_revision": 6 }), 100),
        ("diff", "changes", json!({ "from_revision": 15, "keys_only": true, "limit": 70 }), 115),
        ("diff", "changes", json!({ "prefix": app, "from_revision": 5, "to_revision": 4, "decode": true }), 1),
        ("diff", "changes", json!({ "from_revision": 2 }), 1),
        ("locks", "locks", json!({ "limit": 1 }), 2),
    ];
    for (method, field, request, count) in queries {
        let [own, other] = [&own, &other].map(|console| console.all(method, field, request.clone()));
        assert_eq!((own.len(), other.len()), (count, count), "{method} {request}");
        for (own, other) in own.iter().zip(&other) {
            assert!(
                own == other,
                "{method} {request}: {:.300} {:.300}",
                own.to_string(),
                other.to_string()
            );
        }
    }
}

/// Fault: the same page shows other keys, changes or locks if the cluster runs etcd.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn queries_have_the_same_results_on_etcd() {
    let mut etcd = Setup::default().prepare(1);
    etcd.members[0].set_binary(&e2e::etcd_binary());
    etcd.start_all();
    etcd.wait_ready().await;
    compare_with_the_service(etcd).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_have_the_same_results_without_the_service() {
    compare_with_the_service(Setup::default().flag("--enable-console=false").start(1).await).await;
}

/// Fault: a query takes more than `client-memory-bytes`, or keeps its charge after it has ended.
#[tokio::test(flavor = "multi_thread")]
async fn queries_are_charged_to_the_memory_for_clients() {
    const RESOURCE_EXHAUSTED: i32 = 8;
    let cluster = Setup::default()
        .flag("--client-memory-bytes=16777216")
        .start(1)
        .await;
    let mut client = cluster.client().await;
    // The tree of these 200,000 protobuf fields exceeds the limit, and so do all indented versions of the lists together.
    client
        .put("fields", b"\x08z".repeat(200_000), None)
        .await
        .unwrap();
    for _ in 0..70 {
        client
            .put("lists", "[".repeat(1500) + &"]".repeat(1500), None)
            .await
            .unwrap();
    }
    let console = Console::start(&cluster);
    let [fields, lists] = ["fields", "lists"].map(|key| BASE64_STANDARD.encode(key));
    for (method, request) in [
        ("value", json!({ "key": fields })),
        ("history", json!({ "key": fields, "decode": true })),
        ("diff", json!({ "from_revision": 1, "decode": true })),
        ("search", json!({ "prefix": fields, "query": "z" })),
    ] {
        let responses = console.post(method, &request);
        let last = responses.last().unwrap();
        assert_eq!(
            last.get("error")
                .filter(|error| error.is_object())
                .unwrap_or(last)["code"],
            RESOURCE_EXHAUSTED,
            "{method}"
        );
    }
    let changes = console.all("history", "changes", json!({ "key": lists, "decode": true }));
    assert_eq!(changes.len(), 70);
}

/// Fault: the restart that ends an incident erases its events, or a damaged file of events keeps a member down.
#[tokio::test(flavor = "multi_thread")]
async fn events_survive_a_crash_and_damage() {
    let mut cluster = Cluster::start(1).await;
    let (ctl, file) = (
        quoratectl(&cluster.endpoints()),
        cluster.members[0].data_dir().join("member/events"),
    );
    let saved = async |part: &str| {
        eventually(Duration::from_secs(30), async || {
            anyhow::ensure!(String::from_utf8_lossy(&std::fs::read(&file)?).contains(part));
            Ok(())
        })
        .await
    };
    saved("Elected leader (term").await;
    ctl.ok(&["put", "a", "1"]);
    ctl.ok(&["compaction", "2"]);
    saved("was compacted").await;
    cluster.members[0].kill();
    let mut contents = std::fs::read(&file).unwrap();
    let at = contents.windows(5).position(|part| part == b"Elect").unwrap();
    contents[at] = b'R';
    std::fs::write(&file, contents).unwrap();

    cluster.members[0].start();
    cluster.wait_ready().await;
    saved("while it was down").await;
    let events = ctl.ok(&["events"]);
    assert!(
        events.contains("begins here") && events.contains("was compacted") && !events.contains("Rlected"),
        "{events}"
    );
    cluster.members[0]
        .wait_for_log("file of console events is damaged")
        .await;
}

/// Fault: a renamed metric or a lost field leaves the charts of a member empty.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn each_member_has_charts_of_its_disk_and_network() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(2).await;
    let writer = Writer::start(&cluster.endpoints(), "written", 1);
    let console = Console::start(&cluster);
    eventually(Duration::from_secs(90), async || {
        let overview = &console.post("overview", &json!({ "with_timeline": true }))[0];
        assert!(!overview.to_string().contains("#fsync"));
        let samples = overview["member_samples"].as_array().cloned().unwrap_or_default();
        let is_complete =
            |sample: &Value| sample["fsync_mean_ms"].is_number() && sample["round_trips"].is_array();
        anyhow::ensure!(
            samples
                .iter()
                .rev()
                .take(2)
                .filter(|sample| is_complete(sample))
                .count()
                == 2
        );
        Ok(())
    })
    .await;
    let mut tab = browser.tab().await;
    tab.open(&format!("{}/console/", cluster.members[0].endpoint()))
        .await;
    let has_chart = |label: &str| {
        format!("[...document.querySelectorAll('.chart svg')].some((svg) => /{label}/.test(svg.ariaLabel))")
    };
    tab.wait_for(&has_chart("Mean fsync.*: m0 .* ms, m1 .* ms")).await;
    tab.click(".choice button", "m1").await;
    tab.wait_for(&has_chart("Round trip from m1.*: To m0 .* ms"))
        .await;
    assert_eq!(tab.errors, Vec::<String>::new());
    writer.finish().await;
}
