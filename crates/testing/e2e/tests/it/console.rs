//! The console service, through quoratectl's commands.

use crate::ctl::{Ctl, quoratectl};
use e2e::{Cluster, Setup, Writer};
use etcd_client::{Txn, TxnOp};
use serde_json::Value;

/// Stores `app/GROUP/NUMBER` in transactions. Every hundredth value contains `needle`.
async fn store(cluster: &Cluster, keys: usize) {
    let mut client = cluster.client().await;
    let numbers: Vec<usize> = (0..keys).collect();
    for part in numbers.chunks(100) {
        let put = |number: &usize| {
            let value = match number % 100 {
                0 => format!("{{\"text\":\"a needle {number}\"}}"),
                _ => format!("hay {number}"),
            };
            TxnOp::put(format!("app/{}/{number:07}", number % 10), value, None)
        };
        let ops: Vec<TxnOp> = part.iter().map(put).collect();
        client.txn(Txn::new().and_then(ops)).await.unwrap();
    }
}

fn json(ctl: &Ctl, args: &[&str]) -> Value {
    let text = ctl.ok(&[args, &["-w", "json"]].concat());
    // Notes on standard error follow the document.
    let mut documents = serde_json::Deserializer::from_str(&text).into_iter();
    documents
        .next()
        .unwrap()
        .unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Fault: a query reads everything on one thread at once, and delays puts; or it misses keys while others are written.
#[tokio::test(flavor = "multi_thread")]
async fn keys_are_explored_while_others_are_written() {
    let keys = std::env::var("QUORATE_CONSOLE_KEYS").map_or(20_000, |keys| keys.parse().unwrap());
    let cluster = Cluster::start(3).await;
    store(&cluster, keys).await;
    let writer = Writer::start(&cluster.endpoints(), "written", 2);
    writer.progress(10).await;
    let ctl = quoratectl(&cluster.endpoints());

    let tree = json(&ctl, &["tree", "app/"]);
    assert_eq!(tree["keys"], keys);
    let nodes = tree["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 10);
    assert!(nodes.iter().all(|node| node["keys"] == keys / 10), "{nodes:?}");

    let whole = json(&ctl, &["tree"]);
    let sum: i64 = nodes.iter().map(|node| node["bytes"].as_i64().unwrap()).sum();
    let app = &whole["nodes"][0];
    assert!(app["estimated"] == true || app["bytes"] == sum, "{whole}");

    let before = writer.count();
    let found = json(&ctl, &["search", "Needle", "app/", "--limit=100000"]);
    assert_eq!(found["matches"].as_array().unwrap().len(), keys / 100);
    assert_eq!(found["searched"], keys);
    writer.progress(1).await;
    assert!(writer.count() > before);

    let revision = found["header"]["revision"].as_i64().unwrap();
    let mut client = cluster.client().await;
    client
        .put("app/0/0000000", "{\"text\":\"changed\"}", None)
        .await
        .unwrap();
    client.delete("app/1/0000001", None).await.unwrap();
    client.put("app/new", "line", None).await.unwrap();
    let diff = ctl.ok(&["diff", &revision.to_string(), "0", "app/"]);
    let expected = "changed app/0/0000000\n   {\n  -  \"text\": \"a needle 0\"\n  +  \"text\": \"changed\"\n   }\n\
                    deleted app/1/0000001\n  -hay 1\ncreated app/new\n  +line\n";
    assert_eq!(diff, expected);
    let history = ctl.ok(&["history", "app/1/0000001"]);
    let lines: Vec<&str> = history.lines().collect();
    assert!(lines[0].ends_with(": deleted app/1/0000001"), "{history}");
    assert!(lines[2].ends_with(": created app/1/0000001"), "{history}");

    let overview = json(&ctl, &["top"]);
    let members = overview["members"].as_array().unwrap();
    let has_status = |member: &Value| member["status"]["memory_bytes"].as_i64() > Some(0);
    assert!(members.len() == 3 && members.iter().all(has_status), "{overview}");
    writer.finish().await;
}

/// Fault: a lost member makes the overview fail, which is when it is needed.
#[tokio::test(flavor = "multi_thread")]
async fn the_overview_names_a_lost_member() {
    let mut cluster = Cluster::start(3).await;
    cluster.members[2].kill();
    let ctl = quoratectl(&cluster.endpoints()[..1]);
    e2e::eventually(std::time::Duration::from_secs(20), async || {
        let overview = json(&ctl, &["top"]);
        let problems = overview["problems"].as_array().cloned().unwrap_or_default();
        let texts: Vec<&str> = problems
            .iter()
            .filter_map(|problem| problem["advice"].as_str())
            .collect();
        let is_named = texts.iter().any(|text| text.contains("m2 does not respond"));
        let has_entry = problems
            .iter()
            .filter(|problem| !problem["member"].is_null())
            .count()
            == 1;
        anyhow::ensure!(is_named && has_entry && problems.len() == 2, "{texts:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_without_the_service_are_recognized() {
    let cluster = Setup::default().flag("--enable-console=false").start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for args in [
        &["tree"][..],
        &["search", "a"],
        &["history", "a"],
        &["diff", "1", "0"],
        &["top"],
    ] {
        let (success, text) = ctl.run(args, "");
        assert!(
            !success && text.starts_with("Error: the server does not have this service"),
            "{text}"
        );
    }
}

/// Fault: after an incident, nothing but the logs of three machines tells what happened.
#[tokio::test(flavor = "multi_thread")]
async fn events_explain_elections() {
    let mut cluster = Cluster::start(3).await;
    let first = cluster.leader().await;
    let (second, observer) = ((first + 1) % 3, (first + 2) % 3);
    let ctl = quoratectl(&cluster.endpoints()[observer..=observer]);
    let shows = async |args: &[&str], part: String| {
        e2e::eventually(std::time::Duration::from_secs(60), async || {
            let text = ctl.ok(args);
            anyhow::ensure!(text.contains(&part), "{text}");
            Ok(())
        })
        .await
    };
    shows(&["events"], format!("m{first}  Elected leader (term")).await;
    let id = format!("{:x}", cluster.member_id(second).await);
    quoratectl(&cluster.endpoints()).ok(&["move-leader", &id]);
    shows(&["events"], format!("The previous leader m{first} handed over.")).await;
    cluster.members[second].kill();
    let stopped = format!("The previous leader m{second} has stopped or is unreachable.");
    shows(&["events", "--warnings"], stopped).await;

    // Times are known for the revisions since the first look at the store.
    cluster
        .client_of(observer)
        .await
        .put("key", "value", None)
        .await
        .unwrap();
    shows(&["history", "key", "--times"], "created key, at ".into()).await;
    let overview = json(&ctl, &["top"]);
    let members = overview["members"].as_array().unwrap().iter();
    let versions = members.filter(|member| member["status"]["quorate_version"].is_string());
    assert_eq!(versions.count(), 2, "{overview}");
}
