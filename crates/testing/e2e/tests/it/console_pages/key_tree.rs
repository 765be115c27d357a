//! The tree, the history and the leases show what the store has.

use super::*;
use etcd_client::{Txn, TxnOp};

/// Fault: Refresh keeps the old rows of a closed branch, or the tree loses the place of a key beyond its first rows.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_tree_is_refreshed_in_place() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("aa/one", "", None).await.unwrap();
    for batch in 0..20 {
        let puts = (0..100).map(|i| TxnOp::put(format!("many/{:04}", 100 * batch + i), "old", None));
        client
            .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await
            .unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/aa/*")).await;
    for rows in [&["aa/", "one", "many/"][..], &["aa/", "many/"]] {
        tab.click(".row-name", "aa/").await;
        wait_for_all(&mut tab, ".row-name", rows).await;
    }
    client.delete("aa/one", None).await.unwrap();
    for key in ["aa/three", "aa/two"] {
        client.put(key, "", None).await.unwrap();
    }
    tab.click("button", "Refresh").await;
    tab.wait_for_text("2,002 keys").await;
    wait_for_match(&mut tab, ".change", "aa/three").await;
    tab.click(".row-name", "aa/").await;
    wait_for_all(&mut tab, ".row-name", &["aa/", "three", "two", "many/"]).await;

    tab.open(&address(&cluster.members[0], "keys/many/1700")).await;
    wait_for_all(&mut tab, ".row.selected", &["1700"]).await;
    client.put("many/zz", "", None).await.unwrap();
    tab.click("button", "Refresh").await;
    tab.wait_for("[...document.querySelectorAll('.row')].at(-1)?.textContent > '1700' && document.body.innerText.includes('2,003 keys')").await;
    wait_for_all(&mut tab, ".row.selected", &["1700"]).await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: different keys look alike, or cannot be found as they are shown.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn keys_are_found_as_they_are_shown() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for key in ["a b", "a  b", "a b ", "in/x", "out/x"] {
        client.put(key, "", None).await.unwrap();
    }
    client
        .put(["用户".as_bytes(), b"\xff\x00\xfe"].concat(), "", None)
        .await
        .unwrap();
    let binary = r"用户\xff\x00\xfe";
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/in/*")).await;
    wait_for_all(
        &mut tab,
        ".row-name",
        &["a␣␣b", "a b", "a b␣", "in/", "out/", binary],
    )
    .await;
    tab.fill("#search", r"\xff\x00\xfe").await;
    tab.click("button", "Search").await;
    wait_for_all(&mut tab, ".match", &[binary]).await;
    tab.fill("#search", r"户\xff\x00.?\xfe$").await;
    tab.click("label", "Regex").await;
    wait_for_all(&mut tab, ".match", &[binary]).await;

    tab.fill("#search", "x").await;
    tab.click("label", "Only in in/").await;
    tab.click(".match", "in/x").await;
    wait_for_all(&mut tab, ".key-title", &["in/x"]).await;
    tab.fill("#search", "/").await;
    tab.click("label", "Match case").await;
    wait_for_all(&mut tab, ".match mark", &["/"]).await;
    wait_for_all(&mut tab, ".match", &["in/x"]).await;
}

/// Fault: the page calls different values the same, a live lease expired, or a key that never existed deleted.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn statements_about_keys_and_leases_are_true() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for value in [r#"{"a":1}"#, r#"{"a": 1}"#] {
        client.put("json", value, None).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/json")).await;
    tab.click("button", "History").await;
    tab.click(".change-head .badge", "changed").await;
    client.put("json", "later", None).await.unwrap();
    tab.wait_for_text("The key has changed again").await;
    wait_for_all(&mut tab, ".diff :is(del, ins)", &[r#"{"a":1}"#, r#"{"a": 1}"#]).await;

    client.put("empty", "", None).await.unwrap();
    client.delete("empty", None).await.unwrap();
    tab.open(&address(&cluster.members[0], "keys/empty")).await;
    tab.wait_for_text("If it was deleted").await;
    tab.click("button", "History").await;
    tab.click(".change-head .badge", "deleted").await;
    tab.wait_for_text("The value is empty").await;

    for id in [0xfe, 0xff] {
        let options = etcd_client::LeaseGrantOptions::new().with_id(id);
        client.lease_grant(600, Some(options)).await.unwrap();
    }
    tab.open(&address(&cluster.members[0], "leases/00000000000000FF"))
        .await;
    wait_for_all(&mut tab, "td:first-child", &["ff"]).await;
    tab.click("a", "All leases").await;
    tab.wait_for_text("2 leases").await;
    client.lease_revoke(0xfe).await.unwrap();
    tab.wait_for_text("1 lease.").await;

    // The separator of the tree leaves the services alone.
    client
        .put("web/10.0.0.1:80", "up", Some(PutOptions::new().with_lease(0xff)))
        .await
        .unwrap();
    tab.click("nav .long", "Keys").await;
    tab.wait_for_text("Separator").await;
    let choose = "(select => (select.value = ':', select.dispatchEvent(new Event('change'))))(document.querySelector('.side-foot select'))";
    tab.eval(choose).await.unwrap();
    tab.click("nav .long", "Services").await;
    wait_for_all(&mut tab, ".service h2", &["web/"]).await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a space next to the highlighted text is escaped, as if it were at the end of the key.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_highlight_does_not_change_a_key() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for key in ["sp/\t a b", "sp/a  b", "sp/a b "] {
        client.put(key, "", None).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/")).await;
    tab.fill("#search", "a").await;
    tab.click("button", "Search").await;
    wait_for_all(&mut tab, ".match", &[r"sp/\t a b", "sp/a␣␣b", "sp/a b␣"]).await;
    wait_for_all(&mut tab, ".match mark", &["a", "a", "a"]).await;
}
