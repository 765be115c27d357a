//! The web console in a real browser, against clusters of real processes.
//!
//! `QUORATE_AXE` names the file `axe.min.js` of the npm package `axe-core`, which checks the accessibility of the pages.
//! With `QUORATE_SCREENSHOTS`, the tests write the pictures of the documentation to this directory.

use crate::ctl::quoratectl;
use e2e_tests::{Authority, Browser, Cluster, Member, Setup, Tab};
use etcd_client::{Client, PermissionType, PutOptions};
use prerequisites::needs;
use serde_json::json;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

/// Pages with the keys that [`seed`] writes.
const PAGES: [&str; 9] = [
    "overview",
    "keys/",
    "keys/config/limits",
    "keys/config/*",
    "leases",
    "locks",
    "access",
    "requests",
    "events",
];

pub fn address(member: &Member, page: &str) -> String {
    format!("{}/console/#/{page}", member.endpoint())
}

/// Waits until a page shows its contents, and no error.
async fn wait_until_loaded(tab: &mut Tab) {
    let condition =
        "Boolean(document.querySelector('h1')) && !document.querySelector('.loading, [role=alert]')";
    tab.wait_for(condition).await;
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
        client
            .put(format!("elections/scheduler/{lease:x}"), name, attached())
            .await
            .unwrap();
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
    tab.wait_for_text("m0 does not respond").await;
    cluster.members[0].start();
    // The watch of the key continues without the user.
    tab.wait_for("!document.body.innerText.includes('does not respond')")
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
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a change made in the console overwrites one that the user has not seen.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn changes_of_others_are_not_overwritten() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("key", "first", None).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/key")).await;
    tab.wait_for_text("first").await;
    // Without this, nothing can be changed.
    tab.wait_for("![...document.querySelectorAll('button')].some((button) => button.textContent === 'Edit')")
        .await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "mine").await;
    client.put("key", "theirs", None).await.unwrap();
    tab.click("button", "Save").await;
    tab.wait_for_text("while you edited it").await;
    let value = async |client: &mut Client| {
        let response = client.get("key", None).await.unwrap();
        response.kvs()[0].value_str().unwrap().to_owned()
    };
    assert_eq!(value(&mut client).await, "theirs");
    tab.click("button", "Save my text anyway").await;
    tab.wait_for_text("Saved as revision").await;
    assert_eq!(value(&mut client).await, "mine");

    // The same for many keys at once.
    for name in ["jobs/a", "jobs/b", "jobs/c"] {
        client.put(name, "1", None).await.unwrap();
    }
    tab.open(&address(&cluster.members[0], "keys/jobs/*")).await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Delete all…").await;
    tab.wait_for_text("3 to delete").await;
    client.put("jobs/b", "2", None).await.unwrap();
    tab.click("dialog button", "Delete 3 keys").await;
    tab.wait_for_text("Left out, because they were changed after the preview: 1 key.")
        .await;
    let left = client
        .get("jobs/", Some(etcd_client::GetOptions::new().with_prefix()))
        .await
        .unwrap();
    assert_eq!(
        left.kvs()
            .iter()
            .map(|kv| kv.key_str().unwrap())
            .collect::<Vec<_>>(),
        ["jobs/b"]
    );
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
    tab.wait_for_text("The name or the password is wrong.").await;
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

    // Requests renew a token, and the page makes one every ten seconds.
    tab.wait_for_text("Your login has expired").await;
    log_in(&mut tab, "lovelace").await;
    tab.wait_for("!document.querySelector('dialog')").await;
    tab.click("nav .long", "Access").await;
    tab.fill(".question input", "secret").await;
    tab.wait_for_text("No role of ada permits it").await;
    tab.fill(".question input", "config/limits").await;
    tab.wait_for_text("Role config permits: read config/").await;
}

