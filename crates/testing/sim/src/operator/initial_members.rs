//! Members whose `--initial-cluster` names a cluster that their data directories do not have.

use super::steps::{HOSTS, Operator};
use crate::host::{VOTERS, initial_cluster};
use crate::oracle::Violation;
use crate::world::time::SECOND;

impl Operator<'_> {
    /// Stops all machines, and gives them the default settings for a cluster of three.
    fn use_default_settings(&mut self) {
        for host in 0..HOSTS {
            self.stop(host);
            let flags = &mut self.sim.hosts[host].flags;
            (flags.initial_cluster, flags.backup) = (initial_cluster(0..VOTERS), None);
            (flags.is_existing, flags.replaces, flags.allows_partial_bootstrap) = (false, false, false);
        }
    }

    fn serving_members(&self) -> usize {
        let hosts = self.sim.hosts.iter();
        hosts.filter(|host| host.serving().is_some()).count()
    }

    /// Two members lose their disks while the third is down. They may serve only when it has lost its disk too.
    pub(super) fn wipe_majority(&mut self, third: usize) -> Result<(), Violation> {
        self.use_default_settings();
        for host in (0..VOTERS).filter(|host| *host != third) {
            self.wipe(host)?;
            self.start(host);
        }
        if self.run_until(15 * SECOND, |run| run.serving_members() > 0)? {
            return Err("empty members serve without the third initial member".to_owned());
        }
        self.sim.count("empty majorities");
        if self.sim.rng.percent(50) {
            self.start(third);
            return self.run_for(3 * SECOND);
        }
        self.wipe(third)?;
        self.start(third);
        self.expect("the bootstrap with a late member", 15 * SECOND, |run| {
            run.serving_members() == VOTERS
        })
    }

    /// Each machine bootstraps alone, and then gets the list of all three.
    pub(super) fn list_lone_members(&mut self) -> Result<(), Violation> {
        self.use_default_settings();
        for host in 0..VOTERS {
            self.wipe(host)?;
            self.sim.hosts[host].flags.initial_cluster = initial_cluster([host]);
            self.start(host);
        }
        self.expect("the start of three clusters", 15 * SECOND, |run| {
            run.serving_members() == VOTERS
        })?;
        self.use_default_settings();
        let may_grow = self.sim.rng.percent(50);
        for host in 0..VOTERS {
            self.sim.hosts[host].flags.is_existing = may_grow;
            self.start(host);
        }
        if self.run_until(15 * SECOND, |run| run.serving_members() > usize::from(may_grow))? {
            return Err("members that ran alone serve in place of their listed cluster".to_owned());
        }
        self.sim.count("lists of lone members");
        Ok(())
    }

    /// The operator removes all members but the first, which restarts with the list of all three.
    pub(super) fn shrink_to_one_member(&mut self) -> Result<(), Violation> {
        if self.sim.hosts[0].flags.replaces {
            return Ok(());
        }
        self.sim.hosts.iter().for_each(|host| host.crashes.plan(None));
        self.expect("the return of all members", 15 * SECOND, |run| {
            (0..VOTERS).all(|host| run.is_working_voter(0, host))
        })?;
        for other in 1..VOTERS {
            self.repeat("member remove", |run| Ok(run.remove_at(0, other)?.then_some(())))?;
        }
        self.run_for(SECOND)?;
        self.use_default_settings();
        self.start(0);
        self.sim.count("shrunk clusters");
        self.expect("the restart of the last member", 15 * SECOND, |run| {
            run.is_working_voter(0, 0)
        })
    }
}
