//! Imports, exports, watchers and recently deleted keys.

use super::*;
use etcd_client::{DeleteOptions, GetOptions, Txn, TxnOp, WatchFilterType, WatchOptions};

async fn choose_file(tab: &mut Tab, name: &str, text: &str) {
    let script = format!(
        "(() => {{ const files = new DataTransfer(); files.items.add(new File([{}], '{name}')); \
         const input = document.querySelector('input[type=file]'); input.files = files.files; \
         return input.dispatchEvent(new Event('change')); }})()",
        json!(text)
    );
    tab.wait_for(&script).await;
}

/// Clicks a button of the dialog, waits for the result, and closes the dialog.
async fn confirm(tab: &mut Tab, action: &str) {
    tab.click("dialog button", action).await;
    tab.wait_for_text("Done: ").await;
    close_dialog(tab).await;
}

async fn close_dialog(tab: &mut Tab) {
    tab.click("dialog button", "Close").await;
    tab.wait_for("!document.querySelector('dialog')").await;
}

/// Returns the keys under a prefix as `key=value`.
async fn contents(client: &mut Client, prefix: &str) -> Vec<String> {
    let options = GetOptions::new().with_prefix();
    let response = client.get(prefix, Some(options)).await.unwrap();
    let kvs = response.kvs().iter();
    kvs.map(|kv| format!("{}={}", kv.key_str().unwrap(), kv.value_str().unwrap()))
        .collect()
}

