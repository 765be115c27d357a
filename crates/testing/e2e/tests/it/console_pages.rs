//! The web console in a real browser, against clusters of real processes.
//!
//! `QUORATE_AXE` names the file `axe.min.js` of the npm package `axe-core`, which checks the accessibility of the pages.

mod attribution;
mod cluster;
mod configuration;
mod editing;
mod imports;
mod key_tree;
mod local;
mod logins;
mod outcomes;
mod screenshots;
mod services;
mod undo;

pub(crate) use local::LocalConsole;

use e2e::{Browser, Cluster, Member, Setup, Tab};
use etcd_client::{Client, PermissionType, PutOptions};
use prerequisites::needs;
use serde_json::json;
use std::time::Duration;

/// Pages with the keys that [`seed`] writes.
const PAGES: [&str; 11] = [
    "overview",
    "keys/",
    "keys/config/limits",
    "keys/config/*",
    "services",
    "load",
    "leases",
    "locks",
    "access",
    "requests",
    "events",
];

pub(crate) fn address(member: &Member, page: &str) -> String {
    format!("{}/console/#/{page}", member.endpoint())
}

/// Waits until a page shows its contents, and no error.
async fn wait_until_loaded(tab: &mut Tab) {
    let condition =
        "Boolean(document.querySelector('h1')) && !document.querySelector('.loading, [role=alert]')";
    tab.wait_for(condition).await;
}

/// Waits until the elements that match a selector have exactly these texts.
async fn wait_for_all(tab: &mut Tab, selector: &str, texts: &[&str]) {
    let condition = format!(
        "[...document.querySelectorAll({})].map((node) => node.textContent).join('|') === {}",
        json!(selector),
        json!(texts.join("|"))
    );
    tab.wait_for(&condition).await;
}

/// Waits until the text of an element matches a regular expression. Any white space counts as one space.
async fn wait_for_match(tab: &mut Tab, selector: &str, pattern: &str) {
    let condition = format!(
        r"[...document.querySelectorAll({})].some((node) => RegExp({}).test(node.innerText.replace(/\s+/g, ' ').trim()))",
        json!(selector),
        json!(pattern)
    );
    tab.wait_for(&condition).await;
}

/// Becomes a candidate as Go's client does, without waiting for the turn.
async fn join_election(client: &mut Client, election: &str, value: &str, lease: i64) {
    use etcd_client::{Compare, CompareOp, Txn, TxnOp};
    let key = format!("{election}/{lease:x}");
    let txn = Txn::new()
        .when([Compare::create_revision(&*key, CompareOp::Equal, 0)])
        .and_then([TxnOp::put(
            &*key,
            value,
            Some(PutOptions::new().with_lease(lease)),
        )])
        .or_else([TxnOp::get(&*key, None)]);
    client.txn(txn).await.unwrap();
}

/// Writes keys that make every page show something.
async fn seed(client: &mut Client) {
    for limits in [
        r#"{"requests": 500, "burst": 50}"#,
        r#"{"requests": 800, "burst": 50, "regions": ["eu", "us"]}"#,
    ] {
        client.put("config/limits", limits, None).await.unwrap();
    }
    client.put("config/search", "on", None).await.unwrap();
    for name in ["cart", "search", "web"] {
        let pod =
            json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "namespace": "shop" } });
        let key = format!("/registry/pods/shop/{name}");
        client.put(key, pod.to_string(), None).await.unwrap();
    }
    for (place, name) in ["scheduler-a", "scheduler-b"].into_iter().enumerate() {
        let lease = client
            .lease_grant(600 + 60 * place as i64, None)
            .await
            .unwrap()
            .id();
        let attached = || Some(PutOptions::new().with_lease(lease));
        join_election(client, "elections/scheduler", name, lease).await;
        client
            .put(format!("locks/backup/{lease:x}"), "", attached())
            .await
            .unwrap();
        client
            .put(format!("services/{name}"), r#"{"port": 8080}"#, attached())
            .await
            .unwrap();
    }
}

