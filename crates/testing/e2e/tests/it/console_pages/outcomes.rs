//! Every change does what its dialog said, and shows its outcome.

use super::*;
use etcd_client::{GetOptions, Txn, TxnOp};

/// Holds back the page's transactions until it calls `proceed()`, and refuses to discard typed text.
const SLOW_WRITES: &str = "(() => { const send = fetch; const gate = new Promise((resolve) => (window.proceed = resolve)); \
    window.fetch = async (url, init) => { if (url.pathname.endsWith('kv/txn')) await gate; return send(url, init); }; \
    window.asked = 0; window.confirm = () => (window.asked++, false); })()";
const OUTCOME_IS_IN_VIEW: &str = "(() => { const node = document.activeElement, { top, bottom } = node.getBoundingClientRect(); \
    return Boolean(node.closest('.outcome')) && top >= 52 && bottom <= innerHeight; })()";

async fn open_editing(browser: &Browser, cluster: &Cluster, page: &str) -> Tab {
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], page)).await;
    tab.click("header label", "Editing").await;
    tab
}

async fn value(client: &mut Client, key: &str) -> Option<String> {
    let response = client.get(key, None).await.unwrap();
    response
        .kvs()
        .first()
        .map(|kv| kv.value_str().unwrap().to_owned())
}

/// Fault: a failed save is out of view, or hides the other's change because it is at the end of a long line.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_in_view_and_complete() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let json = |last: &str| format!(r#"{{"padding": "{}", "last": "{last}"}}"#, "x ".repeat(4000));
    client.put("key", json("old"), None).await.unwrap();
    let mut tab = open_editing(&browser, &cluster, "keys/key").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", &json("ours")).await;
    client.put("key", json("them"), None).await.unwrap();
    tab.click("button", "Save").await;
    wait_for_all(&mut tab, ".diff mark", &["them", "ours"]).await;
    tab.wait_for(OUTCOME_IS_IN_VIEW).await;

    tab.eval(SLOW_WRITES).await.unwrap();
    tab.click("button", "Cancel").await;
    tab.wait_for("asked === 1 && Boolean(document.querySelector('textarea'))")
        .await;
}

/// Fault: text that is typed during a save, or into New key, is dropped, or is saved while editing is off.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn typed_text_is_kept() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("key", "old", None).await.unwrap();
    let mut tab = open_editing(&browser, &cluster, "keys/").await;
    tab.eval(SLOW_WRITES).await.unwrap();
    tab.click("button", "New key").await;
    tab.fill("dialog [name=value]", "{\"a\": 1,}").await;
    tab.wait_for_text("This is not JSON").await;
    // Browsers close a dialog at the second attempt, even if the page objects.
    for attempts in 1..=3 {
        tab.press("Escape", "").await;
        tab.wait_for(&format!(
            "asked === {attempts} && document.querySelector('dialog[open] textarea').value !== ''"
        ))
        .await;
    }
    tab.fill("dialog [name=value]", "").await;
    tab.click("dialog button", "Cancel").await;

    tab.click(".row-name", "key").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "one").await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Saving…").await;
    tab.fill("textarea", "one two").await;
    tab.eval("proceed()").await.unwrap();
    tab.wait_for_text("still has revision 3").await;
    tab.wait_for("document.querySelector('textarea').value === 'one two'")
        .await;

    // Staying must not cost the previous page its place in the history.
    tab.eval("history.back()").await.unwrap();
    tab.wait_for("asked === 4 && location.hash === '#/keys/key'")
        .await;

    tab.click("header label", "Editing").await;
    tab.eval("document.querySelector('.editor').requestSubmit()")
        .await
        .unwrap();
    tab.wait_for_text("Not saved: editing is off").await;
    assert_eq!(value(&mut client, "key").await.unwrap(), "one");
    tab.click("header label", "Editing").await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Saved as revision 4").await;
    assert_eq!(value(&mut client, "key").await.unwrap(), "one two");
    tab.eval("history.back()").await.unwrap();
    tab.wait_for("location.hash === '#/keys/'").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: Delete removes a value that the user has not seen, or a double click reports a failure after a success.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_keeps_its_revision() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("key", "seen", None).await.unwrap();
    let mut tab = open_editing(&browser, &cluster, "keys/key").await;
    tab.click("button", "Delete").await;
    client.put("key", "newer", None).await.unwrap();
    tab.wait_for_text("newer").await;
    tab.click("dialog button", "Delete").await;
    tab.wait_for_text("Not deleted: the key has changed").await;
    tab.wait_for(OUTCOME_IS_IN_VIEW).await;
    assert_eq!(value(&mut client, "key").await.unwrap(), "newer");

    tab.click("dialog button", "Cancel").await;
    tab.wait_for("!document.querySelector('dialog')").await;
    tab.click("button", "Delete").await;
    tab.wait_for_text("still has revision 3").await;
    let twice = "(() => { const send = fetch; window.writes = 0; \
                 window.fetch = (url, init) => ((writes += url.pathname.endsWith('kv/txn')), send(url, init)); \
                 const button = document.querySelector('dialog .primary'); button.click(); button.click(); })()";
    tab.eval(twice).await.unwrap();
    tab.wait_for_text("This key does not exist").await;
    tab.wait_for("writes === 1 && !document.querySelector('dialog')")
        .await;
}

