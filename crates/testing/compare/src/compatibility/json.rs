//! The JSON that the tools print for scripts.
//!
//! The same commands run against the same sample cluster, and each value of their output becomes an item such as
//! `tree -> .entries[].name: string`. A later version may print more items, but must print all those of a release.

use crate::compatibility::{Build, TIMEOUT};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, eventually};
use etcd_client::{LeaseGrantOptions, PutOptions};
use serde_json::Value;
use std::collections::BTreeSet;

/// Name of the file in a recorded release.
pub const FILE: &str = "json.txt";

/// Items of all commands.
pub type Items = BTreeSet<String>;

/// Some values are left out while they are zero, so one run does not always show the same items as the next.
const RUNS: usize = 4;

/// The commands of `quoratectl`, in the order in which they run.
const COMMANDS: &[&str] = &[
    "tree",
    "du",
    "search red",
    "history --prefix config/",
    "history --users config/colour",
    "diff 3 0",
    "locks",
    "services",
    "services --events",
    "lease owners",
    "top",
    "top --by=written --totals",
    "events",
    "endpoint health",
    "endpoint status",
    "member list",
    "export config/",
    "rollback config/",
    "rollback config/ --to-revision=3 --dry-run",
    "import DIR/settings.json --prefix=config/ --prune --yes",
    "rollback config/ --to-revision=3 --yes",
];

/// Returns the items that the build prints in every run.
pub async fn record(build: &Build) -> Result<Items> {
    let mut items = run(build).await?;
    for _ in 1..2 * RUNS {
        items = &items & &run(build).await?;
    }
    // Appears only if `top` comes before the next upload, which depends on the speed of the machine.
    items.retain(|item| !item.contains(".backup.pending_seconds"));
    Ok(items)
}

/// Returns the items that the build prints in none of several runs.
pub async fn missing(build: &Build, items: &Items) -> Result<Items> {
    let mut missing = items.clone();
    for _ in 0..RUNS {
        if !missing.is_empty() {
            missing = &missing - &run(build).await?;
        }
    }
    Ok(missing)
}

async fn run(build: &Build) -> Result<Items> {
    let backup = tempfile::tempdir()?;
    let backup = backup.path().display();
    let setup = Setup::default().flag("--bcrypt-cost=4");
    let mut cluster = build.prepare(setup.flag(&format!("--backup-destination={backup}")), 3);
    cluster.start_all();
    cluster.wait_ready().await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % cluster.members.len();
    write_sample(&cluster, leader).await?;

    let (dir, endpoint) = (
        cluster.dir().display().to_string(),
        cluster.members[leader].endpoint(),
    );
    let ctl = |command: &str| format!("--endpoints={endpoint} --user=root:secret {command}");
    let output = |program: &str, command: &str| -> Result<String> {
        let command = format!("-w json {}", command.replace("DIR", &dir));
        let (success, output) = build.run(program, &Vec::from_iter(command.split(' ')))?;
        ensure!(success, "{program} {command} failed: {output}");
        Ok(output)
    };
    let mut items = Items::new();
    // First, because `top` shows more once there is a backup.
    let timelines = eventually(TIMEOUT, async || {
        let timelines = parse(&output("quorateutl", &format!("backup list --from={backup}"))?)?;
        ensure!(timelines.get(0).is_some(), "the backup is empty");
        Ok(timelines)
    });
    describe("quorateutl backup list", &timelines.await, &mut items);
    for command in COMMANDS {
        describe(
            command,
            &parse(&output("quoratectl", &ctl(command))?)?,
            &mut items,
        );
    }

    output("quoratectl", &ctl("snapshot save DIR/snapshot"))?;
    for command in ["snapshot status", "hashkv"] {
        let printed = parse(&output("quorateutl", &format!("{command} DIR/snapshot"))?)?;
        describe(&format!("quorateutl {command}"), &printed, &mut items);
    }

    cluster.members[follower].kill();
    let problems = eventually(TIMEOUT, async || {
        let problems = parse(&output("quoratectl", &ctl("top"))?)?["problems"].take();
        ensure!(problems.get(0).is_some(), "there is no problem");
        Ok(problems)
    });
    describe("top, problems with a member down", &problems.await, &mut items);
    Ok(items)
}

/// Writes settings with some history, a service, and a lock with a holder and a waiter.
async fn write_sample(cluster: &Cluster, member: usize) -> Result<()> {
    let mut client = cluster.client_of(member).await;
    client.user_add("root", "secret", None).await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    client
        .update_user(Some(("root".to_owned(), "secret".to_owned())))
        .await?;
    for (key, value) in [("colour", "blue"), ("size", "1"), ("colour", "red"), ("new", "2")] {
        client.put(format!("config/{key}"), value, None).await?;
    }
    client.delete("config/size", None).await?;
    for (lease, key, value) in [
        (0x11, "services/web/1", "10.0.0.1:80"),
        (0x22, "deploy/22", ""),
        (0x33, "deploy/33", ""),
    ] {
        client
            .lease_grant(600, Some(LeaseGrantOptions::new().with_id(lease)))
            .await?;
        client.lease_keep_alive(lease).await?;
        client
            .put(key, value, Some(PutOptions::new().with_lease(lease)))
            .await?;
    }
    let settings = r#"{"colour": "green", "weight": "3"}"#;
    Ok(std::fs::write(cluster.dir().join("settings.json"), settings)?)
}

/// Returns the document at the start of a program's output. Warnings may follow it.
fn parse(output: &str) -> Result<Value> {
    let first = serde_json::Deserializer::from_str(output).into_iter().next();
    first
        .and_then(Result::ok)
        .with_context(|| format!("not JSON: {output}"))
}

fn describe(command: &str, document: &Value, items: &mut Items) {
    let mut values = vec![(String::new(), document)];
    while let Some((path, value)) = values.pop() {
        let kind = match value {
            Value::Null => continue,
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(elements) => {
                values.extend(elements.iter().map(|element| (format!("{path}[]"), element)));
                continue;
            }
            Value::Object(fields) => {
                values.extend(
                    fields
                        .iter()
                        .map(|(name, field)| (format!("{path}.{name}"), field)),
                );
                continue;
            }
        };
        items.insert(format!("{command} -> {path}: {kind}"));
    }
}