/// Fault: an import guesses what a file means, touches a leased key, or cannot be undone.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn files_are_previewed_imported_and_undone() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("app/mode", "slow", None).await.unwrap();
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("app/lock", "held", Some(leased)).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/app/*")).await;
    tab.click("header label", "Editing").await;

    choose_file(
        &mut tab,
        "app.properties",
        "mode = fast\r\nlock: mine\r\nsize=010\r\n",
    )
    .await;
    tab.wait_for_text("Skipping 1 key with a lease").await;
    tab.wait_for_text("All keys change in one transaction").await;
    wait_for_all(&mut tab, "dialog :is(del, ins)", &["slow", "fast", "010"]).await;
    tab.click("dialog button", "Write 2 keys").await;
    tab.wait_for_text("quoratectl rollback --change 4").await;
    let imported = ["app/lock=held", "app/mode=fast", "app/size=010"];
    assert_eq!(contents(&mut client, "app/").await, imported);
    client.put("app/other", "stays", None).await.unwrap();
    tab.click("dialog button", "Undo now…").await;
    confirm(&mut tab, "Roll back 2 keys").await;
    let undone = ["app/lock=held", "app/mode=slow", "app/other=stays"];
    assert_eq!(contents(&mut client, "app/").await, undone);

    let capture = "void (URL.createObjectURL = (blob) => (window.saved = blob, 'data:,'))";
    tab.eval(capture).await.unwrap();
    tab.click("button", "Export").await;
    tab.wait_for_text("Skipped 1 key with a lease").await;
    let export = tab.eval("saved.text()").await.unwrap();
    client.lease_revoke(lease).await.unwrap();
    client.delete("app/mode", None).await.unwrap();
    choose_file(&mut tab, "app.json", export.as_str().unwrap()).await;
    confirm(&mut tab, "Write 1 key").await;
    assert_eq!(contents(&mut client, "app/").await, undone[1..]);

    choose_file(&mut tab, ".env", "A=1\n<<<<<<< HEAD\n").await;
    wait_for_match(&mut tab, "dialog [role=alert]", "line 2").await;
    close_dialog(&mut tab).await;

    // The field for the document appears only after a message has named its flag.
    choose_file(&mut tab, "app.yml", "a: 1\n---\ndb:\n  pool: 5\n").await;
    for (field, value) in [("document", "2"), ("layout", "flatten"), ("prefix", "new/")] {
        tab.fill(&format!("dialog [name={field}]"), value).await;
    }
    tab.wait_for_text("new/db/pool").await;
    confirm(&mut tab, "Write 1 key").await;
    assert_eq!(contents(&mut client, "new/").await, ["new/db/pool=5"]);

    choose_file(&mut tab, "db.toml", "[db]\npool = 5\n").await;
    tab.fill("dialog [name=layout]", "whole").await;
    confirm(&mut tab, "Write 1 key").await;
    assert_eq!(
        contents(&mut client, "app/db").await,
        ["app/db.toml=[db]\npool = 5\n"]
    );
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a file that exceeds the size of a request is refused, or loses keys between its parts.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn large_json_files_are_imported_in_parts() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let mut tab = browser.tab().await;
    client.put("app/0", "old", None).await.unwrap();
    tab.open(&address(&cluster.members[0], "keys/app/*")).await;
    tab.click("header label", "Editing").await;
    let files = [
        "Object.fromEntries(entries)",
        "{ 'quorate-prefix': 'app/', 'quorate-keys': Object.fromEntries(entries) }",
        "{ count: 40, kvs: entries.map(([name, value]) => ({ key: btoa('app/' + name), value: btoa(value) })) }",
    ];
    for file in files {
        // Random values, which stay large when they are compressed.
        let script = format!(
            "(() => {{ const random = () => crypto.getRandomValues(new Uint8Array(50000)); \
             window.entries = Array.from({{ length: 40 }}, (_, i) => [`${{i}}`, btoa(String.fromCharCode(...random()))]); \
             const files = new DataTransfer(); files.items.add(new File([JSON.stringify({file})], 'app.json')); \
             const input = document.querySelector('input[type=file]'); input.files = files.files; \
             return input.dispatchEvent(new Event('change')); }})()"
        );
        tab.wait_for(&script).await;
        tab.wait_for_text("This is not atomic").await;
        confirm(&mut tab, "Write 40 keys").await;
        let expected =
            "entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, value]) => `app/${name}=${value}`)";
        let (stored, expected) = (contents(&mut client, "app/").await, tab.eval(expected).await);
        assert!(json!(stored) == expected.unwrap(), "{file}");
    }
}

/// Fault: a key's page misses the watchers on another member, or takes the console for a service.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_key_shows_its_watchers() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(2).await;
    let mut client = cluster.client_of(1).await;
    client.put("app/mode", "slow", None).await.unwrap();
    let mut other = browser.tab().await;
    other.open(&address(&cluster.members[0], "keys/app/mode")).await;
    other.wait_for_text("slow").await;
    let console = LocalConsole::start(&cluster.endpoints()[..1], &[]);
    let mut tab = browser.tab().await;
    tab.open(&format!("{}#/keys/app/mode", console.url)).await;
    let prefix = WatchOptions::new().with_prefix();
    let _all = client.watch("app/", Some(prefix)).await.unwrap();
    let no_puts = WatchOptions::new().with_filters([WatchFilterType::NoPut]);
    let _deletions = client.watch("app/mode", Some(no_puts)).await.unwrap();
    tab.click("button", "Watchers").await;
    tab.wait_for_text("of 2 watchers").await;

    client.put("app/mode", "fast", None).await.unwrap();
    tab.wait_for_text("Up to date with revision 3: 1 of 2 watchers")
        .await;
    tab.wait_for_text("Not counted: 1 browser tab").await;
    for state in ["Up to date", "Filtered out"] {
        wait_for_match(&mut tab, "tr", &format!(r"^127.0.0.1 tonic\S+ m1 {state}$")).await;
    }
    tab.click("button", "Value").await;
    tab.wait_for_text("fast").await;
    client.put("app/mode", "live again", None).await.unwrap();
    tab.wait_for_text("live again").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a deleted prefix cannot be found, comes back only in part, or its rollback undoes other changes.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn deleted_prefixes_are_listed_and_rolled_back() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    seed(&mut client).await;
    let puts = (0..120).map(|i| TxnOp::put(format!("config/shop/{i:03}"), "", None));
    client
        .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
        .await
        .unwrap();
    for prefix in ["locks/", "config/search"] {
        let options = DeleteOptions::new().with_prefix();
        client.delete(prefix, Some(options)).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/config/shop/*"))
        .await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Delete all…").await;
    // This takes two transactions.
    confirm(&mut tab, "Delete 120 keys").await;
    client.put("config/shop/new", "", None).await.unwrap();

    tab.click("a", "Recently deleted").await;
    wait_for_all(&mut tab, "td:first-child", &["config/shop/", "config/search"]).await;
    tab.click("td button", "Roll back…").await;
    confirm(&mut tab, "Roll back 120 keys").await;
    wait_for_all(&mut tab, "td:first-child", &["config/search"]).await;
    assert_eq!(contents(&mut client, "config/shop/").await.len(), 121);
    assert_eq!(tab.errors, Vec::<String>::new());
}
