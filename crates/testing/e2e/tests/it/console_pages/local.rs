//! The pages that `quoratectl console` serves.

use super::*;
use crate::ctl::quoratectl;
use e2e::Authority;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Stdio};

/// A running `quoratectl console`, which ends when dropped.
pub(crate) struct LocalConsole {
    process: Child,
    pub url: String,
}

impl LocalConsole {
    pub(crate) fn start(endpoints: &[String], flags: &[&str]) -> LocalConsole {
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
        e2e::eventually(Duration::from_secs(60), async || {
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
    tab.wait_for_text("The next one expires in").await;
    wait_for_match(&mut tab, "header .user", "^root").await;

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
    tab.click("nav .long", "Services").await;
    wait_for_match(
        &mut tab,
        ".service tr",
        r"^scheduler-a .* unknown unknown \d+ min",
    )
    .await;
    tab.click("nav .long", "Load").await;
    tab.wait_for_text("No rankings").await;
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
