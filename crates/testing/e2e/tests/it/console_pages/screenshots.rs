//! With `QUORATE_SCREENSHOTS`, the test writes the pictures of the documentation to this directory.

use super::*;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{sleep, timeout};

/// Services, their instances, and the instances' addresses and zones.
const INSTANCES: [(&str, &str, &str, &str); 5] = [
    ("checkout", "checkout-1", "10.0.1.14:9000", "eu-west-1a"),
    ("checkout", "checkout-2", "10.0.2.27:9000", "eu-west-1b"),
    ("storefront", "storefront-1", "10.0.1.31:8080", "eu-west-1a"),
    ("storefront", "storefront-2", "10.0.2.18:8080", "eu-west-1b"),
    ("storefront", "storefront-3", "10.0.3.42:8080", "eu-west-1c"),
];

/// The prompt of `quorate dev`.
struct Prompt(Child, Lines<BufReader<ChildStdout>>);

impl Prompt {
    fn start(files: &Path) -> Prompt {
        let mut child = Command::new(e2e::server_binary())
            .args(["dev", "--sample", "--port", "0"])
            .env("TMPDIR", files)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("quorate starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Prompt(child, output.lines())
    }

    /// Enters a command, and returns the next line that has the text `answer`.
    async fn enter(&mut self, command: &str, answer: &str) -> String {
        let input = self.0.stdin.as_mut().expect("a pipe");
        input.write_all(format!("{command}\n").as_bytes()).await.unwrap();
        loop {
            let line = timeout(Duration::from_secs(100), self.1.next_line()).await;
            let line = line.expect(answer).unwrap().expect("quorate dev still runs");
            if line.contains(answer) {
                return line;
            }
        }
    }
}

fn register(endpoint: &str, (service, name, address, zone): (&str, &str, &str, &str)) -> Child {
    let value = json!({ "Addr": address, "Metadata": { "zone": zone, "version": "2.8.1" } });
    Command::new(e2e::binary("QUORATECTL_BIN", "quoratectl"))
        .args(["--endpoints", endpoint, "register"])
        .args([format!("shop/{service}/{name}"), value.to_string()])
        .kill_on_drop(true)
        .spawn()
        .expect("quoratectl starts")
}

/// Draws the pictures in docs/images. Without `QUORATE_SCREENSHOTS` they are discarded, and their charts are empty.
///
/// Fault: a page has changed so that its picture cannot be drawn again.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn screenshots() {
    let (kept, files) = (
        std::env::var_os("QUORATE_SCREENSHOTS"),
        tempfile::tempdir().unwrap(),
    );
    let pause = |seconds| sleep(Duration::from_secs(if kept.is_some() { seconds } else { 0 }));
    let directory = kept.as_ref().map_or(files.path().to_owned(), PathBuf::from);
    let file = |name: &str| directory.join(format!("{name}.png"));
    let browser = Browser::start().expect("Chromium is installed");
    let mut prompt = Prompt::start(files.path());
    let status = prompt.enter("status", "follower").await;
    let endpoint = status.split_whitespace().nth(1).expect("an address");
    let page = |name: &str| {
        format!(
            "http://{}/console/#/{name}",
            endpoint.trim_start_matches("http://")
        )
    };

    let mut tab = browser.tab().await;
    tab.open(&page("keys/sample/config/limits")).await;
    tab.click("button", "History").await;
    tab.click(".change-head .badge", "changed").await;
    tab.wait_for("Boolean(document.querySelector('.diff'))").await;
    tab.screenshot(&file("console-keys")).await;

    prompt
        .enter("del sample/services/ --prefix -w json", "deleted")
        .await;
    let mut instances = Vec::new();
    for instance in INSTANCES {
        instances.push(register(endpoint, instance));
        pause(4).await;
    }
    tab.open(&page("services")).await;
    for (_, name, ..) in INSTANCES {
        tab.wait_for_text(name).await;
    }
    tab.screenshot(&file("console-services")).await;

    // The page is opened afterward, so that the charts show what the member has recorded.
    prompt.enter("load on\nstatus", "leader").await;
    pause(70).await;
    let killed = prompt.enter("kill leader", "It was the leader").await;
    let (name, _) = killed.split_once(' ').expect("a member's name");
    pause(15).await;
    let restart = format!("restart {name}");
    prompt.enter(&restart, "is running").await;
    pause(50).await;
    tab.open(&page("overview")).await;
    tab.wait_for_text("All 3 members are healthy").await;
    tab.screenshot(&file("console-overview")).await;
    tab.set_screen(1280, true).await;
    tab.screenshot(&file("console-overview-dark")).await;
    tab.set_screen(1280, false).await;
    tab.click("nav .long", "Events").await;
    tab.wait_for_text("Warnings only").await;
    tab.screenshot(&file("console-events")).await;
}
