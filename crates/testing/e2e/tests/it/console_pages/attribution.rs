//! Who did what, on a cluster with TLS and passwords.

use super::*;
use crate::ctl::quoratectl;
use e2e::Authority;

/// A user whose name must stay text, and the pattern of how the pages show it.
const WRITER: &str = "<img>\u{202e}bob";
const WRITER_SHOWN: &str = r"<img>\\u\{202e\}bob";

/// Lets `ada` and the writer use the keys under `app/`, and fills the store through the first member.
async fn prepare(cluster: &Cluster, trusted: &str) {
    let ctl = quoratectl(&cluster.endpoints()[..1]);
    e2e::eventually(Duration::from_secs(60), async || {
        let (success, text) = ctl.run(&[trusted, "get", "any"], "");
        anyhow::ensure!(success, "{text}");
        Ok(())
    })
    .await;
    let run = |line: &str| {
        let flags = [trusted, "--command-timeout=30s", "--dial-timeout=30s"];
        ctl.ok(&flags.into_iter().chain(line.split(' ')).collect::<Vec<_>>())
    };
    run("role add app");
    run("role grant-permission app --prefix readwrite app/");
    for (user, role) in [("root", "root"), ("ada", "app"), (WRITER, "app")] {
        run(&format!("user add {user}:word"));
        run(&format!("user grant-role {user} {role}"));
    }
    run("auth enable");
    let run_as = |user: &str, line: &str| run(&format!("--user={user}:word {line}"));
    for (user, prefix, instance) in [("root", "secret", 1), (WRITER, "app", 2), ("ada", "app", 3)] {
        let granted = run_as(user, "lease grant 3000");
        let lease = granted.split(' ').nth(1).unwrap().trim_start_matches('0');
        run_as(user, &format!("put --lease={lease} {prefix}/web/{instance} up"));
        // The last argument is the empty value of a lock.
        run_as(user, &format!("put --lease={lease} {prefix}/job/{lease} "));
    }
    run_as(WRITER, &format!("put app/logs/1 {}", "x".repeat(100_000)));
    run_as(WRITER, "del app/logs/1");
    run_as("ada", "put app/mode good");
    run_as(WRITER, "put app/mode bad");
}

/// Fault: an everyday question needs root or more than three clicks, gets the wrong name, or reveals other users' keys.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_user_finds_out_who_did_what() {
    let browser = Browser::start().expect("Chromium is installed");
    let authority = Authority::new();
    let server = authority.issue("server", 1);
    let cluster = Setup::default()
        .secure(true, false)
        .flag(&format!("--cert-file={}", server.certificate))
        .flag(&format!("--key-file={}", server.key))
        .flag("--bcrypt-cost=4")
        .launch(2);
    let trusted = format!("--cacert={}", authority.file());
    prepare(&cluster, &trusted).await;
    // None of the clients has used this member.
    let endpoints = &cluster.endpoints()[1..];
    let console = LocalConsole::start(endpoints, &[&trusted, "--user=ada:word"]);
    let mut tab = browser.tab().await;
    tab.open(&console.url).await;
    for (page, selector, pattern) in [
        ("Locks", ".claims li", r"^Holder WRITER 127.0.0.1 .*Held for \d"),
        ("Locks", ".claims li", r"^2 ada 127.0.0.1 .*Waiting for \d"),
        ("Leases", "tr", r"WRITER 127.0.0.1 .*Granted \d.* ago .*app/web/2"),
        ("Services", ".service tr", "^2 up WRITER 127.0.0.1"),
        ("Load", "tr:first-child", r"^app/logs/ 0 0 B 9\d.\d KiB"),
        ("Keys", ".change", r"changed app/mode WRITER .*\d\d:\d\d"),
        ("Keys", ".change", r"created app/mode ada .*\d\d:\d\d"),
    ] {
        tab.click("nav .long", page).await;
        wait_for_match(&mut tab, selector, &pattern.replace("WRITER", WRITER_SHOWN)).await;
        let text = tab.eval("document.body.innerText").await.unwrap().to_string();
        assert!(!text.contains("secret"), "{page}: {text}");
    }
    tab.click(".row-name", "app/").await;
    tab.click("button", "Undo last change…").await;
    tab.wait_for("document.querySelector('dialog .primary')?.disabled")
        .await;
    tab.click("dialog label", "Turn on editing").await;
    tab.click("dialog button", "Roll back 1 key").await;
    tab.wait_for_text("Done: 1 key").await;
    tab.click("dialog button", "Close").await;
    tab.click(".row-name", "mode").await;
    wait_for_match(&mut tab, ".panel", "Changed by ada, .* good").await;

    let users = "[aria-label='Top users'] td:first-child";
    tab.click("nav .long", "Load").await;
    tab.click("button", "Since startup").await;
    wait_for_all(&mut tab, users, &["ada"]).await;
    let console = LocalConsole::start(endpoints, &[&trusted, "--user=root:word"]);
    tab.open(&console.url).await;
    tab.click("nav .long", "Load").await;
    tab.click("button", "Since startup").await;
    tab.click("button", "Bytes written").await;
    for (ranking, name) in [("users", WRITER_SHOWN), ("prefixes", r"app/\S*")] {
        let first = format!("[aria-label='Top {ranking}'] tr:first-child");
        wait_for_match(&mut tab, &first, &format!(r"^{name} \d+ [\d.]+ KiB")).await;
    }
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: one cause fills the page with banners.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_gets_one_banner() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Setup::default()
        .flag("--quota-backend-bytes=2000000")
        .start(3)
        .await;
    let client = cluster.client().await;
    e2e::eventually(Duration::from_secs(60), async || {
        let result = client.clone().put("logs/1", "x".repeat(200_000), None).await;
        anyhow::ensure!(result.is_err_and(|error| error.to_string().contains("space exceeded")));
        Ok(())
    })
    .await;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "overview")).await;
    tab.wait_for_text("NOSPACE").await;
    // An overloaded machine can add banners about other causes, such as a slow disk.
    let banners = "[...document.querySelectorAll('.notice-title, .connection')]\
                   .filter((banner) => /NOSPACE|quota|space|full/.test(banner.textContent)).length";
    assert_eq!(tab.eval(banners).await.unwrap(), 1);
}
