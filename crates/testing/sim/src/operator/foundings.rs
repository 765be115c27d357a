//! Faults while the first members of a cluster agree on its ID, and machines that return with the data of another one.

use super::steps::{HOSTS, Operator};
use crate::host::VOTERS;
use crate::oracle::Violation;
use crate::world::time::SECOND;
use startup::founding::{self, Record};

impl Operator<'_> {
    fn founding_record(&self, host: usize) -> Option<Record> {
        founding::file::load(&self.sim.hosts[host].volume.dir)
            .ok()
            .flatten()
    }

    /// Runs with a network that changes all the time, until one founder has the ID and another has only accepted it. Returns
    /// these two.
    fn await_half_agreement(&mut self) -> Result<Option<(usize, usize)>, Violation> {
        let step = self.sim.config.peer_delay;
        for number in 0..6 * SECOND / step {
            if number % 20 == 0 {
                let hosts = 1 << self.sim.rng.below(2 * VOTERS as u64) & 0b111;
                self.cut_off(hosts);
            }
            self.advance(step)?;
            let find =
                |test: fn(Record) -> bool| (0..VOTERS).find(|it| self.founding_record(*it).is_some_and(test));
            let decided = find(|record| record.stage.id().is_some());
            let undecided = find(|record| record.stage.id().is_none() && record.accepted.is_some());
            if decided.is_some() {
                self.heal();
                return Ok(decided.zip(undecided));
            }
        }
        self.heal();
        Ok(None)
    }

    /// Notes the one loss of a volume after which an ID can serve a second history: a founder has only accepted that ID, and
    /// has never met this volume.
    pub(super) fn note_unrecognizable_loss(&mut self, host: usize) {
        let Some(lost) = self.founding_record(host) else {
            return;
        };
        let volumes = self
            .sim
            .hosts
            .iter()
            .flat_map(|it| it.shelf.iter().chain([&it.volume]));
        let records = volumes.filter_map(|volume| founding::file::load(&volume.dir).ok()?);
        let mut proposals = records
            .filter(|it| it.stage.id().is_none())
            .filter_map(|it| it.accepted);
        if proposals.any(|it| Some(it.id) == lost.stage.id() && !it.founders.contains_key(&lost.member)) {
            self.checks.reusable.extend(lost.stage.id().map(|id| id.0));
            self.sim
                .histories
                .exempt
                .extend(self.checks.acknowledged_in(lost.stage.id().map(|id| id.0)));
        }
    }

    /// Lets a majority agree on the ID, which has more ways to go wrong than an agreement of all.
    pub(super) fn allow_partial_bootstrap(&mut self) {
        for host in &mut self.sim.hosts {
            host.flags.allows_partial_bootstrap = true;
        }
    }

    /// The only founder that knows the ID is down while the others are apart, so that they need a second ballot.
    pub(super) fn disturb_first_start(&mut self) -> Result<(), Violation> {
        self.allow_partial_bootstrap();
        if let Some((decided, undecided)) = self.await_half_agreement()? {
            self.sim.count("second ballots");
            self.stop(decided);
            self.cut_off(1 << undecided);
            self.run_for(4 * SECOND)?;
            self.heal();
            self.run_for(SECOND)?;
            self.start(decided);
        }
        Ok(())
    }

    /// Gives all machines empty disks, and the flags for a new cluster without the backup.
    pub(super) fn prepare_bootstrap(&mut self) -> Result<(), Violation> {
        for host in 0..HOSTS {
            self.wipe(host)?;
            let flags = &mut self.sim.hosts[host].flags;
            (flags.initial_cluster, flags.is_existing) = (crate::host::initial_cluster(0..VOTERS), false);
            flags
                .backup
                .iter_mut()
                .for_each(|backup| backup.restore_on_start = false);
        }
        Ok(())
    }

    /// All machines lose their disks, and begin again without the backup.
    fn found_again(&mut self) -> Result<(), Violation> {
        self.prepare_bootstrap()?;
        (0..VOTERS).for_each(|host| self.start(host));
        Ok(())
    }

    /// One founder stops before it has learned the ID. The others acknowledge writes, and lose their disks.
    pub(super) fn interrupt_founding(&mut self, _: usize) -> Result<(), Violation> {
        self.allow_partial_bootstrap();
        self.found_again()?;
        let Some((_, undecided)) = self.await_half_agreement()? else {
            return Ok(());
        };
        self.stop(undecided);
        self.run_for(5 * SECOND)?;
        for other in (0..VOTERS).filter(|other| *other != undecided) {
            self.wipe(other)?;
        }
        (0..VOTERS).for_each(|host| self.start(host));
        self.run_for(5 * SECOND)
    }

    /// The log of a founder hangs from its first moments, until it is killed. It must start again.
    pub(super) fn kill_slow_founder(&mut self, host: usize) -> Result<(), Violation> {
        let (host, is_first) = (
            host % VOTERS,
            self.checks.volume_changes == 0 && !self.sim.net.is_cut(),
        );
        self.found_again()?;
        let has_started = self.run_until(10 * SECOND, |run| run.sim.hosts[host].process.is_some())?;
        self.sim.hosts[host].delays.stalled_until = self.sim.now + 5 * SECOND;
        self.run_for(4 * SECOND)?;
        self.restart(host)?;
        self.expect("the restart of a founder", 15 * SECOND, |run| {
            !(is_first && has_started) || run.sim.hosts[host].serving().is_some()
        })
    }

    /// One machine finds its volume again after the others have founded a new cluster.
    pub(super) fn return_after_new_founding(&mut self, host: usize) -> Result<(), Violation> {
        self.found_again()?;
        self.run_for(3 * SECOND)?;
        // It learns of them during its start, or while it runs.
        let hosts = u32::from(self.sim.rng.percent(50)) << host;
        self.cut_off(hosts);
        self.remount(host)?;
        self.run_for(2 * SECOND)?;
        self.heal();
        self.run_for(SECOND)
    }
}
