//! `--force-new-cluster` that stays in the settings. It must act exactly once.

use super::steps::{HOSTS, Operator};
use crate::host::VOTERS;
use crate::host::volume::ForceFlag;
use crate::oracle::{Violation, text};
use crate::world::time::SECOND;
use node::Environment;
use startup::Started;

impl Operator<'_> {
    /// Checks that a start is not forced by a flag with which the member has already served.
    pub(super) fn check_force(&self, host: usize, started: &Started) -> Result<(), Violation> {
        let volume = &self.sim.hosts[host].volume;
        let is_requested = ["member/force", "member/promotion"]
            .iter()
            .any(|name| volume.dir.join(name).exists());
        if started.is_forced && volume.force_flag == ForceFlag::Spent && !is_requested {
            return Err(format!("h{host} is forced again by a flag that was left behind"));
        }
        Ok(())
    }

    /// Forces a stopped member, with `quorateutl member force` if it may have used the flag before.
    pub(super) fn force_for_certain(&mut self, host: usize) -> Result<(), Violation> {
        let now_ms = self.sim.hosts[host].clock.time_of_day().as_millis() as u64;
        let volume = &mut self.sim.hosts[host].volume;
        if volume.has_seen_force_flag {
            startup::request_force(&volume.dir, &volume.wal, model::Revision(1), now_ms).map_err(text)?;
            volume.has_force_flag = false;
        }
        self.begin_force(host);
        Ok(())
    }

    /// A cluster is forced, and grows again. The member with the flag misses writes, and boots first after an outage.
    pub(super) fn forget_force_flag(&mut self, host: usize) -> Result<(), Violation> {
        let all_work = |run: &Operator| (0..VOTERS).all(|other| run.is_working_voter(host, other));
        if self.sim.hosts[host].flags.replaces || !self.run_until(15 * SECOND, all_work)? {
            return Ok(());
        }
        let others = || (0..HOSTS).filter(move |other| *other != host);
        others().try_for_each(|other| self.wipe(other))?;
        self.begin_force(host);
        for what in ["the forced start", "the restart with the flag"] {
            self.expect(what, 15 * SECOND, |run| run.is_working_voter(host, host))?;
            self.restart(host)?;
        }
        self.sim.hosts.iter().for_each(|host| host.crashes.plan(None));
        for other in others().filter(|other| *other < VOTERS) {
            self.add_member(host, other)?;
        }
        self.run_for(SECOND)?;
        self.stop(host);
        self.run_for(4 * SECOND)?;
        others().for_each(|other| self.stop(other));
        if self.sim.rng.percent(50) {
            self.sim.hosts[host].crashes.settle();
            std::fs::write(self.sim.hosts[host].volume.dir.join("member/history"), "{").map_err(text)?;
            self.start(host);
            self.run_for(3 * SECOND)?;
            // As the error says.
            self.sim.hosts[host].flags.force = false;
        }
        self.start(host);
        self.run_for(5 * SECOND)?;
        others()
            .filter(|other| *other < VOTERS)
            .for_each(|other| self.start(other));
        self.sim.count("forgotten flags");
        self.expect("the return of all members", 15 * SECOND, all_work)
    }
}
