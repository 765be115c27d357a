//! Faults of the network.

use super::Nemesis;
use crate::history::{ActiveFault, Check, Scope};
use crate::json;
use crate::plan::{Fault, Step, shuffled};
use crate::testbed::POLL;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Rule of a firewall.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Rule {
    Drop { from: usize, to: usize },
    BlockConnections { from: usize, to: usize },
    DropClients(usize),
    LosePercent(u32),
    LoseLarge,
    Reset(usize),
    RefuseConnections,
    LowBandwidth(usize),
}

/// Returns the rules that drop all packets from one group of members to another.
fn one_way(senders: &[usize], receivers: &[usize]) -> Vec<Rule> {
    let pairs = senders
        .iter()
        .flat_map(|from| receivers.iter().map(move |to| (*from, *to)));
    pairs
        .filter(|(from, to)| from != to)
        .map(|(from, to)| Rule::Drop { from, to })
        .collect()
}

fn both_ways(some: &[usize], others: &[usize]) -> Vec<Rule> {
    [one_way(some, others), one_way(others, some)].concat()
}

fn connections(from: &[usize], to: &[usize]) -> Vec<Rule> {
    let rules = |&from| to.iter().map(move |&to| Rule::BlockConnections { from, to });
    from.iter().flat_map(rules).collect()
}

impl Nemesis<'_> {
    /// Adds rules to the firewalls for some time.
    pub(super) async fn filter(&self, member: usize, mut step: Step) {
        use Fault::*;
        let (testbed, random) = (self.testbed, &mut step.random);
        let leader = testbed.leader().await.unwrap_or(member);
        let (all, others) = (
            shuffled(random, testbed.members().collect()),
            testbed.others(member),
        );
        let followers = shuffled(random, testbed.others(leader));
        let rules = match step.fault {
            Isolate => both_ways(&[member], &others),
            OneWay if random.one_in(2) => one_way(&[member], &others),
            OneWay => one_way(&others, &[member]),
            OneWayConnections if random.one_in(2) => connections(&[member], &others),
            OneWayConnections => connections(&others, &[member]),
            Partition => both_ways(&all[..all.len() / 2], &all[all.len() / 2..]),
            CutLeaderLink => both_ways(&[leader], &followers[..1]),
            CutFollowerLink => both_ways(&followers[..1], &followers[1..2]),
            Ring => all
                .iter()
                .map(|to| Rule::Drop {
                    from: (to + 1) % all.len(),
                    to: *to,
                })
                .collect(),
            IsolateAll => one_way(&all, &all),
            CutClients => vec![Rule::DropClients(leader)],
            LosePackets => vec![Rule::LosePercent(random.pick(&[2, 20]))],
            LoseLargePackets => vec![Rule::LoseLarge],
            Reset => vec![Rule::Reset(leader)],
            RefuseConnections => vec![Rule::RefuseConnections],
            _ => vec![Rule::LowBandwidth(leader)],
        };
        let scope = match step.fault {
            Isolate => Scope::Member(member),
            _ => Scope::Cluster,
        };
        let links = rules.iter().map(|rule| match rule {
            Rule::Drop { from, to } | Rule::BlockConnections { from, to } => format!("m{from}>m{to}"),
            rule => format!("{rule:?}"),
        });
        let text = format!(
            "{:?} for {:?}: {}",
            step.fault,
            step.duration,
            links.collect::<Vec<_>>().join(" ")
        );
        let fault = self.begin(scope, text);
        self.apply(&rules);
        self.rules.borrow_mut().push(rules.clone());
        match step.fault {
            Ring | IsolateAll | LoseLargePackets | Reset => sleep(step.duration).await,
            _ => self.expect_progress(&fault, step.duration).await,
        }
        // etcd and Quorate 0.6 stay ready although they cannot call the leader.
        if step.fault == OneWayConnections && testbed.options.other.is_none() {
            self.expect_forwarded_calls(&fault, member).await;
        }
        self.remove(&rules);
        // TCP repeats lost packets only after a while.
        testbed.wait_serving(testbed.members()).await;
    }

    /// Waits until each member answers a call that it must forward to the leader. `faulty` may fail its readiness probe instead.
    async fn expect_forwarded_calls(&self, fault: &ActiveFault, faulty: usize) {
        let (testbed, history) = (self.testbed, &self.testbed.history);
        let deadline = history.now() + testbed.options.heal_time();
        for member in testbed.members() {
            while fault.is_alone(history.now()) && self.damaged.borrow().is_empty() {
                let mut client = testbed.client(member);
                let call = timeout(20 * POLL, client.lease_time_to_live(1, None)).await;
                if matches!(call, Ok(Ok(_))) || (member == faulty && !self.claims_to_be_ready(member).await) {
                    break;
                }
                if history.now() > deadline {
                    let text = format!("m{member} keeps failing calls to the leader");
                    return history.violation(Check::Availability, text);
                }
                sleep(POLL).await;
            }
        }
    }

    /// Returns whether a member passes its readiness probe, which is sent without TLS.
    async fn claims_to_be_ready(&self, member: usize) -> bool {
        let probe = json::status_of(self.testbed.hosts[member].address, "/readyz");
        matches!(timeout(20 * POLL, probe).await, Ok(Ok(200)))
    }

    /// Cuts the clients off from some members until `work` is done.
    pub(super) async fn without_clients<T>(&self, members: &[usize], work: impl Future<Output = T>) -> T {
        let rules = Vec::from_iter(members.iter().copied().map(Rule::DropClients));
        self.apply(&rules);
        self.rules.borrow_mut().push(rules.clone());
        let result = work.await;
        self.remove(&rules);
        result
    }

    fn remove(&self, rules: &[Rule]) {
        let mut active = self.rules.borrow_mut();
        let position = active.iter().position(|other| other == rules);
        active.remove(position.expect("the rules were added"));
        self.testbed.network.heal();
        active.iter().for_each(|rules| self.apply(rules));
    }

    fn apply(&self, rules: &[Rule]) {
        let network = &self.testbed.network;
        for rule in rules {
            match *rule {
                Rule::Drop { from, to } => network.cut(from, to),
                Rule::BlockConnections { from, to } => {
                    network.block_connections(from, to, self.testbed.hosts[to].peer_port)
                }
                Rule::DropClients(member) => network.cut_clients(member),
                Rule::LosePercent(percent) => network.lose(percent),
                Rule::LoseLarge => network.lose_large(1000),
                Rule::Reset(member) => network.reset(member),
                Rule::RefuseConnections => network.refuse_new(),
                Rule::LowBandwidth(member) => network
                    .slow_down(member, 256)
                    .expect("the kernel can limit the bandwidth"),
            }
        }
    }

    /// Delays or corrupts the connections to the peer port of a member.
    pub(super) async fn disturb_proxy(&self, member: usize, mut step: Step) {
        let testbed = self.testbed;
        let Some(proxy) = &testbed.hosts[member].proxy else {
            return;
        };
        // etcd's protocol has no checksums.
        if step.fault == Fault::CorruptTraffic && testbed.options.other_is_etcd() {
            return;
        }
        let text = format!(
            "{:?} at the peer port of m{member} for {:?}",
            step.fault, step.duration
        );
        let _fault = self.begin(Scope::Cluster, text);
        match step.fault {
            Fault::Delay => proxy.delay(Duration::from_millis(step.random.pick(&[10, 100, 700]))),
            _ => proxy.corrupt(step.random.pick(&[5_000, 50_000])),
        }
        sleep(step.duration).await;
        proxy.delay(Duration::ZERO);
        proxy.corrupt(0);
        testbed.wait_serving(testbed.members()).await;
    }
}
