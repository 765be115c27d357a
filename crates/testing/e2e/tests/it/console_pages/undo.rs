//! The undo of one change, and the limits of bulk changes.

use super::*;
use etcd_client::{DeleteOptions, GetOptions, Txn, TxnOp};

async fn count(client: &mut Client, prefix: &str) -> i64 {
    let options = GetOptions::new().with_prefix().with_count_only();
    client.get(prefix, Some(options)).await.unwrap().count()
}

async fn value(client: &mut Client, key: &str) -> String {
    let response = client.get(key, None).await.unwrap();
    response.kvs()[0].value_str().unwrap().to_owned()
}

async fn confirm(tab: &mut Tab, action: &str) {
    tab.click("dialog button", action).await;
    tab.wait_for_text("Done: ").await;
    close(tab, "Close").await;
}

async fn close(tab: &mut Tab, button: &str) {
    tab.click("dialog button", button).await;
    tab.wait_for("!document.querySelector('dialog')").await;
}

async fn go(tab: &mut Tab, page: &str) {
    tab.eval(&format!("location.hash = '#/keys/{page}'"))
        .await
        .unwrap();
    wait_for_match(tab, "h2", &format!("^{}$", page.trim_end_matches('*'))).await;
}

/// Fault: a bulk deletion is undone in part or together with another, breaks a lock, or exceeds the member's limit.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_bulk_deletion_is_one_change() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Setup::default().flag("--max-txn-ops=64").start(1).await;
    let mut client = cluster.client().await;
    for (prefix, keys) in [("grp/old/", 100), ("grp/shop/", 250)] {
        for number in 0..keys {
            client
                .put(format!("{prefix}{number:03}"), "v", None)
                .await
                .unwrap();
        }
    }
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("grp/shop/lock", "", Some(leased)).await.unwrap();
    let options = DeleteOptions::new().with_prefix();
    client.delete("grp/old/", Some(options)).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/grp/shop/*")).await;
    tab.click("header label", "Editing").await;

    tab.click("button", "Delete all…").await;
    tab.wait_for_text("Skipping 1 key with a lease").await;
    confirm(&mut tab, "Delete 250 keys").await;
    assert_eq!(count(&mut client, "grp/").await, 1);
    tab.click("button", "Undo last change…").await;
    confirm(&mut tab, "Roll back 250 keys").await;
    assert_eq!(count(&mut client, "grp/").await, 251);

    tab.click("button", "Delete all…").await;
    tab.wait_for_text("250 to delete").await;
    client.put("grp/shop/150", "theirs", None).await.unwrap();
    confirm(&mut tab, "Delete 250 keys").await;
    tab.click("a", "Recently deleted").await;
    wait_for_all(
        &mut tab,
        "td:nth-child(-n+2)",
        &["grp/shop/", "249", "grp/old/", "100"],
    )
    .await;
    tab.click("td button", "Roll back…").await;
    confirm(&mut tab, "Roll back 249 keys").await;
    assert_eq!(count(&mut client, "grp/").await, 251);
    assert_eq!(value(&mut client, "grp/shop/150").await, "theirs");
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: an undo takes later changes with it or finds nothing to do, or a released lock returns without its lease.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn one_edit_is_undone_and_no_lock_is_revived() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for (key, value) in [
        ("a", "good"),
        ("a", "bad"),
        ("b", "good"),
        ("b", "bad"),
        ("b", "bad"),
    ] {
        client.put(format!("app/{key}"), value, None).await.unwrap();
    }
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("deploy/1", "", Some(leased)).await.unwrap();
    client.lease_revoke(lease).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/app/*")).await;
    tab.click("header label", "Editing").await;

    tab.click("button", "Undo last change…").await;
    confirm(&mut tab, "Roll back 1 key").await;
    assert_eq!(value(&mut client, "app/b").await, "good");
    tab.click(".change .revision", "2").await;
    tab.click("button", "Undo only this change…").await;
    tab.wait_for_text("Not undone, because of later changes: 1 key (app/a)")
        .await;
    close(&mut tab, "Cancel").await;

    go(&mut tab, "app/a").await;
    tab.click("button", "History").await;
    tab.click(".change .revision", "3").await;
    wait_for_all(
        &mut tab,
        ".change-body > .actions button",
        &["Undo only this change…"],
    )
    .await;
    tab.click("button", "Undo only this change…").await;
    confirm(&mut tab, "Roll back 1 key").await;
    assert_eq!(value(&mut client, "app/a").await, "good");
    assert_eq!(value(&mut client, "app/b").await, "good");

    go(&mut tab, "deploy/1").await;
    tab.click("button", "History").await;
    tab.click(".change .revision", "7").await;
    tab.click("button", "Restore this version").await;
    tab.wait_for_text("This version had a lease").await;
    wait_for_all(&mut tab, "dialog .actions button", &["Cancel"]).await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a comparison shows the wrong kind of change, or its rollback ignores the second revision.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_shows_and_undoes_its_own_revisions() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("app/again", "old", None).await.unwrap();
    client.delete("app/again", None).await.unwrap();
    for (key, value) in [
        ("again", "new"),
        ("fresh", "1"),
        ("fresh", "2"),
        ("later", "stays"),
    ] {
        client.put(format!("app/{key}"), value, None).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/app/*")).await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Compare revisions").await;
    tab.fill(".inline-form input[required]", "2").await;
    tab.fill(".inline-form input[placeholder]", "6").await;
    tab.click(".inline-form button", "Compare").await;
    wait_for_all(&mut tab, ".change .badge", &["changed", "created"]).await;
    tab.click(".change-key", "app/again").await;
    wait_for_all(&mut tab, ".change :is(del, ins)", &["old", "new"]).await;

    tab.click("button", "Roll back…").await;
    confirm(&mut tab, "Roll back 2 keys").await;
    assert_eq!(value(&mut client, "app/again").await, "old");
    assert_eq!(value(&mut client, "app/later").await, "stays");
    assert_eq!(count(&mut client, "app/").await, 2);
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: an undo silently changes keys other than those of the row or the prefix that was clicked.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn an_undo_reaches_no_further_than_it_says() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for key in ["x/a", "z/a", "z/b", "z/d"] {
        client.put(key, "old", None).await.unwrap();
    }
    let writes = [
        TxnOp::put("x/a", "new", None),
        TxnOp::put("z/a", "new", None),
        TxnOp::delete("z/b", None),
        TxnOp::put("z/c", "new", None),
        TxnOp::delete("z/d", None),
    ];
    client.txn(Txn::new().and_then(writes)).await.unwrap();
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/x/*")).await;
    tab.click("header label", "Editing").await;

    tab.click(".change .revision", "6").await;
    tab.click("button", "Undo only this change…").await;
    tab.wait_for_text("The change also has 4 other keys").await;
    close(&mut tab, "Cancel").await;

    tab.click("button", "Undo last change…").await;
    confirm(&mut tab, "Roll back 1 key").await;
    assert_eq!(value(&mut client, "x/a").await, "old");

    tab.click("a", "Recently deleted").await;
    tab.click("td button", "Roll back…").await;
    confirm(&mut tab, "Roll back 2 keys").await;
    for (key, expected) in [("z/a", "new"), ("z/b", "old"), ("z/c", "new"), ("z/d", "old")] {
        assert_eq!(value(&mut client, key).await, expected, "{key}");
    }
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: the rollback of a comparison undoes a whole import, although only a part of it lies between the revisions.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_undoes_only_its_part_of_an_import() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let file = cluster.dir().join("app.env");
    std::fs::write(&file, "a=1\nb=1\nc=1\nd=1\ne=1\nf=1\n").unwrap();
    // Revisions 2 to 4 have two keys each.
    let import = [
        "import",
        file.to_str().unwrap(),
        "--prefix=app/",
        "--max-txn-ops=3",
    ];
    crate::ctl::quoratectl(&cluster.endpoints()).ok(&import);
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/app/*")).await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Compare revisions").await;
    tab.fill(".inline-form input[required]", "2").await;
    tab.fill(".inline-form input[placeholder]", "3").await;
    tab.click("button", "Roll back…").await;
    confirm(&mut tab, "Roll back 2 keys").await;
    for (key, left) in [("app/", 4), ("app/c", 0), ("app/d", 0)] {
        assert_eq!(count(&mut client, key).await, left, "{key}");
    }
    assert_eq!(tab.errors, Vec::<String>::new());
}
