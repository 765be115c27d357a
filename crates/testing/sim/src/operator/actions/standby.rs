//! Replicas on the spare machines, which are a standby site.

use super::initial_cluster;
use crate::call::switch_site;
use crate::host::VOTERS;
use crate::operator::steps::{HOSTS, Operator};
use crate::oracle::Violation;
use crate::world::time::SECOND;
use std::ops::Range;
use std::sync::atomic::Ordering;

pub(super) const STANDBY: Range<usize> = VOTERS..HOSTS;

impl Operator<'_> {
    /// Returns whether the first machines are the only members, and nothing keeps them from working.
    pub(in crate::operator) fn is_undisturbed(&self) -> bool {
        let size = self.sim.hosts[0]
            .node()
            .map(|node| node.cluster().members().len());
        (!self.sim.net.is_cut() && size == Some(VOTERS) && self.checks.volume_changes == 0)
            && (0..VOTERS).all(|host| self.is_working_voter(0, host) && !self.sim.hosts[host].flags.force)
    }

    pub(super) fn serves_as_replica(&self, host: usize) -> bool {
        let node = self.sim.hosts[host].serving();
        node.is_some_and(|node| node.is_replica() && node.leader().is_some())
    }

    /// Starts a machine without data as a replica of the members at `seeds`.
    pub(super) fn start_replica(&mut self, host: usize, seeds: Range<usize>) -> Result<(), Violation> {
        self.sim.record(&format!("h{host} starts as a replica"));
        self.wipe(host)?;
        let flags = &mut self.sim.hosts[host].flags;
        (flags.name, flags.initial_cluster) = (format!("h{host}"), initial_cluster(seeds));
        (flags.is_replica, flags.is_existing, flags.force) = (true, false, false);
        self.start(host);
        Ok(())
    }

    /// Starts the replicas, unless they run. Returns whether they serve. In an undisturbed cluster, they must.
    pub(super) fn add_replicas(&mut self) -> Result<bool, Violation> {
        self.sim.outbox.asks_capabilities.store(true, Ordering::Relaxed);
        let must_serve = self.is_undisturbed();
        for host in STANDBY {
            if !self.sim.hosts[host].flags.is_replica {
                self.start_replica(host, 0..2)?;
            }
        }
        let do_serve = self.run_until(15 * SECOND, |run| {
            STANDBY.into_iter().all(|it| run.serves_as_replica(it))
        })?;
        match do_serve {
            true => self.sim.count("replicas that have added themselves"),
            false if must_serve => return Err("the replicas do not add themselves".to_owned()),
            false => {}
        }
        Ok(do_serve)
    }

    /// A replica loses its disk, and must return under another ID without a command.
    pub(super) fn add_and_wipe_replicas(&mut self, host: usize) -> Result<(), Violation> {
        let (must_return, replica) = (self.is_undisturbed(), STANDBY.start + host % STANDBY.len());
        if !self.add_replicas()? {
            return Ok(());
        }
        let id = |run: &Operator| run.sim.hosts[replica].node().map(node::Handle::member_id);
        let before = id(self);
        self.run_for(SECOND)?;
        self.wipe(replica)?;
        self.start(replica);
        let has_returned = self.run_until(15 * SECOND, |run| run.serves_as_replica(replica))?;
        match must_return && (!has_returned || id(self) == before) {
            true => Err(format!("h{replica} does not return under a new ID")),
            false => Ok(()),
        }
    }

    /// Runs `site switch` for at most this number of steps. Returns whether the members at `to` are then the voters.
    pub(super) fn switch_to(&mut self, to: Range<usize>, steps: u64) -> Result<bool, Violation> {
        let has_member = |run: &Operator| to.clone().all(|it| run.sim.hosts[it].node().is_some());
        if !self.run_until(10 * SECOND, has_member)? {
            return Ok(false);
        }
        let voters: Vec<u64> = to
            .clone()
            .filter_map(|it| Some(self.sim.hosts[it].node()?.member_id().0))
            .collect();
        for _ in 0..steps {
            let founding = self.sim.hosts[to.start].node().and_then(node::Handle::founding);
            let leader = (0..HOSTS).find(|it| {
                let node = self.sim.hosts[*it].serving();
                node.is_some_and(|node| node.is_leader() && node.founding() == founding)
            });
            let voters = voters.clone();
            let step = async |node: node::Handle| switch_site(&node, voters, &node.root()).await;
            match self.call(leader.unwrap_or(0), step)? {
                Some(true) => return Ok(true),
                Some(false) => {}
                None => self.run_for(SECOND / 2)?,
            }
        }
        Ok(false)
    }

    /// Switches to the standby, perhaps only in part. The demoted members restart with their old flags. Then back.
    pub(super) fn switch_sites(&mut self, host: usize) -> Result<(), Violation> {
        let is_undisturbed = self.is_undisturbed();
        if !self.add_replicas()? {
            return Ok(());
        }
        let steps = *self.sim.rng.pick(&[1, 3, 5, 40, 40]);
        let has_switched = self.switch_to(STANDBY, steps)?;
        self.restart(host)?;
        if has_switched && is_undisturbed {
            self.sim.count("switches of the site");
            self.expect("the start of the demoted members", 15 * SECOND, |run| {
                (0..VOTERS).all(|it| run.serves_as_replica(it))
            })?;
        }
        match self.switch_to(0..VOTERS, 40)? || !is_undisturbed {
            true => Ok(()),
            false => Err("the switch back does not finish".to_owned()),
        }
    }

    /// Automatic replacement must neither promote a replica, nor remove one to make room.
    pub(super) fn lose_replica_and_voter(&mut self, host: usize) -> Result<(), Violation> {
        let is_undisturbed = self.is_undisturbed();
        if !self.add_replicas()? {
            return Ok(());
        }
        let (lost, other) = (host % VOTERS, (host + 1) % VOTERS);
        // The voters need up to six seconds to learn that a learner is a replica.
        self.run_for(7 * SECOND)?;
        let since = self.sim.now;
        self.stop(STANDBY.start);
        self.wipe(lost)?;
        self.start(lost);
        self.run_for(10 * SECOND)?;
        // A voter that has restarted does not know that the absent learner is a replica.
        let knows = (0..VOTERS).all(|it| it == lost || self.sim.hosts[it].started_at + 6 * SECOND < since);
        let is_changed = |it: &usize| self.listed(other, *it).is_none_or(|it| !it.is_learner);
        match STANDBY.into_iter().find(is_changed) {
            Some(replica) if is_undisturbed && knows && self.sim.hosts[other].serving().is_some() => Err(
                format!("automatic replacement has changed the replica h{replica}"),
            ),
            _ => Ok(()),
        }
    }
}
