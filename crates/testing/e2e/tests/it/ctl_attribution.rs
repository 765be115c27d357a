//! The commands of quoratectl that say who did what.

use crate::ctl::{Ctl, quoratectl};
use e2e::{Setup, eventually};
use std::time::Duration;

/// Runs a command, and returns its output with single spaces between the columns.
fn run(ctl: &Ctl, command: &str) -> String {
    let args: Vec<&str> = command
        .split(' ')
        .chain(["--command-timeout=30s", "--dial-timeout=30s"])
        .collect();
    let text = ctl.ok(&args);
    Vec::from_iter(text.split(' ').filter(|word| !word.is_empty())).join(" ")
}

/// Registers an instance and takes a lock. Returns their lease.
fn register(run: impl Fn(&str) -> String, prefix: &str) -> String {
    let lease = run("lease grant 3600").split(' ').nth(1).unwrap().to_owned();
    let name = lease.trim_start_matches('0');
    run(&format!("put --lease={lease} {prefix}/web/1 10.0.0.7:80"));
    // The last argument is the empty value.
    run(&format!("put --lease={lease} {prefix}/job/{name} "));
    lease
}

/// Fault: a command names the wrong user or prefix, or tells a user about the keys of another.
#[tokio::test(flavor = "multi_thread")]
async fn each_question_takes_one_command() {
    let cluster = Setup::default().flag("--bcrypt-cost=4").start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for command in [
        "user add root:word",
        "user grant-role root root",
        "user add alice:word",
        "role add app",
        "role grant-permission app --prefix readwrite app/",
        "user grant-role alice app",
        "auth enable",
    ] {
        run(&ctl, command);
    }
    let root = |command: &str| run(&ctl, &format!("--user=root:word {command}"));
    let alice = |command: &str| run(&ctl, &format!("--user=alice:word {command}"));
    let lease = register(alice, "app");
    register(root, "secret");
    alice(&format!("put app/big/1 {}", "v".repeat(50_000)));
    root("del app/big/1");

    let owner = "alice 127.0.0.1";
    for (command, parts) in [
        ("locks app/job", ["app/job holding", owner]),
        (&format!("lease owners {lease}"), [&lease, owner]),
        ("services app/web/", [owner, "10.0.0.7:80"]),
        ("services", ["1 app/web/\n 1 secret/web/", "SERVICE"]),
        ("services --events", ["registered app/web/1", "10.0.0.7:80"]),
        (
            "history --users --keys-only app/big/1",
            ["by root\nrevision", "by alice\n"],
        ),
        (
            "du --limit=1 app/",
            ["50 kB 0 B 50 kB 0 2 app/big/", "more results"],
        ),
        (
            "top --by=written --totals --limit=1 --interval=100ms",
            [" alice\n", " app/"],
        ),
    ] {
        eventually(Duration::from_secs(60), async || {
            let text = root(command);
            anyhow::ensure!(parts.iter().all(|part| text.contains(part)), "{command}: {text}");
            Ok(())
        })
        .await;
    }
    assert!(!root("history --keys-only app/big/1").contains("alice"));
    for command in [
        "locks",
        "services",
        "services --events",
        "du",
        "top --totals --interval=100ms",
    ] {
        let text = alice(command);
        assert!(
            text.contains("app/") && !text.contains("secret") && !text.contains("root"),
            "{text}"
        );
    }
}

/// Fault: against etcd, a command fails although etcd's API has most of the answer.
#[tokio::test(flavor = "multi_thread")]
async fn locks_and_instances_are_listed_without_the_service() {
    let cluster = Setup::default().flag("--enable-console=false").start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    register(|command| run(&ctl, command), "app");
    for (command, row) in [
        ("locks", "app/job holding unknown"),
        ("services app/", "app/web/1 unknown"),
    ] {
        let text = run(&ctl, command);
        assert!(
            text.contains(row) && text.contains("Quorate with --enable-console"),
            "{text}"
        );
    }
    for args in [&["du"][..], &["lease", "owners"]] {
        let (success, text) = ctl.run(args, "");
        assert!(
            !success && text.contains("needs Quorate with --enable-console"),
            "{text}"
        );
    }
}