pub async fn log_in(tab: &mut Tab, password: &str) {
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

/// Draws the pictures in docs/images. Without `QUORATE_SCREENSHOTS` they are discarded, and their charts are empty.
///
/// Fault: a page has changed so that its picture cannot be drawn again.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn screenshots() {
    let kept = std::env::var_os("QUORATE_SCREENSHOTS").map(PathBuf::from);
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Cluster::start(3).await;
    let mut client = cluster.client().await;
    seed(&mut client).await;
    let load = tokio::spawn(async move {
        for i in 0u64.. {
            // Changes slowly, so that the charts show something.
            let pause = 3.0 + 2.0 * (i as f64 / 4000.0).sin();
            tokio::time::sleep(Duration::from_micros((pause * 1000.0) as u64)).await;
            let key = format!("sessions/{:04}", i % 5000);
            let _ = client.get(key.as_str(), None).await;
            if i % 4 == 0 {
                let _ = client.put(key, "{}", None).await;
            }
        }
    });
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "overview")).await;
    tab.wait_for("Boolean(document.querySelector('h1'))").await;
    if kept.is_some() {
        // The page is opened afterwards, so that the charts show what the member has recorded.
        tokio::time::sleep(Duration::from_secs(70)).await;
        let leader = cluster.leader().await;
        cluster.members[leader].kill();
        tokio::time::sleep(Duration::from_secs(15)).await;
        cluster.members[leader].start();
        tokio::time::sleep(Duration::from_secs(50)).await;
        tab.open(&address(&cluster.members[(leader + 1) % 3], "overview"))
            .await;
        tab.wait_for_text("All 3 members are healthy").await;
    }
    let directory = kept.unwrap_or_else(|| cluster.dir().to_owned());
    let file = |name: &str| directory.join(format!("{name}.png"));
    tab.screenshot(&file("console-overview")).await;
    tab.set_screen(1280, true).await;
    tab.screenshot(&file("console-overview-dark")).await;
    tab.set_screen(1280, false).await;
    tab.click("nav .long", "Events").await;
    tab.wait_for_text("Only warnings").await;
    tab.screenshot(&file("console-events")).await;
    // Members know the times of the changes since their start.
    let limits = r#"{"requests": 800, "burst": 100, "regions": ["eu", "us"]}"#;
    cluster
        .client()
        .await
        .put("config/limits", limits, None)
        .await
        .unwrap();
    tab.eval("location.hash = '#/keys/config/limits'").await.unwrap();
    tab.click("button", "History").await;
    tab.click(".change-head .badge", "changed").await;
    tab.wait_for("Boolean(document.querySelector('.diff'))").await;
    tab.screenshot(&file("console-keys")).await;
    load.abort();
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

