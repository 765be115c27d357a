//! Procedures after which two histories meet, or a new member meets a cluster without a quorum. If nothing else has
//! happened before, each has one right outcome.

use super::initial_cluster;
use crate::host::{Flags, VOTERS};
use crate::operator::steps::{HOSTS, Operator};
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::time::SECOND;
use node::Environment;

fn others(host: usize) -> impl Iterator<Item = usize> {
    (0..VOTERS).filter(move |other| *other != host)
}

impl Operator<'_> {
    /// Returns whether the cluster is undisturbed. Its members then do not crash, which would be an outage.
    fn is_calm(&mut self) -> Result<bool, Violation> {
        let is_calm = self.is_undisturbed();
        if is_calm {
            self.sim.hosts.iter().for_each(|host| host.crashes.plan(None));
            self.run_for(SECOND)?;
        }
        Ok(is_calm && self.is_undisturbed())
    }

    fn await_service(&mut self, host: usize) -> Result<bool, Violation> {
        self.start(host);
        self.run_until(8 * SECOND, |run| run.sim.hosts[host].serving().is_some())
    }

    /// Founds an empty cluster of one with another token. Returns whether it serves.
    pub(super) fn found_alone(&mut self, host: usize) -> Result<bool, Violation> {
        self.wipe(host)?;
        let flags = Flags {
            name: format!("h{host}"),
            initial_cluster: initial_cluster([host]),
            token: "another".to_owned(),
            ..Flags::default()
        };
        let usual = std::mem::replace(&mut self.sim.hosts[host].flags, flags);
        let serves = self.await_service(host)?;
        self.sim.hosts[host].flags = usual;
        // The rest of the run expects the usual settings at every member, but the usual list would stop this one.
        self.stop(host);
        if serves {
            self.sim.hosts[host].volume.own_initial_cluster = Some(initial_cluster([host]));
        }
        Ok(self.await_service(host)? && serves)
    }

    fn restore_alone(&mut self, host: usize) -> Result<bool, Violation> {
        let (snapshot, token) = (
            self.sim.rng.pick(&self.snapshots).clone(),
            *self.sim.rng.pick(&["first", "second"]),
        );
        self.restore_on(host, &[host], (&snapshot, token, 0))?;
        self.await_service(host)
    }

    /// Expects that either `host` or the two others serve, and that the other side has yielded.
    pub(super) fn expect_winner(&mut self, what: &str, host: usize, wins: bool) -> Result<(), Violation> {
        self.expect(what, 15 * SECOND, |run| {
            (0..VOTERS).all(|other| match (other == host) == wins {
                true => run.sim.hosts[other].serving().is_some(),
                false => {
                    run.sim.hosts[other].volume.yielded_at.is_some() && run.sim.hosts[other].node().is_none()
                }
            })
        })
    }

    /// One machine is restored or started empty while the others work, and cannot reach it.
    pub(super) fn begin_beside_quorum(&mut self, host: usize) -> Result<(), Violation> {
        let (host, is_calm) = (host % VOTERS, self.is_calm()?);
        self.cut_off(1 << host);
        self.run_for(4 * SECOND)?;
        let serves = match self.sim.rng.percent(50) {
            true => self.restore_alone(host)?,
            false => self.found_alone(host)?,
        };
        let pause = self.sim.rng.within(0, 5 * SECOND);
        self.run_for(pause)?;
        self.heal();
        match is_calm && serves {
            true => self.expect_winner("the stop of the newcomer", host, false),
            false => Ok(()),
        }
    }

    /// An unused machine gets flags of its own, but restores on start from the destination of the running cluster.
    pub(super) fn restore_on_spare_machine(&mut self) -> Result<(), Violation> {
        let spare = HOSTS - 1;
        if self.sim.hosts[spare].started_at > 0
            || !self.restores_on_start(spare)
            || !self.is_calm()?
            || self.await_backup(0, 10 * SECOND)? != Some(true)
        {
            return Ok(());
        }
        let flags = Flags {
            initial_cluster: initial_cluster([spare]),
            token: "another".to_owned(),
            replaces: false,
            ..self.sim.hosts[spare].flags.clone()
        };
        let usual = std::mem::replace(&mut self.sim.hosts[spare].flags, flags);
        if self.await_service(spare)? {
            return Err(format!("h{spare} has restored the backup of a cluster that runs"));
        }
        self.wipe(spare)?;
        (self.sim.hosts[spare].flags, self.sim.hosts[spare].started_at) = (usual, 0);
        Ok(())
    }

    /// All machines fail, and one is restored or forced. The others return, and sometimes the operator prefers them.
    pub(super) fn replace_lost_cluster(&mut self, host: usize) -> Result<(), Violation> {
        let (host, is_calm) = (host % VOTERS, self.is_calm()?);
        self.stop_others(host)?;
        match self.sim.rng.percent(50) {
            true => drop(self.restore_alone(host)?),
            false => {
                self.begin_force(host);
                self.await_service(host)?;
                self.sim.hosts[host].flags.force = false;
            }
        }
        self.run_for(2 * SECOND)?;
        let hosts = u32::from(self.sim.rng.percent(50)) << host;
        self.cut_off(hosts);
        others(host).for_each(|other| self.start(other));
        self.run_for(3 * SECOND)?;
        self.heal();
        if is_calm {
            self.expect_winner("the stop of the old members", host, true)?;
        }
        if is_calm && self.sim.rng.percent(50) {
            self.keep_history((host + 1) % VOTERS)?;
            self.expect_winner("the return to the old members", host, false)?;
        }
        Ok(())
    }

    /// The cluster is given up, and one machine gets a new one. Then the old machines are switched on.
    pub(super) fn reuse_machine(&mut self, host: usize) -> Result<(), Violation> {
        let (host, is_calm) = (host % VOTERS, self.is_calm()?);
        self.stop_others(host)?;
        self.stop(host);
        self.run_for(3 * SECOND)?;
        let serves = self.found_alone(host)?;
        self.run_for(3 * SECOND)?;
        others(host).for_each(|other| self.start(other));
        self.run_for(4 * SECOND)?;
        if !is_calm || !serves {
            return Ok(());
        }
        self.expect("the report of a split brain", 10 * SECOND, |run| {
            (0..VOTERS).all(|host| run.sim.hosts[host].serving().is_some() && run.reports_other_history(host))
        })?;
        let kept = self.sim.rng.below(VOTERS as u64) as usize;
        self.keep_history(kept)?;
        self.expect_winner("the stop of the dropped side", host, kept == host)?;
        if self.sim.rng.percent(50) {
            self.keep_history(if kept == host { (host + 1) % VOTERS } else { host })?;
            self.expect_winner("the reversal of a choice", host, kept != host)?;
        }
        Ok(())
    }

    /// Runs `quorateutl split-brain keep`.
    pub(in crate::operator) fn keep_history(&mut self, host: usize) -> Result<(), Violation> {
        let (dir, now) = (
            &self.sim.hosts[host].volume.dir,
            self.sim.clock.time_of_day().as_millis() as u64,
        );
        if dir.join("member").exists() && startup::keep_history(dir, now).map_err(text)?.is_some() {
            self.sim.hosts[host].crashes.settle();
            self.sim.record(&format!("the history of h{host} is kept"));
            self.checks.acts.has_chosen = true;
            self.checks.acts.kept = self.sim.hosts[host].volume.founding;
            self.checks.volume_changes += 1;
        }
        Ok(())
    }

    /// Replaces the member at `new` in the list, without starting its successor. Returns whether that has worked.
    fn announce_successor(&mut self, host: usize, new: usize) -> Result<bool, Violation> {
        self.wipe(new)?;
        self.run_for(2 * SECOND)?;
        self.remove_at(host, new)?;
        let is_added = self.announce(host, new, false)?.is_some();
        self.run_for(SECOND).map(|()| is_added)
    }

    /// A second voter fails before an added one has started.
    pub(super) fn bring_quorum_back(&mut self, host: usize) -> Result<(), Violation> {
        let (host, is_calm) = (host % VOTERS, self.is_calm()?);
        let (lost, new) = ((host + 1) % VOTERS, (host + 2) % VOTERS);
        let is_added = self.announce_successor(host, new)?;
        self.stop(lost);
        self.run_for(4 * SECOND)?;
        match self.await_service(new)? {
            false if is_calm && is_added => Err("the added member does not bring the quorum back".to_owned()),
            _ => Ok(()),
        }
    }

    /// An added voter runs only while one member is cut off. Then it loses its disk, and the third member fails.
    pub(super) fn lose_member_behind_partition(&mut self, host: usize) -> Result<(), Violation> {
        let (behind, new) = ((host + 1) % VOTERS, (host + 2) % VOTERS);
        if !self.announce_successor(host, new)? {
            return Ok(());
        }
        self.cut_off(1 << behind);
        self.await_service(new)?;
        self.run_for(4 * SECOND)?;
        self.stop(host);
        self.wipe_and_start(new)?;
        self.heal();
        self.run_for(4 * SECOND)
    }
}
