//! `quoratectl register`

use crate::rust_client::world::{Store, stored, until};
use e2e::{Cluster, Process};
use rustix::process::Signal;
use std::process::Command;

on_each_store!(the_key_outlasts_an_outage_and_ends_with_the_command);

fn register(cluster: &Cluster, arguments: &[&str]) -> Command {
    let mut command = Command::new(Store::Quorate.tool("ctl"));
    command
        .args(["--endpoints", &cluster.endpoints()[0], "register", "web", "a"])
        .args(arguments);
    command.current_dir(cluster.dir());
    command
}

async fn the_key_outlasts_an_outage_and_ends_with_the_command(store: Store) {
    let (mut cluster, _) = store.start().await;
    let log = cluster.dir().join("log");
    let script =
        "trap 'echo reloaded >&2' HUP; trap 'exit 7' TERM; echo started >&2; while :; do sleep 0.1; done";
    let mut command = register(&cluster, &["--ttl=2", "--", "sh", "-c", script]);
    let mut wrapper = Process::start(&mut command, log.clone()).unwrap();
    let output = || std::fs::read_to_string(&log).unwrap();
    until(async || output().contains("started")).await;
    assert_eq!(stored(&cluster, "web").await, ["web=a"]);

    cluster.members[0].kill();
    until(async || output().contains("trying to register again")).await;
    cluster.members[0].start();
    until(async || output().ends_with("web: registered\n")).await;
    wrapper.signal(Signal::HUP).unwrap();
    until(async || output().contains("reloaded")).await;
    assert_eq!(stored(&cluster, "web").await, ["web=a"]);
    wrapper.signal(Signal::TERM).unwrap();
    until(async || wrapper.exit_status().is_some()).await;
    assert_eq!(wrapper.exit_status().unwrap().code(), Some(7));
    assert_eq!(stored(&cluster, "web").await, [""; 0]);
}

#[tokio::test]
async fn the_exit_status_is_that_of_a_shell() {
    let (cluster, _) = Store::Quorate.start().await;
    for (command, status) in [
        (&["--", "true"][..], 0),
        (&["--", "./missing"], 127),
        (&["--", "sh", "-c", "kill -9 $$"], 137),
    ] {
        assert_eq!(
            register(&cluster, command).output().unwrap().status.code(),
            Some(status)
        );
        assert_eq!(stored(&cluster, "web").await, [""; 0]);
    }
}
