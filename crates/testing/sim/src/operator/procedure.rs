//! The procedures of the manual. Whatever has happened before, they must end with three voters that serve.

use super::steps::{HOSTS, Operator};
use crate::host::VOTERS;
use crate::host::initial_cluster;
use crate::host::writes::{Writes, writes_of};
use crate::oracle::Violation;
use crate::world::time::{Nanos, SECOND};
use model::MemberId;
use node::Handle;

/// Attempts of a command that the manual says to repeat.
const ATTEMPTS: usize = 20;

impl Operator<'_> {
    pub(super) fn expect(
        &mut self,
        what: &str,
        limit: Nanos,
        holds: impl FnMut(&Operator) -> bool,
    ) -> Result<(), Violation> {
        match self.run_until(limit, holds)? {
            true => Ok(()),
            false => Err(format!("{what} does not finish")),
        }
    }

    pub(super) fn repeat<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&mut Operator) -> Result<Option<T>, Violation>,
    ) -> Result<T, Violation> {
        for _ in 0..ATTEMPTS {
            if let Some(result) = attempt(self)? {
                return Ok(result);
            }
            self.run_for(SECOND / 2)?;
        }
        Err(format!("{what} does not succeed"))
    }

    /// Runs `member add` at `host`, and gives the new machine the flags that the command prints.
    pub(super) fn announce(
        &mut self,
        host: usize,
        new: usize,
        is_learner: bool,
    ) -> Result<Option<MemberId>, Violation> {
        let urls = vec![self.sim.hosts[new].url.clone()];
        self.call(host, async move |node| {
            node.members().add(urls, is_learner, &node.root()).await
        })?;
        let Some(cluster) = self.sim.hosts[host].node().map(Handle::cluster) else {
            return Ok(None);
        };
        let added = cluster
            .listed()
            .find(|it| it.peer_urls.contains(&self.sim.hosts[new].url) && it.name.is_empty());
        if added.is_some() {
            let flags = &mut self.sim.hosts[new].flags;
            (flags.name, flags.force, flags.is_existing) = (format!("h{new}"), false, true);
            flags.is_replica = false;
            let listed: Vec<usize> = cluster
                .listed()
                .filter_map(|it| self.sim.host_at(&it.peer_urls))
                .collect();
            self.sim.hosts[new].flags.initial_cluster = initial_cluster(listed);
        }
        Ok(added.map(|member| member.id))
    }

    /// Runs `member remove` at `host` for the member at the address of `other`. Returns whether there is none then.
    pub(super) fn remove_at(&mut self, host: usize, other: usize) -> Result<bool, Violation> {
        let Some(id) = self.listed(host, other).map(|member| member.id) else {
            return Ok(self.sim.hosts[host].node().is_some());
        };
        Ok(self
            .call(host, async move |node| {
                node.members().remove(id, &node.root()).await
            })?
            .is_some())
    }

    /// Adds an empty machine as a learner, and promotes it.
    pub(super) fn add_member(&mut self, host: usize, new: usize) -> Result<(), Violation> {
        self.sim.record(&format!("h{new} is added through h{host}"));
        let id = self.repeat("member add", |run| run.announce(host, new, true))?;
        self.start(new);
        self.expect("the start of an added member", 15 * SECOND, |run| {
            run.sim.hosts[new].serving().is_some()
        })?;
        self.repeat("member promote", |run| {
            run.call(host, async move |node| {
                node.members().promote(id, &node.root(), None).await
            })?;
            Ok(run.listed(host, new).filter(|member| !member.is_learner))
        })?;
        Ok(())
    }

    /// Returns whether a host is a voter of the cluster at `host`, and works.
    pub(super) fn is_working_voter(&self, host: usize, other: usize) -> bool {
        let nodes = self.sim.hosts[host]
            .serving()
            .zip(self.sim.hosts[other].serving());
        nodes
            .zip(self.listed(host, other))
            .is_some_and(|((own, node), listed)| {
                (listed.id, listed.is_learner) == (node.member_id(), false)
                    && own.founding() == node.founding()
                    && node.leader().is_some()
                    && node.leader() == own.leader()
                    && !self.sim.hosts[other].volume.is_damaged()
            })
    }

    /// Follows `docs/recover/outage.md`.
    pub(super) fn recover(&mut self) -> Result<(), Violation> {
        self.sim
            .record("the operator repairs the network, and starts all machines");
        self.heal();
        for backup in self
            .sim
            .hosts
            .iter()
            .filter_map(|host| host.flags.backup.as_ref())
        {
            backup.destination.set_reachable(true);
        }
        self.start_all();
        self.run_for(3 * SECOND)?;
        // Gives a fork the time to show.
        self.run_until(15 * SECOND, |run| !run.checks.has_conflicts())?;
        for host in &mut self.sim.hosts {
            host.crashes.plan(None);
            host.crashes.settle();
            host.flags.force = false;
        }
        let host = self.choose_cluster()?;
        let kept = self.sim.hosts[host].volume.writes.clone();
        self.replace_the_others(host)?;
        self.check_backup(host)?;
        self.check_health(host, &kept)?;
        self.sim.histories.last = self.sim.history_of(host);
        self.sim
            .hosts
            .iter_mut()
            .for_each(|host| host.volume.is_split = false);
        Ok(())
    }

    /// Returns a host of a cluster that has a quorum. Forces or restores one if there is none.
    fn choose_cluster(&mut self) -> Result<usize, Violation> {
        let has_quorum = |run: &Operator, host: usize| {
            let voters = run.sim.hosts[host]
                .node()
                .map_or(0, |node| node.cluster().voters().count());
            run.is_working_voter(host, host)
                && (0..HOSTS).filter(|it| run.is_working_voter(host, *it)).count() > voters / 2
        };
        // A cluster can still lose to one of the machines that are restarting, so those are stopped first.
        if let Some(host) = (0..HOSTS)
            .filter(|host| has_quorum(self, *host) && !self.sim.hosts[*host].volume.is_forked)
            .max_by_key(|it| self.sim.hosts[*it].volume.writes.len())
        {
            let others: Vec<usize> = (0..HOSTS)
                .filter(|other| !self.is_working_voter(host, *other))
                .collect();
            others.into_iter().for_each(|other| self.stop(other));
            self.run_for(SECOND)?;
            if has_quorum(self, host) && self.call(host, async |node| node.read_barrier().await)?.is_some() {
                self.sim.count("recoveries by replacement");
                return Ok(host);
            }
        }
        (0..HOSTS).for_each(|host| self.stop(host));
        let is_usable = |host: &usize| {
            let volume = &self.sim.hosts[*host].volume;
            volume.has_served && !volume.is_damaged() && volume.address == Some(*host) && !volume.was_removed
        };
        let survivor = (0..HOSTS)
            .filter(is_usable)
            .max_by_key(|host| self.sim.hosts[*host].volume.writes.len());
        let host = survivor.unwrap_or(0);
        match (survivor, self.snapshots.last().cloned()) {
            (Some(_), _) => {
                self.sim.record(&format!("the operator continues from h{host}"));
                self.sim.count("recoveries by force");

                self.keep_history(host)?;
                self.force_for_certain(host)?;
            }
            (None, Some(snapshot)) => {
                self.sim.count("recoveries by restore");
                self.restore_on(host, &[host], (&snapshot, "last", 1000))?;
                self.start(host);
            }
            (None, None) => return Err("the operator has saved no snapshot".to_owned()),
        }
        self.expect("the start of the last copy", 15 * SECOND, |run| {
            run.is_working_voter(host, host)
        })?;
        self.sim.hosts[host].flags.force = false;
        self.run_for(SECOND / 5)?;
        Ok(host)
    }

    /// Removes the members that do not work, and fills the cluster up with empty machines.
    fn replace_the_others(&mut self, host: usize) -> Result<(), Violation> {
        let others: Vec<usize> = (0..HOSTS)
            .filter(|other| self.sim.hosts[*other].member.is_none())
            .collect();
        let missing = VOTERS.saturating_sub(HOSTS - others.len());
        let is_automatic = self.sim.hosts[host].flags.replaces;
        let is_first_force =
            self.checks.volume_changes == 1 && self.sim.hosts[host].volume.forced_from.is_some();
        let forced_out = 0..if is_first_force && self.sim.totals["remove a member"] == 0 {
            VOTERS
        } else {
            0
        };
        for (position, other) in others.iter().copied().enumerate() {
            self.wipe(other)?;
            self.sim.hosts[other].flags.is_replica = false;
            // With automatic replacement, a machine that is used again needs no command.
            if !is_automatic || position >= missing {
                self.repeat("member remove", |run| {
                    Ok(run.remove_at(host, other)?.then_some(()))
                })?;
            }
        }
        for new in others.into_iter().take(missing) {
            if !is_automatic {
                self.add_member(host, new)?;
                continue;
            }
            self.sim.record(&format!("h{new} starts empty"));
            let seed = &self.sim.hosts[host];
            let (token, seed) = (
                seed.flags.token.clone(),
                format!("{}={}", seed.flags.name, seed.url),
            );
            // A machine that the cluster has listed until the force needs no new flags either.
            let is_listed = self.listed(host, new).is_some() || forced_out.contains(&new);
            let flags = &mut self.sim.hosts[new].flags;
            if !is_listed || flags.name != format!("h{new}") {
                (flags.name, flags.initial_cluster) = (format!("new{new}"), seed);
            }
            flags.token = token;
            self.start(new);
        }
        self.expect("the replacement of members", 30 * SECOND, |run| {
            (0..HOSTS)
                .filter(|other| run.is_working_voter(host, *other))
                .count()
                >= VOTERS
        })
    }

    /// Checks that all voters acknowledge writes, have those that the operator has chosen, and report no problem.
    fn check_health(&mut self, host: usize, kept: &Writes) -> Result<(), Violation> {
        let voters: Vec<usize> = (0..HOSTS)
            .filter(|other| self.is_working_voter(host, *other))
            .collect();
        for voter in voters {
            self.repeat("a read after the recovery", |run| {
                run.call(voter, async |node| node.read_barrier().await)
            })?;
            if !self.sim.hosts[voter]
                .node()
                .is_some_and(|node| kept.is_subset(&writes_of(&*node.view())))
            {
                return Err(format!(
                    "h{voter} lacks writes of the data that the operator has kept"
                ));
            }
            let problems = |run: &Operator| run.problems(voter);
            if !self.run_until(30 * SECOND, |run| problems(run).is_some_and(|it| it.is_empty()))? {
                return Err(format!("h{voter} keeps reporting {:?}", problems(self)));
            }
        }
        let since = self.sim.now;
        self.expect("a write after the recovery", 15 * SECOND, |run| {
            run.checks.acknowledged_at.iter().any(|at| *at > since)
        })
    }
}
