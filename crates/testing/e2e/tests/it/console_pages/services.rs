//! The Services page.

use super::*;
use etcd_client::{Txn, TxnOp};
use std::io::{Read, Write};

const SERVICES: &str = ".service .page-head";
const INSTANCES: &str = ".service td:first-child";

/// Registers instances with one lease, and returns that lease.
async fn register(client: &mut Client, instances: &[(impl AsRef<str>, &str)]) -> i64 {
    let lease = client.lease_grant(3000, None).await.unwrap().id();
    let puts = instances
        .iter()
        .map(|(key, value)| TxnOp::put(key.as_ref(), *value, Some(PutOptions::new().with_lease(lease))));
    let txn = Txn::new().and_then(puts.collect::<Vec<_>>());
    client.txn(txn).await.unwrap();
    lease
}

/// Fault: the page needs a reload, groups keys wrongly, lists locks as instances, or draws thousands of rows.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_services_page_follows_instances() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "services")).await;
    tab.wait_for_text("No live instances").await;

    client.put("web/settings", "no lease", None).await.unwrap();
    // The layouts of go-zero and of etcd's naming package, a URL as a name, and a key without a parent.
    let leaving = register(&mut client, &[("pay.rpc/7587", "10.0.0.3:80")]).await;
    let others = [
        (
            "web/10.0.0.1:80",
            r#"{"Addr": "10.0.0.1:80", "Op": 0, "Metadata": {"zone": "a"}}"#,
        ),
        ("web/http://10.0.0.2/api", ""),
        ("alone", "up"),
    ];
    let lease = register(&mut client, &others).await;
    let options = etcd_client::LockOptions::new().with_lease(lease);
    client.lock("job", Some(options)).await.unwrap();
    let [alone, pay, web] = ["No prefix1 instance", "pay.rpc/1 instance", "web/2 instances"];
    wait_for_all(&mut tab, SERVICES, &[alone, pay, web]).await;
    wait_for_match(
        &mut tab,
        ".service tr",
        r"^7587 10.0.0.3:80 127.0.0.1 tonic\S+ \d.* \d+ min",
    )
    .await;
    wait_for_match(&mut tab, ".service tr", "^10.0.0.1:80 10.0.0.1:80 zone=a 127").await;
    client.lease_revoke(leaving).await.unwrap();
    wait_for_all(&mut tab, SERVICES, &[alone, web]).await;
    wait_for_match(
        &mut tab,
        ".arrivals li:first-child",
        "^left .* pay.rpc/7587 Lease expired",
    )
    .await;
    wait_for_match(&mut tab, ".arrivals li:last-child", "^joined .* pay.rpc/7587$").await;

    let mut leases = Vec::new();
    for batch in 0..50 {
        let instances: Vec<_> = (0..100)
            .map(|i| (format!("fleet/{batch:02}{i:02}"), "up"))
            .collect();
        leases.push(register(&mut client, &instances).await);
    }
    tab.click("a", "Show all 5,000").await;
    tab.click("button", "Next").await;
    let second_page: Vec<String> = (50..100).map(|i| format!("{i:04}")).collect();
    let second_page: Vec<&str> = second_page.iter().map(String::as_str).collect();
    wait_for_all(&mut tab, INSTANCES, &second_page).await;
    client.lease_revoke(leases[7]).await.unwrap();
    tab.wait_for_text("51–100 of 4,900 instances").await;
    tab.fill("input[type=search]", "FLEET/4999").await;
    wait_for_all(&mut tab, INSTANCES, &["4999"]).await;

    tab.click("nav .long", "Leases").await;
    tab.fill(".page-leases input", "fleet/4999").await;
    wait_for_all(&mut tab, "td:first-child", &[&format!("{:x}", leases[49])]).await;
    tab.click("nav .long", "Locks").await;
    tab.fill(".page-locks input", "other").await;
    tab.wait_for_text("No matching locks").await;
    tab.fill(".page-locks input", "JOB").await;
    wait_for_all(&mut tab, ".lock h2", &["job"]).await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: markup in a key, a value or a user agent becomes a part of a page, or invisible characters disguise a name.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn hostile_instances_are_only_text() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let member = &cluster.members[0];
    let host = member.endpoint().replace("http://", "");
    let mut stream = std::net::TcpStream::connect(&host).unwrap();
    let body = r#"{"ID": 7, "TTL": 3000}"#;
    let request = format!(
        "POST /v3/lease/grant HTTP/1.1\r\nHost: {host}\r\nUser-Agent: <img src=agent>\r\nConnection: close\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
    let mut client = cluster.client().await;
    client
        .put("<img src=key>\u{202e}*/vote/setting", "", None)
        .await
        .unwrap();
    let value = format!("<img src=value>{}", "x".repeat(5000));
    join_election(&mut client, "<img src=key>\u{202e}*/vote", &value, 7).await;
    for key in ["<img src=key>\u{202e}*/7".as_bytes(), b"\xff/\x00"] {
        let options = PutOptions::new().with_lease(7);
        client.put(key, value.as_str(), Some(options)).await.unwrap();
    }

    let mut tab = browser.tab().await;
    tab.set_screen(390, false).await;
    let key = "<img src=key>\\u{202e}*";
    for (page, texts) in [
        ("leases", &[key, "<img src=agent>"][..]),
        (
            "locks",
            &[
                key,
                "<img src=agent>",
                "<img src=value>",
                "Blocked",
                "*/vote/setting",
                "1 waiting",
            ],
        ),
        ("load", &[key, "\\xff/"]),
        ("services", &[key, "<img src=agent>", "<img src=value>", "\\xff/"]),
    ] {
        tab.open(&address(member, page)).await;
        for text in texts {
            tab.wait_for_text(text).await;
        }
        tab.wait_for("!document.querySelector('img') && document.documentElement.scrollWidth <= 390")
            .await;
    }
    tab.click(".service h2 a", &format!("{key}/")).await;
    wait_for_all(&mut tab, INSTANCES, &["7"]).await;
    assert_eq!(tab.errors, Vec::<String>::new());
}
