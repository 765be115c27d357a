//! The opposite of the check for forks: a member stops for good only after an act of the operator that means this. The
//! check knows what the operator has done and when, and nothing of the evidence that members use.

use crate::host::volume::Volume;
use crate::operator::steps::{HOSTS, Operator};
use crate::oracle::Violation;
use crate::world::time::{Nanos, SECOND};
use std::collections::{BTreeMap, BTreeSet};

/// Time within which the order of two events at different machines is not defined.
const SIMULTANEOUS: Nanos = 2 * SECOND;

/// The most service that the manual lets a missed bootstrap cost. It limits an exemption, and justifies no stop.
const LOST_SERVICE_MAX: Nanos = 30 * SECOND;

/// The acts of the operator, and the state of the clusters at that time.
#[derive(Default)]
pub(crate) struct Acts {
    /// The foundings of which a member was forced or promoted at its own address.
    pub forced: BTreeSet<u128>,
    /// The times at which restored members began to serve.
    pub restores: Vec<Nanos>,
    pub has_chosen: bool,
    /// The founding that was kept last. Its members can yield once more before that choice reaches them.
    pub kept: Option<u128>,
    /// The foundings that had a quorum, at each step.
    quorums: BTreeMap<Nanos, BTreeSet<u128>>,
    /// The `--initial-cluster` with which the operator has begun each founding.
    bootstraps: BTreeMap<u128, String>,
}

impl Acts {
    pub(super) fn note_bootstrap(&mut self, founding: u128, volume: &Volume) {
        if !volume.has_joined
            && let Some(members) = &volume.initial_cluster
        {
            self.bootstraps.entry(founding).or_insert_with(|| members.clone());
        }
    }

    fn quorums_around(&self, time: Nanos) -> impl Iterator<Item = &BTreeSet<u128>> {
        self.quorums
            .range(time - SIMULTANEOUS..=time + SIMULTANEOUS)
            .map(|(_, quorums)| quorums)
    }
}

impl Operator<'_> {
    pub(super) fn note_quorums(&mut self) {
        let quorums = self.quorums();
        self.checks.acts.quorums.insert(self.sim.now, quorums);
    }

    /// Returns the foundings that have a quorum now.
    fn quorums(&self) -> BTreeSet<u128> {
        let led = (0..HOSTS).filter_map(|host| {
            let leader = self.sim.hosts[host].node().filter(|node| node.is_leader())?;
            let reached = (0..HOSTS).filter(|other| self.sim.reaches(host, *other));
            let nodes = reached.filter_map(|other| self.sim.hosts[other].node());
            let voters = nodes.filter(|node| node.founding() == leader.founding() && !node.is_learner());
            (voters.count() > leader.cluster().voters().count() / 2).then_some(leader.founding()?)
        });
        led.collect()
    }

    /// Checks that a voter of a working quorum stops only for a command that the manual names, or for its own files.
    pub(in crate::operator) fn check_quorum_stays(
        &self,
        host: usize,
        outcome: &str,
    ) -> Result<(), Violation> {
        let has_cause = [
            "removed",
            "corrupt",
            "replaced",
            "old site",
            "usurper",
            "dropped",
            "alone",
            "promotion",
        ]
        .iter()
        .any(|cause| outcome.ends_with(cause));
        let is_working =
            |other: &usize| self.sim.reaches(host, *other) && self.is_working_voter(host, *other);
        let voters = self.sim.hosts[host]
            .node()
            .map_or(0, |node| node.cluster().voters().count());
        // After a split, the members of one leader can have different data.
        let is_in_quorum = !self.sim.hosts[host].volume.is_split
            && is_working(&host)
            && (0..HOSTS).filter(is_working).count() > voters / 2;
        match is_in_quorum && !has_cause {
            true => Err(format!("h{host} {outcome}, although it is in a working quorum")),
            false => Ok(()),
        }
    }

    /// Returns whether the operator has named this host as an initial member of another cluster, which works without it.
    ///
    /// etcd would serve two histories at the addresses of that one cluster, and the twin test accepts a stop where etcd
    /// forks. An address that only `member add` has named can belong to an unrelated cluster, which etcd leaves alone.
    fn has_missed_bootstrap(&self, host: usize, own: u128) -> bool {
        let url = &self.sim.hosts[host].url;
        let mut intended = self.quorums();
        intended.retain(|founding| {
            let members = self.checks.acts.bootstraps.get(founding);
            *founding != own && members.is_some_and(|members| members.contains(url))
        });
        (0..HOSTS).any(|other| {
            let founding = self.sim.hosts[other].node().and_then(|node| node.founding());
            // A machine that has run in that cluster, or was removed from it, may have been reused on purpose.
            founding.is_some_and(|founding| intended.contains(&founding))
                && self
                    .listed(other, host)
                    .is_some_and(|member| member.client_urls.is_empty())
        })
    }

    /// Returns the counter of the exemption that covers a stop for which the operator has not asked.
    fn exemption(&self, host: usize, outcome: &str) -> Option<&'static str> {
        let volume = &self.sim.hosts[host].volume;
        let has_lost_little = self.sim.now < volume.served_since? + LOST_SERVICE_MAX + SIMULTANEOUS;
        let has_restored = !self.checks.acts.restores.is_empty();
        match outcome {
            // A copy knows nothing of the time in which its original has worked.
            "stops: usurper" if volume.is_copy => Some("exempt stops: old copy"),
            "stops: replaced" | "stops: old site" if volume.is_copy && has_restored => {
                Some("exempt stops: old copy")
            }
            "stops: usurper" if has_lost_little && self.has_missed_bootstrap(host, volume.founding?) => {
                Some("exempt stops: missed bootstrap")
            }
            _ => None,
        }
    }

    pub(in crate::operator) fn check_authority(
        &mut self,
        host: usize,
        outcome: &str,
    ) -> Result<(), Violation> {
        let acts = &self.checks.acts;
        let volume = &self.sim.hosts[host].volume;
        let Some((own, since)) = volume.founding.zip(volume.served_since) else {
            return Ok(());
        };
        let was_lost = |time: &Nanos| acts.quorums_around(*time).any(|quorums| !quorums.contains(&own));
        let is_meant = match outcome {
            "stops: replaced" | "stops: old site" => {
                acts.forced.contains(&own) || acts.restores.iter().any(was_lost)
            }
            "stops: usurper" => acts.quorums_around(since).flatten().any(|other| *other != own),
            "stops: dropped" => acts.has_chosen,
            "stops: alone" => {
                let lists_others = |list: &String| list.contains(',');
                (volume.has_founded && !volume.has_had_peers)
                    && lists_others(&self.sim.hosts[host].flags.initial_cluster)
            }
            _ => true,
        };
        if is_meant {
            return Ok(());
        }
        let Some(exemption) = self.exemption(host, outcome) else {
            return Err(format!("h{host} {outcome}, which the operator has not asked for"));
        };
        self.sim.count(exemption);
        Ok(())
    }
}