/// Fault: the editor changes bytes that the user has not, loses an edit, or breaks JSON without a warning.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn edits_and_imports_write_only_what_the_user_means() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("text", "\u{feff}a\r\nb\nc\r\nd", None).await.unwrap();
    client.put("app:json", "{\"a\": 1}", None).await.unwrap();
    let mut value = async |key: &str| {
        let response = client.get(key, None).await.unwrap();
        response.kvs()[0].value_str().unwrap().to_owned()
    };
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/text")).await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "\u{feff}a\nb\nchanged\nnew\nd").await;
    tab.eval("window.confirm = () => { window.asked = true; return false; }")
        .await
        .unwrap();
    tab.click("nav .long", "Leases").await;
    tab.wait_for("window.asked === true && location.hash === '#/keys/text'")
        .await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Saved as revision").await;
    assert_eq!(value("text").await, "\u{feff}a\r\nb\nchanged\r\nnew\r\nd");

    let choose = "(() => { const select = document.querySelector('.side-foot select'); select.value = ':'; \
                  select.dispatchEvent(new Event('change')); })()";
    tab.eval(choose).await.unwrap();
    tab.click(".row-name", "app:").await;
    tab.click("button", "Space").await;
    tab.wait_for_text("in 1 entry").await;
    tab.click(".row-name", "json").await;
    tab.wait_for("document.querySelector('.key-title')?.textContent === 'app:json'")
        .await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "{\"a\": 1,\n}").await;
    tab.wait_for_text("line 2, column 1: expected a name in double quotes, but found }")
        .await;
    tab.wait_for("document.querySelector('.code .json-name')?.textContent === '\"a\"'")
        .await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Not saved").await;
    assert_eq!(value("app:json").await, "{\"a\": 1}");
    tab.click("button", "Save as it is").await;
    tab.wait_for_text("Saved as revision").await;

    tab.eval("location.hash = '#/keys/'").await.unwrap();
    tab.wait_for("Boolean(document.querySelector('input[type=file]'))")
        .await;
    for (file, expected) in [
        (
            r#"{"kvs":[{"key":"test","value":"true"}]}"#,
            "Entry 1 (line 1, column 16) is wrong: its key \"test\" looks like plain",
        ),
        (
            r#"{"kvs":[{"key":"YQ==","value":""},{"key":"foo"}]}"#,
            "Entry 2 (line 1, column 42) is wrong: its key \"foo\" is not",
        ),
        (
            r#"{"kvs":[{"key":"YQ==","value":"foo"}]}"#,
            "its value is not base64",
        ),
        (
            r#"{"kvs":[{"key":"YQ==","value":""},{"key":"YQ=="}]}"#,
            "the same key as entry 1",
        ),
        (
            r#"{"kvs":[{"key":"dGV4dA==","mod_revision":2}]}"#,
            "No entry has a value",
        ),
        ("{\"kvs\":[\n{\"key\" 1}]}", "line 2, column 8: expected a colon"),
        (
            "\u{feff}{\"kvs\":[{\"key\":\"YQ==\",\"value\":\"Yg==\"},\r\n{\"key\":\"Yg==\"}]}",
            "2 new",
        ),
        (
            "{\"a\": 1,\n\"a\": 2}",
            "The name \"a\" (line 2, column 1) occurs twice",
        ),
        (r#"{"a": "\ud800"}"#, "half of a surrogate pair"),
        (r#"{"header": {"revision": 5}}"#, "The list \"kvs\" is missing"),
        ("[1]", "This JSON is not an object"),
    ] {
        choose_file(&mut tab, file).await;
        tab.wait_for_text(expected).await;
        tab.click("dialog .dialog-head button", "").await;
        tab.wait_for("!document.querySelector('dialog')").await;
    }

    tab.eval("location.hash = '#/keys/app:*'").await.unwrap();
    tab.wait_for("document.querySelector('.key-title')?.textContent === 'app:'")
        .await;
    let plain = r#"{"größe": "a\"}\n", "id": 12345678901234567890, "nested": {"list": [1.0, "]"]}, "__proto__": null}"#;
    choose_file(&mut tab, &format!("\u{feff}{plain}\r\n")).await;
    tab.click("dialog button", "Write 4 keys").await;
    tab.wait_for_text("Done: 4 keys.").await;
    for (key, expected) in [
        ("app:größe", "a\"}\n"),
        ("app:id", "12345678901234567890"),
        ("app:nested", r#"{"list": [1.0, "]"]}"#),
        ("app:__proto__", "null"),
    ] {
        assert_eq!(value(key).await, expected);
    }
    assert_eq!(tab.errors, Vec::<String>::new());
}

async fn choose_file(tab: &mut Tab, text: &str) {
    let script = format!(
        "(() => {{ const files = new DataTransfer(); files.items.add(new File([{}], 'keys.json')); \
         const input = document.querySelector('input[type=file]'); input.files = files.files; \
         input.dispatchEvent(new Event('change')); }})()",
        json!(text)
    );
    tab.eval(&script).await.unwrap();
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

/// A running `quoratectl console`, which ends when dropped.
pub struct LocalConsole {
    process: Child,
    pub url: String,
}

impl LocalConsole {
    pub fn start(endpoints: &[String], flags: &[&str]) -> LocalConsole {
        let mut command = quoratectl(endpoints).command(flags);
        command.args(["console", "--command-timeout=30s", "--dial-timeout=30s"]);
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(process.stdout.take().unwrap())
            .read_line(&mut url)
            .unwrap();
        let url = url.trim().to_owned();
        let console = LocalConsole { process, url };
        assert!(console.url.starts_with("http://127.0.0.1:"), "{}", console.url);
        console
    }

    /// Returns the status line of the response to a transaction. `secret` is whether the path has it.
    fn post(&self, secret: bool, headers: &str) -> String {
        let parts: Vec<&str> = self.url.split('/').collect();
        let (address, path) = (parts[2], if secret { parts[3] } else { "guessed" });
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        let head =
            format!("POST /{path}/v3/kv/txn HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{headers}");
        stream
            .write_all(format!("{head}Content-Length: 2\r\n\r\n{{}}").as_bytes())
            .unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        String::from_utf8_lossy(&status).into_owned()
    }
}

impl Drop for LocalConsole {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Fault: the console cannot be used on a cluster with client certificates, or lends the login to others.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn quoratectl_serves_the_console_with_mutual_tls() {
    let browser = Browser::start().expect("Chromium is installed");
    let authority = Authority::new();
    let (server, root) = (authority.issue("server", 1), authority.issue("root", 2));
    let mut cluster = Setup::default()
        .secure(true, false)
        .flag(&format!("--cert-file={}", server.certificate))
        .flag(&format!("--key-file={}", server.key))
        .flag(&format!("--trusted-ca-file={}", authority.file()))
        .flag("--client-cert-auth")
        .flag("--enable-grpc-gateway=false")
        .flag("--bcrypt-cost=4")
        .launch(3);
    let (trusted, [cert, key]) = (format!("--cacert={}", authority.file()), root.flags());
    let flags = [&*trusted, &*cert, &*key];
    let endpoints = cluster.endpoints();
    let ctl = quoratectl(&endpoints);
    let run = async |line: &str| {
        let args: Vec<&str> = flags.into_iter().chain(line.split(' ')).collect();
        e2e_tests::eventually(Duration::from_secs(60), async || {
            let (success, text) = ctl.run(&args, "");
            anyhow::ensure!(success || text.contains("already exists"), "{text}");
            Ok(())
        })
        .await
    };
    for line in [
        "put config/limits first",
        "user add root:secret",
        "user grant-role root root",
        "auth enable",
    ] {
        run(line).await;
    }
    let (_, text) = ctl.run(&[&trusted, "console"], "");
    assert!(text.contains("set --cert and --key"), "{text}");

    let console = LocalConsole::start(&endpoints, &flags);
    assert_eq!(console.post(true, ""), "HTTP/1.1 200");
    assert_eq!(console.post(false, ""), "HTTP/1.1 403");
    assert_eq!(
        console.post(true, "Origin: http://127.0.0.1:1\r\n"),
        "HTTP/1.1 403"
    );
    let mut tab = browser.tab().await;
    for page in PAGES {
        tab.open(&format!("{}#/{page}", console.url)).await;
        wait_until_loaded(&mut tab).await;
    }
    tab.open(&console.url).await;
    tab.wait_for_text("The first expires in").await;

    // The page continues with another member, and so does its watch.
    tab.open(&format!("{}#/keys/config/limits", console.url)).await;
    tab.wait_for_text("first").await;
    cluster.members[0].kill();
    run("put config/limits second").await;
    tab.wait_for_text("second").await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "third").await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Saved as revision").await;
    tab.click("button", "History").await;
    tab.wait_for_text("version 3").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: the pages show wrong keys or changes, or none, if the cluster has only etcd's API.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn quoratectl_replaces_a_missing_console_service() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Setup::default().flag("--enable-console=false").start(1).await;
    let mut client = cluster.client().await;
    seed(&mut client).await;
    for batch in 0..3 {
        let puts = (0..100).map(|i| etcd_client::TxnOp::put(format!("many/{batch}{i:02}"), "", None));
        client
            .txn(etcd_client::Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await
            .unwrap();
    }
    client.delete("config/search", None).await.unwrap();
    let console = LocalConsole::start(&cluster.endpoints(), &[]);
    let mut tab = browser.tab().await;
    tab.open(&console.url).await;
    tab.wait_for_text("Load, events, disks and backups are not checked")
        .await;
    tab.click("nav .long", "Locks").await;
    tab.wait_for_text("scheduler-b").await;
    tab.click("nav .long", "Keys").await;
    let rows = "[...document.querySelectorAll('.row')].map((row) => row.textContent).join()";
    tab.wait_for(&format!(
        "{rows} === '/3,config/1,elections/2,locks/2,many/300,services/2'"
    ))
    .await;

    tab.click(".row-name", "config/").await;
    let kinds = "[...document.querySelectorAll('.change .badge')].map((badge) => badge.textContent).join()";
    tab.wait_for(&format!("{kinds} === 'deleted,created,changed,created'"))
        .await;
    tab.click(".change-head .badge", "changed").await;
    tab.wait_for_text("\"regions\"").await;
    tab.click("button", "Compare revisions").await;
    tab.fill(".inline-form input", "2").await;
    tab.click("button", "Compare").await;
    tab.wait_for(&format!("{kinds} === 'changed'")).await;

    tab.fill("#search", "8080").await;
    tab.click("button", "Search").await;
    tab.wait_for_text("2 matches in 310 keys").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}
