//! Simulated network: each member runs in a network namespace. A bridge connects them, and iptables injects faults.

use crate::Cluster;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// Network namespaces of a cluster's members, deleted on drop.
pub struct Network {
    id: u32,
    members: usize,
}

/// Set in the process that runs inside the outer namespace. Names a file that it creates to show that the test ran.
const INSIDE: &str = "QUORATE_TEST_NETWORK";

fn run(command: &str) -> Result<(), String> {
    run_words(&Vec::from_iter(command.split_whitespace()))
}

fn run_words(words: &[&str]) -> Result<(), String> {
    let command = words.join(" ");
    let output = Command::new(words[0])
        .args(&words[1..])
        .output()
        .map_err(|error| format!("{command}: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!(
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )),
    }
}

/// Runs the test with this name again in its own network namespace. The test needs `#[needs(namespaces)]`.
///
/// Returns true in the inner process. The outer process gets false after the inner one has succeeded, and panics
/// otherwise.
pub fn inside(test: &str) -> bool {
    if let Some(ran) = std::env::var_os(INSIDE) {
        std::fs::write(ran, "").expect("the outer process has created the directory");
        return true;
    }
    // Tests of one process run concurrently.
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let name = format!("quorate-{}-outer{number}", std::process::id());
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ran = directory.path().join("ran");
    run(&format!("ip netns add {name}")).expect("network namespaces need root and iproute2");
    let output = run(&format!("ip netns exec {name} ip link set lo up")).and_then(|()| {
        Command::new("ip")
            .args(["netns", "exec", &name])
            .arg(std::env::current_exe().expect("a test knows its own path"))
            .args(["--include-ignored", "--nocapture", "--exact", test])
            .arg(format!("{test}_with_exclusive_machine"))
            .env(INSIDE, &ran)
            .output()
            .map_err(|error| error.to_string())
    });
    let _ = run(&format!("ip netns del {name}"));
    let output = output.expect("the test starts in its namespace");
    // Indented, so that scripts/test does not count the test a second time.
    for line in String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).lines() {
        println!("    {line}");
    }
    assert!(output.status.success(), "{test} has failed");
    assert!(ran.exists(), "no test has the name {test}");
    false
}

impl Network {
    /// Gives each member of a cluster that has not started its own namespace and address. The caller must be in a
    /// network namespace of its own, for example within [`inside`].
    pub fn around(cluster: &mut Cluster) -> Result<Network, String> {
        let network = Network::new(cluster.members.len())?;
        for (number, member) in cluster.members.iter().enumerate() {
            network.reserve_ports(number, [member.client_port, member.peer_port])?;
        }
        cluster.set_hosts((0..network.members).map(|member| {
            let prefix = ["ip", "netns", "exec", &network.namespace(member)].map(str::to_owned);
            (network.address(member), prefix.to_vec())
        }));
        Ok(network)
    }

    /// Creates the namespaces, each with one address. The caller must be in a network namespace of its own.
    pub fn new(members: usize) -> Result<Network, String> {
        let network = Network {
            id: std::process::id(),
            members,
        };
        run("ip link add bridge type bridge")?;
        run("ip addr add 10.77.0.254/24 dev bridge")?;
        run("ip link set bridge up")?;
        for member in 0..network.members {
            let namespace = network.namespace(member);
            run(&format!("ip netns add {namespace}"))?;
            run(&format!(
                "ip link add veth{member} type veth peer name eth0 netns {namespace}"
            ))?;
            run(&format!("ip link set veth{member} master bridge up"))?;
            let exec = format!("ip netns exec {namespace}");
            run(&format!(
                "{exec} ip addr add {} dev eth0",
                network.address(member) + "/24"
            ))?;
            run(&format!("{exec} ip link set eth0 up"))?;
            run(&format!("{exec} ip link set lo up"))?;
        }
        Ok(network)
    }