/// Fault: a running change of many keys can be hidden, and continues unseen.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_running_change_stays_in_view() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for batch in 0..3 {
        let puts = (0..100).map(|i| TxnOp::put(format!("many/{batch}{i:02}"), "", None));
        client
            .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await
            .unwrap();
    }
    let mut tab = open_editing(&browser, &cluster, "keys/").await;
    tab.eval(SLOW_WRITES).await.unwrap();
    tab.click(".row-name", "many/").await;
    tab.click("button", "Delete all…").await;
    tab.click("dialog button", "Delete 300 keys").await;
    tab.wait_for_text("Waiting for the cluster…").await;
    for _ in 0..3 {
        tab.press("Escape", "").await;
    }
    tab.eval("document.querySelector('dialog [aria-label=Close]').click(), history.back()")
        .await
        .unwrap();
    tab.wait_for_text("A change is running").await;
    tab.wait_for("location.hash === '#/keys/many/*' && Boolean(document.querySelector('dialog[open]'))")
        .await;
    let warns = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))";
    assert_eq!(tab.eval(warns).await.unwrap(), true);
    tab.eval("proceed()").await.unwrap();
    tab.wait_for_text("Done: 300 keys").await;
    tab.wait_for(OUTCOME_IS_IN_VIEW).await;
    tab.wait_for_text("No keys yet").await;
    assert_eq!(tab.eval(warns).await.unwrap(), false);
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a running change of many keys can't be stopped, or its finished part can't be undone.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_running_change_stops_after_its_transaction() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for batch in 0..3 {
        let puts = (0..100).map(|i| TxnOp::put(format!("many/{batch}{i:02}"), "", None));
        client
            .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await
            .unwrap();
    }
    let mut tab = open_editing(&browser, &cluster, "keys/many/*").await;
    tab.eval(SLOW_WRITES).await.unwrap();
    tab.click("button", "Delete all…").await;
    tab.click("dialog button", "Delete 300 keys").await;
    tab.click("dialog button", "Stop").await;
    tab.press("Escape", "").await;
    tab.wait_for_text("Stopping…").await;
    tab.eval("proceed()").await.unwrap();
    wait_for_match(&mut tab, ".outcome", "Done: 100 keys. Not done: 200 keys.").await;
    assert!(value(&mut client, "many/099").await.is_none());
    assert!(value(&mut client, "many/100").await.is_some());

    tab.click("dialog button", "Undo now…").await;
    tab.click("dialog button", "Roll back 100 keys").await;
    wait_for_match(&mut tab, ".outcome", "^Done: 100 keys").await;
    assert!(value(&mut client, "many/099").await.is_some());
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: "Remove this waiter?" stops the holder, a dialog promises a successor that is blocked, or outlasts its page.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn lock_dialogs_do_what_they_say() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let mut keys = Vec::new();
    for place in 0..4 {
        if place == 2 {
            client.put("job/note", "", None).await.unwrap();
        }
        let lease = client.lease_grant(600, None).await.unwrap().id();
        keys.push(format!("job/{lease:x}"));
        client
            .put(&*keys[place], "", Some(PutOptions::new().with_lease(lease)))
            .await
            .unwrap();
    }
    let mut tab = open_editing(&browser, &cluster, "locks").await;
    tab.click("button", "Remove").await;
    tab.wait_for_text("It keeps waiting").await;
    client.delete(&*keys[0], None).await.unwrap();
    tab.click("dialog button", "Remove").await;
    tab.wait_for_text("Not removed: this client has acquired the lock")
        .await;
    tab.click("dialog button", "Cancel").await;
    tab.wait_for("!document.querySelector('dialog')").await;

    tab.wait_for_text("2 waiting").await;
    tab.click("button", "Remove").await;
    tab.click("dialog button", "Remove").await;
    tab.wait_for_text("1 waiting").await;
    let left = client
        .get("job/", Some(GetOptions::new().with_prefix()))
        .await
        .unwrap();
    let left: Vec<&str> = left.kvs().iter().map(|kv| kv.key_str().unwrap()).collect();
    assert_eq!(left, [&*keys[1], &*keys[3], "job/note"]);

    tab.click("button", "Release").await;
    tab.wait_for_text("Nobody will acquire the lock").await;
    tab.eval("location.hash = '#/leases'").await.unwrap();
    tab.wait_for_text("4 leases").await;
    tab.click("nav .long", "Locks").await;
    tab.wait_for_text("1 waiting").await;
    tab.wait_for("!document.querySelector('dialog')").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}
