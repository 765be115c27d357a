//! With `QUORATE_SCREENSHOTS`, the test writes the pictures of the documentation to this directory.

use super::*;
use std::path::PathBuf;

/// Draws the pictures in docs/images. Without `QUORATE_SCREENSHOTS` they are discarded, and their charts are empty.
/// console-services.png is not among them: it shows the key layouts of etcd's `naming` package and go-zero.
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
        for i in 0..u64::MAX {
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
    tab.wait_for_text("Warnings only").await;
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