    /// Keeps the kernel from giving these ports to a proxy or a connection. A [`crate::ReservedPort`] holds only in the
    /// namespace of the test.
    fn reserve_ports(&self, member: usize, [client, peer]: [u16; 2]) -> Result<(), String> {
        let script = format!("echo {client},{peer} >/proc/sys/net/ipv4/ip_local_reserved_ports");
        run_words(&[
            "ip",
            "netns",
            "exec",
            &self.namespace(member),
            "sh",
            "-c",
            &script,
        ])
    }

    /// Returns the name of a member's namespace.
    pub fn namespace(&self, member: usize) -> String {
        format!("quorate-{}-{member}", self.id)
    }

    /// Returns the IP address of a member.
    pub fn address(&self, member: usize) -> String {
        format!("10.77.0.{}", member + 1)
    }

    /// Runs iptables with these arguments in the namespace of a member.
    pub fn rule(&self, member: usize, rule: &str) {
        let command = format!("ip netns exec {} iptables --wait {rule}", self.namespace(member));
        run(&command).unwrap_or_else(|error| panic!("{error}"));
    }

    /// Drops packets from one member to another. The other direction still works.
    pub fn cut(&self, from: usize, to: usize) {
        self.rule(to, &format!("-A INPUT -s {} -j DROP", self.address(from)));
    }

    /// Drops the packets of the connections that one member opens to another. Those in the other direction still work.
    pub fn block_connections(&self, from: usize, to: usize, peer_port: u16) {
        let source = self.address(from);
        self.rule(
            to,
            &format!("-A INPUT -p tcp -s {source} --dport {peer_port} -j DROP"),
        );
    }

    /// Cuts a member off from all others, in both directions.
    pub fn isolate(&self, member: usize) {
        for other in (0..self.members).filter(|other| *other != member) {
            self.cut(member, other);
            self.cut(other, member);
        }
    }

    /// Cuts a member off from clients. Its peers still reach it.
    pub fn cut_clients(&self, member: usize) {
        self.rule(member, "-A INPUT -s 10.77.0.254 -j DROP");
    }

    /// Drops packets larger than `bytes`, like a router that neither fragments them nor reports it.
    pub fn lose_large(&self, bytes: u32) {
        for member in 0..self.members {
            let rule = format!("-A INPUT -m length --length {bytes}:65535 -j DROP");
            self.rule(member, &rule);
        }
    }

    /// Answers all packets from a member's peers with a TCP reset.
    pub fn reset(&self, member: usize) {
        for other in (0..self.members).filter(|other| *other != member) {
            let rule = format!(
                "-A INPUT -p tcp -s {} -j REJECT --reject-with tcp-reset",
                self.address(other)
            );
            self.rule(member, &rule);
        }
    }

    /// Blocks new connections between members. Existing ones continue.
    pub fn refuse_new(&self) {
        for member in 0..self.members {
            for other in (0..self.members).filter(|other| *other != member) {
                let rule = format!("-A INPUT -p tcp --syn -s {} -j DROP", self.address(other));
                self.rule(member, &rule);
            }
        }
    }

    /// Limits the bandwidth of a member's outgoing traffic.
    pub fn slow_down(&self, member: usize, kilobits: u32) -> Result<(), String> {
        let namespace = self.namespace(member);
        run(&format!(
            "ip netns exec {namespace} tc qdisc replace dev eth0 root tbf rate {kilobits}kbit burst 16kb latency 800ms"
        ))
    }

    /// Drops a percentage of the packets to each member.
    pub fn lose(&self, percent: u32) {
        for member in 0..self.members {
            let rule = format!("-A INPUT -m statistic --mode random --probability 0.{percent:02} -j DROP");
            self.rule(member, &rule);
        }
    }

    /// Removes all faults.
    pub fn heal(&self) {
        for member in 0..self.members {
            self.rule(member, "-F INPUT");
            // There may be none to delete.
            let _ = run(&format!(
                "ip netns exec {} tc qdisc del dev eth0 root",
                self.namespace(member)
            ));
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for member in 0..self.members {
            let _ = run(&format!("ip netns del {}", self.namespace(member)));
        }
    }
}
