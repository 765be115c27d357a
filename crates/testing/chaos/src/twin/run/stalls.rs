//! Disks and links that hang or are slow. A stall that cannot be made ends the run, which would otherwise compare nothing.

use super::site::{Site, path};
use crate::twin::schedule::step::Stall;
use e2e::Process;
use std::process::Command;
use std::time::Duration;
use tokio::time::sleep;

pub(super) fn begin(site: &mut Site, machine: usize, what: Stall, duration: Duration) {
    let (network, address) = (site.network.clone(), site.address(machine));
    let cut = |hosts: String| {
        vec![
            format!("INPUT -i eth0 -s {hosts} -j DROP"),
            format!("OUTPUT -o eth0 -d {hosts} -j DROP"),
        ]
    };
    let rules = match what {
        Stall::Disk | Stall::Distance(_) | Stall::Bandwidth(_) => Vec::new(),
        // The clients are in the upper half of the subnet.
        Stall::AllLinks => cut(network.address(0) + "/25"),
        Stall::LinkTo(other) => cut(site.host(other)),
        Stall::PeerPort => {
            vec![format!(
                "INPUT -i eth0 -s {}/25 -p tcp --dport 2380 -j REJECT --reject-with tcp-reset",
                network.address(0)
            )]
        }
    };
    let file = (what == Stall::Disk).then(|| path(machine, "stall"));
    file.iter()
        .for_each(|file| std::fs::write(file, "").expect("the directory exists"));
    rules
        .iter()
        .for_each(|rule| network.rule(address, &format!("-A {rule}")));
    let (namespace, peers) = (
        network.namespace(address),
        network.address(0).replace(".0.1", ".0.0/25"),
    );
    let mut delay = None;
    if let Stall::Distance(milliseconds) = what {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &namespace])
            .arg(site.programs.host.with_file_name("delay"));
        command.args([&milliseconds.to_string(), &peers]);
        delay = Some(Process::start(&mut command, path(machine, "delay.log").into()).expect("ip runs"));
    }
    let shape = move |rule: &str| {
        crate::testbed::run(
            Command::new("tc")
                .args(["-n", &namespace, "qdisc"])
                .args(rule.split(' ')),
        )
        .expect("tc works");
    };
    if let Stall::Bandwidth(rate) = what {
        shape(&format!(
            "add dev eth0 root tbf rate {rate}mbit burst 64kb latency 50ms"
        ));
    }
    site.stalls.push(tokio::task::spawn_local(async move {
        sleep(duration).await;
        if let Some(mut delay) = delay {
            assert!(delay.exit_status().is_none(), "{}", delay.log());
        }
        if matches!(what, Stall::Bandwidth(_)) {
            shape("del dev eth0 root");
        }
        file.iter()
            .for_each(|file| std::fs::remove_file(file).expect("the file exists"));
        rules
            .iter()
            .for_each(|rule| network.rule(address, &format!("-D {rule}")));
    }));
}