/// Fault: the page shows old data, or an error that does not go away, after a member has failed.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn pages_follow_the_failure_of_a_member() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Cluster::start(3).await;
    seed(&mut cluster.client().await).await;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "overview")).await;
    tab.wait_for_text("All 3 members are healthy").await;

    cluster.members[2].kill();
    tab.wait_for_text("No response").await;
    // Every page works while a member is missing.
    for page in PAGES {
        tab.open(&address(&cluster.members[0], page)).await;
        wait_until_loaded(&mut tab).await;
    }
    tab.open(&address(&cluster.members[0], "overview")).await;
    cluster.members[2].start();
    tab.wait_for_text("All 3 members are healthy").await;

    tab.open(&address(&cluster.members[0], "keys/config/limits"))
        .await;
    tab.wait_for_text("\"regions\"").await;
    cluster.members[0].kill();
    tab.wait_for_text("m0 is not responding").await;
    cluster.members[0].start();
    // The watch of the key continues without the user.
    tab.wait_for("!document.body.innerText.includes('is not responding')")
        .await;
    cluster
        .client_of(1)
        .await
        .put("config/limits", "changed by another client", None)
        .await
        .unwrap();
    tab.wait_for_text("changed by another client").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a key or value with markup becomes a part of the page, or one with many or strange bytes breaks it.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn hostile_keys_and_values_are_only_text() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    // Without a slash, which would begin a new level of the tree.
    let markup = "<img src=x onerror=\"window.attacked=true\"><script>window.attacked=true";
    client
        .put(markup, format!("{markup}</script>"), None)
        .await
        .unwrap();
    client.put("reversed\u{202e}txt.exe", "a", None).await.unwrap();
    client
        .put(
            b"bytes\xff\x00\xfe".to_vec(),
            (0..=255).collect::<Vec<u8>>(),
            None,
        )
        .await
        .unwrap();
    client
        .user_add("root\u{202e}\u{9b}", "secret", None)
        .await
        .unwrap();
    client.put("large", "x".repeat(1_500_000), None).await.unwrap();
    client.put("nested", "[".repeat(100_000), None).await.unwrap();

    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/")).await;
    tab.click(".row-name", markup).await;
    // In the tree, the title, and the value.
    tab.wait_for("document.querySelector('.value')?.textContent.includes('<script>')")
        .await;
    tab.wait_for("document.querySelectorAll('main img, main script').length === 0 && !window.attacked")
        .await;
    tab.click(".row-name", "reversed\\u{202e}txt.exe").await;
    tab.click(".row-name", "bytes\\xff\\x00\\xfe").await;
    tab.wait_for_text("000010  10 11 12 13").await;
    tab.click(".row-name", "nested").await;
    tab.wait_for("document.querySelector('.key-title')?.textContent === 'nested'")
        .await;
    tab.click(".row-name", "large").await;
    tab.wait_for_text("Only the beginning of 1.4 MiB is shown").await;
    tab.open(&address(&cluster.members[0], "access")).await;
    tab.wait_for_text(r"root\u{202e}\u{9b}").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: users see keys that they may not read, or an expired login makes the page useless.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn users_see_only_what_they_may_read() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Setup::default().flag("--auth-token-ttl=5").start(1).await;
    let mut client = cluster.client().await;
    client.put("config/limits", "visible", None).await.unwrap();
    client.put("secret", "hidden", None).await.unwrap();
    client.user_add("root", "root", None).await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.user_add("ada", "lovelace", None).await.unwrap();
    client.role_add("config").await.unwrap();
    let permission = etcd_client::Permission::new(PermissionType::Read, "config/").with_prefix();
    client.role_grant_permission("config", permission).await.unwrap();
    client.user_grant_role("ada", "config").await.unwrap();
    client.auth_enable().await.unwrap();

    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/")).await;
    log_in(&mut tab, "wrong").await;
    tab.wait_for_text("Incorrect username or password.").await;
    log_in(&mut tab, "lovelace").await;
    tab.click(".row-name", "config/").await;
    tab.click(".row-name", "limits").await;
    tab.wait_for_text("visible").await;
    tab.wait_for("!document.body.innerText.includes('secret')").await;
    // The token is only in memory.
    tab.wait_for(
        "document.cookie === '' && !JSON.stringify({ ...localStorage, ...sessionStorage }).includes('ken')",
    )
    .await;

    // An open watch keeps a token alive. Other pages renew it only with a request every ten seconds.
    tab.click("nav .long", "Access").await;
    tab.wait_for_text("Your login has expired").await;
    log_in(&mut tab, "lovelace").await;
    tab.wait_for("!document.querySelector('dialog')").await;
    tab.click("nav .long", "Access").await;
    tab.fill(".question input", "secret").await;
    tab.wait_for_text("No role of ada permits it").await;
    tab.fill(".question input", "config/limits").await;
    tab.wait_for_text("Role config permits: read config/").await;
}

pub(crate) async fn log_in(tab: &mut Tab, password: &str) {
    tab.fill("input[name=user]", "ada").await;
    tab.fill("input[name=password]", password).await;
    tab.click("dialog button", "Log in").await;
}

