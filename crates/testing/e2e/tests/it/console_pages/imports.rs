//! Where an import writes, and which files it refuses.

use super::*;
use etcd_client::GetOptions;

/// `part` is the file's content as a JavaScript expression.
async fn choose_file(tab: &mut Tab, name: &str, part: &str) {
    let script = format!(
        "(() => {{ const files = new DataTransfer(); files.items.add(new File([{part}], '{name}')); \
         const input = document.querySelector('input[type=file]'); input.files = files.files; \
         return input.dispatchEvent(new Event('change')); }})()"
    );
    tab.wait_for(&script).await;
}

async fn close_dialog(tab: &mut Tab) {
    tab.click("dialog button", "Close").await;
    tab.wait_for("!document.querySelector('dialog')").await;
}

/// Waits until the preview lists one key, and writes it.
async fn write(tab: &mut Tab, key: &str) {
    wait_for_all(tab, "dialog .preview .key", &[key]).await;
    tab.click("dialog button", "Write 1 key").await;
    tab.wait_for_text("Done: ").await;
    close_dialog(tab).await;
}

/// Returns all keys as `key=value`.
async fn contents(client: &mut Client) -> Vec<String> {
    let response = client
        .get("", Some(GetOptions::new().with_all_keys()))
        .await
        .unwrap();
    let kvs = response.kvs().iter();
    kvs.map(|kv| format!("{}={}", kv.key().escape_ascii(), kv.value().escape_ascii()))
        .collect()
}

async fn open(browser: &Browser, cluster: &Cluster, page: &str) -> Tab {
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], page)).await;
    tab.click("header label", "Editing").await;
    tab
}

/// Fault: an export that is imported into staging overwrites the keys that it was exported from.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn an_export_is_written_only_under_the_prefix_field() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("apps/shop/port", "80", None).await.unwrap();
    client.put("staging/port", "0", None).await.unwrap();
    let mut tab = open(&browser, &cluster, "keys/apps/shop/*").await;
    let capture = "void (URL.createObjectURL = (blob) => (window.saved = blob, 'data:,'))";
    tab.eval(capture).await.unwrap();
    tab.click("button", "Export").await;
    tab.wait_for_text("Exported 1 key").await;
    let of_console = tab.eval("saved.text()").await.unwrap().to_string();
    let of_ctl = json!(r#"{"quorate-prefix": "apps/shop/", "quorate-keys": {"port": "81"}}"#).to_string();
    client.put("apps/shop/port", "443", None).await.unwrap();

    let mut tab = open(&browser, &cluster, "keys/staging/*").await;
    for (file, staged) in [(&of_console, "staging/port=80"), (&of_ctl, "staging/port=81")] {
        choose_file(&mut tab, "shop.json", file).await;
        write(&mut tab, "staging/port").await;
        assert_eq!(contents(&mut client).await, ["apps/shop/port=443", staged]);
    }
    let whole = json!(r#"{"kvs": [{"key": "YXBwcy9zaG9wL3BvcnQ=", "value": "MQ=="}]}"#).to_string();
    choose_file(&mut tab, "get.json", &whole).await;
    wait_for_match(&mut tab, "dialog [role=alert]", "outside").await;
    close_dialog(&mut tab).await;

    choose_file(&mut tab, "shop.json", &of_ctl).await;
    tab.fill("dialog [name=prefix]", "apps/").await;
    write(&mut tab, "apps/shop/port").await;
    assert_eq!(
        contents(&mut client).await,
        ["apps/shop/port=81", "staging/port=81"]
    );
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a doubtful file replaces good keys, an ordinary one opens with an error, or a flat one can't be stored whole.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn each_file_has_a_layout_and_a_doubtful_one_destroys_nothing() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    client.put("app/password", "x7", None).await.unwrap();
    let mut tab = open(&browser, &cluster, "keys/app/*").await;
    for (name, part) in [("a.yaml", "'password: #x8'"), ("a.env", "'password=x$$8'")] {
        choose_file(&mut tab, name, part).await;
        wait_for_match(&mut tab, "dialog [role=alert]", "line 1").await;
        close_dialog(&mut tab).await;
    }
    choose_file(&mut tab, "a.json", r#"'{"message": "Forbidden"}'"#).await;
    write(&mut tab, "app/message").await;

    choose_file(&mut tab, "nested.yml", r"'db:\n  pool: 5'").await;
    tab.wait_for("document.querySelector('dialog [name=layout]').value === 'flatten'")
        .await;
    write(&mut tab, "app/db/pool").await;
    for (name, part) in [
        ("flat.yml", "'a: 1'"),
        ("logo.bin", "new Uint8Array([255, 254, 0])"),
    ] {
        choose_file(&mut tab, name, part).await;
        tab.fill("dialog [name=layout]", "whole").await;
        write(&mut tab, &format!("app/{name}")).await;
    }
    let expected = [
        "app/db/pool=5",
        "app/flat.yml=a: 1",
        r"app/logo.bin=\xff\xfe\x00",
        "app/message=Forbidden",
        "app/password=x7",
    ];
    assert_eq!(contents(&mut client).await, expected);
    assert_eq!(tab.errors, Vec::<String>::new());
}
