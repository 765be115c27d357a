//! The opposite of the check for forks: a member stops for good only after an act of the operator that means this. The
//! check knows what the operator has done and when, and nothing of the evidence that members use.

use crate::operator::steps::{HOSTS, Operator};
use crate::oracle::Violation;
use crate::world::time::{Nanos, SECOND};
use std::collections::{BTreeMap, BTreeSet};

/// Time within which the order of two events at different machines is not defined.
const SIMULTANEOUS: Nanos = 2 * SECOND;

/// Time after its start in which a member that began alone counts as a part of a bootstrap that has gone wrong.
const BOOTSTRAP: Nanos = 30 * SECOND;

/// The acts of the operator, and the state of the clusters at that time.
#[derive(Default)]
pub struct Acts {
    /// The foundings of which a member was forced or promoted at its own address.
    pub forced: BTreeSet<u128>,
    /// The times at which restored members began to serve.
    pub restores: Vec<Nanos>,
    pub has_chosen: bool,
    /// The founding that was kept last. Its members can yield once more before that choice reaches them.
    pub kept: Option<u128>,
    /// The foundings that had a quorum, at each step.
    quorums: BTreeMap<Nanos, BTreeSet<u128>>,
}

impl Acts {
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

    /// Returns whether `member list` of a cluster with a quorum, other than `own`, shows this host as unstarted.
    fn is_unstarted_member(&self, host: usize, own: u128) -> bool {
        let (quorums, url) = (self.quorums(), format!("http://h{host}:2380"));
        let nodes = self.sim.hosts.iter().filter_map(|other| other.node());
        let mut others = nodes.filter(|node| {
            node.founding()
                .is_some_and(|id| id != own && quorums.contains(&id))
        });
        others.any(|node| {
            let cluster = node.cluster();
            cluster
                .members()
                .any(|member| member.peer_urls.contains(&url) && member.client_urls.is_empty())
        })
    }

    pub(in crate::operator) fn check_authority(&self, host: usize, outcome: &str) -> Result<(), Violation> {
        let (acts, volume) = (&self.checks.acts, &self.sim.hosts[host].volume);
        let Some((own, since)) = volume.founding.zip(volume.served_since) else {
            return Ok(());
        };
        // A copy knows nothing of the time in which its original has worked.
        let is_copy = self
            .sim
            .hosts
            .iter()
            .any(|host| host.volume.is_copy && host.volume.founding == Some(own));
        let was_lost =
            |time: &Nanos| is_copy || acts.quorums_around(*time).any(|quorums| !quorums.contains(&own));
        let is_meant = match outcome {
            "stops: replaced" | "stops: old site" => {
                acts.forced.contains(&own) || acts.restores.iter().any(was_lost)
            }
            "stops: usurper" => {
                let is_young = self.sim.now < since + BOOTSTRAP + SIMULTANEOUS;
                is_copy
                    || acts.quorums_around(since).flatten().any(|other| *other != own)
                    || (is_young && self.is_unstarted_member(host, own))
            }
            "stops: dropped" => acts.has_chosen,
            _ => true,
        };
        is_meant
            .then_some(())
            .ok_or(format!("h{host} {outcome}, which the operator has not asked for"))
    }
}