/// Fault: a page cannot be used with a keyboard or screen reader, or is wider than a small screen.
#[needs(chromium, axe)]
#[tokio::test(flavor = "multi_thread")]
async fn all_pages_are_accessible() {
    let browser = Browser::start().expect("Chromium is installed");
    let axe = std::env::var_os("QUORATE_AXE").expect("QUORATE_AXE names the file axe.min.js");
    let axe = std::fs::read_to_string(axe).expect("axe can be read");
    let cluster = Cluster::start(3).await;
    seed(&mut cluster.client().await).await;
    let mut tab = browser.tab().await;
    for (width, is_dark) in [(1280, false), (1280, true), (390, false)] {
        tab.set_screen(width, is_dark).await;
        for page in PAGES {
            tab.open(&address(&cluster.members[0], page)).await;
            tab.wait_for("Boolean(document.querySelector('h1')) && !document.querySelector('.loading')")
                .await;
            tab.wait_for("document.documentElement.scrollWidth <= innerWidth")
                .await;
            tab.eval(&format!("{{ {axe} }}")).await.unwrap();
            let script = "axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations.map(({ help, nodes }) \
                          => `${help}: ${nodes[0].html}`))";
            let violations = tab.eval(script).await.unwrap();
            assert_eq!(violations, json!([]), "{page}, {width} pixels, dark: {is_dark}");
        }
    }
    // With the keyboard alone: to the tree, into a prefix, and to a key.
    tab.set_screen(1280, false).await;
    tab.open(&address(&cluster.members[0], "keys/")).await;
    tab.wait_for("document.querySelectorAll('.row').length > 3").await;
    tab.eval("document.querySelector('.tree').focus()").await.unwrap();
    for key in ["c", "ArrowRight"] {
        tab.press(key, if key.len() == 1 { key } else { "" }).await;
    }
    tab.wait_for("[...document.querySelectorAll('.row')].some((row) => row.textContent === 'limits')")
        .await;
    tab.press("ArrowDown", "").await;
    tab.press("Enter", "\r").await;
    tab.wait_for("document.querySelector('.key-title')?.textContent === 'config/limits'")
        .await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: the browser becomes slow with many keys, because it loads or draws all of them.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_tree_loads_and_draws_only_what_is_visible() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for batch in 0..100 {
        let puts =
            (0..100).map(|i| etcd_client::TxnOp::put(format!("many/{:05}", 100 * batch + i), "", None));
        let txn = etcd_client::Txn::new().and_then(puts.collect::<Vec<_>>());
        client.txn(txn).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/")).await;
    tab.click(".row-name", "many/").await;
    tab.wait_for_text("10,000").await;
    tab.wait_for("document.querySelectorAll('.row').length < 100")
        .await;
    // At the end of the loaded part, the next one is loaded.
    let scroll = "(() => { const tree = document.querySelector('.tree'); tree.scrollTop = tree.scrollHeight; \
                  return tree.scrollHeight > 28 * 1200; })()";
    tab.wait_for(scroll).await;
    tab.wait_for("document.querySelectorAll('.row').length < 100")
        .await;
}

/// Fault: the page shows wrong differences or permissions.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn differences_and_permissions_are_correct() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "overview")).await;
    tab.wait_for("Boolean(document.querySelector('h1'))").await;
    let modules = "Promise.all(['linediff', 'permissions', 'bytes'].map((name) => \
                   import(document.querySelector('script').src.replace('main', name))))";

    let script = format!(
        "{modules}.then(([{{ diffLines }}]) => diffLines('a\\nb\\nc\\nd', 'a\\nc\\nx\\nd').map((line) => line.join('')))"
    );
    assert_eq!(
        tab.eval(&script).await.unwrap(),
        json!([" a", "-b", " c", "+x", " d"])
    );

    // Two neighbouring permissions cover a prefix together. A gap between them does not.
    for (start, is_allowed) in [("a/m", true), ("a/n", false)] {
        let script = format!(
            "{modules}.then(([, {{ decide }}, {{ encode }}]) => {{ \
             const range = (key, end) => ({{ key: encode(key), range_end: encode(end) }}); \
             const permissions = [range('a/', 'a/m'), {{ ...range('{start}', 'b'), permType: 'READWRITE' }}]; \
             return decide({{ roles: [{{ name: 'r', permissions }}], action: 'READ', key: encode('a/'), isPrefix: true }}) }})"
        );
        let decision = tab.eval(&script).await.unwrap();
        assert_eq!(decision["isAllowed"], is_allowed, "{decision}");
    }
}

/// Fault: without a quorum, failed requests look like traffic with a good latency.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn failed_requests_are_errors_and_not_traffic() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Cluster::start(2).await;
    let mut tab = browser.tab().await;
    // A browser at the client URL gets the console.
    tab.open(&cluster.members[0].endpoint()).await;
    tab.wait_for_text("Requests per second").await;
    let mut client = cluster.client_of(0).await;
    cluster.members[1].kill();
    tab.wait_for_text("Has no leader, and cannot serve writes.").await;
    let load = tokio::spawn(async move {
        loop {
            let _ = tokio::time::timeout(Duration::from_millis(200), client.put("key", "value", None)).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    tab.click("button", "5 minutes").await;
    let shown = "(() => { const [reads, writes, errors, median] = [...document.querySelectorAll('.chart-value strong')] \
                 .map((value) => value.textContent); return writes === '0' && Number(errors) > 0 && median === '–'; })()";
    tab.wait_for(shown).await;
    load.abort();
    assert_eq!(tab.errors, Vec::<String>::new());
}
