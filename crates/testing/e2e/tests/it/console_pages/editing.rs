//! Changes of keys in the console.

use super::*;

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
    tab.wait_for_text("while you were editing it").await;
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
    tab.wait_for_text("Skipped because of changes since the preview: 1 key.")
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

/// Fault: the editor brings back a released lock without its lease, which blocks that lock for good.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_editor_revives_no_key_that_had_a_lease() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("deploy/1", "host-a", Some(leased)).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/deploy/1")).await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "host-b").await;
    client.lease_revoke(lease).await.unwrap();
    tab.click("button", "Save").await;
    tab.wait_for_text("The key had a lease").await;
    wait_for_all(
        &mut tab,
        ".notice[role=alert] .actions button",
        &["Discard my text"],
    )
    .await;
    assert_eq!(client.get("deploy/1", None).await.unwrap().count(), 0);
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: the editor changes bytes that the user has not, loses an edit, or breaks JSON without a warning.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn edits_write_only_what_the_user_means() {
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
    tab.click("button", "Save anyway").await;
    tab.wait_for_text("Saved as revision").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}
