//! The continuous backup of a run with an operator: its destinations, and the rules that a restore must keep.

use super::steps::{HOSTS, Operator};
use crate::host::backup::Backup;
use crate::host::writes::{Writes, writes_of};
use crate::host::{Flags, VOTERS};
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::time::{Nanos, SECOND};

/// Time within which a write is in the backup, or its members report a problem.
const REPORT_TIME: Nanos = 70 * SECOND;

impl Operator<'_> {
    /// Changes the backup settings of all machines, and restarts them one after the other.
    fn change_backup(&mut self, change: impl Fn(&mut Backup)) -> Result<(), Violation> {
        for host in 0..HOSTS {
            let Some(backup) = &mut self.sim.hosts[host].flags.backup else {
                continue;
            };
            change(backup);
            if self.sim.hosts[host].member.is_some() {
                self.stop(host);
                self.start(host);
                self.run_for(SECOND)?;
            }
        }
        Ok(())
    }

    pub(super) fn change_key(&mut self, _: usize) -> Result<(), Violation> {
        let key = self.sim.rng.below(3) as u8;
        self.change_backup(|backup| backup.key = key)
    }

    pub(super) fn change_destination(&mut self, _: usize) -> Result<(), Violation> {
        let new = Backup::new(self.sim.clock.clone(), self.sim.now);
        self.change_backup(|backup| {
            (backup.destination, backup.number) = (new.destination.clone(), new.number)
        })
    }

    pub(super) fn interrupt_destination(&mut self, host: usize) -> Result<(), Violation> {
        let is_reachable = self.sim.rng.percent(30);
        self.sim.hosts[host]
            .flags
            .backup
            .iter()
            .for_each(|it| it.destination.set_reachable(is_reachable));
        Ok(())
    }

    /// All machines lose their disks. If the backup is complete, a restore on start must bring the cluster back.
    pub(super) fn lose_all_disks(&mut self, host: usize) -> Result<(), Violation> {
        let voters: Vec<usize> = (0..HOSTS)
            .filter(|other| self.is_working_voter(host, *other))
            .collect();
        let is_whole = self.sim.hosts[host]
            .node()
            .is_some_and(|node| node.cluster().voters().count() == voters.len());
        let (writes, restores) = (
            self.sim.hosts[host].volume.writes.clone(),
            self.restores_on_start(host),
        );
        let is_first = self.checks.volume_changes == 0 && !self.sim.net.is_cut() && voters.len() == VOTERS;
        let must_return =
            is_first && is_whole && restores && self.await_backup(host, 10 * SECOND)? == Some(true);
        if must_return {
            // Members that restart before their first segment can begin two timelines. They prove by themselves that one
            // continues the other, and until then a restore asks for a choice.
            self.expect("the proof that two timelines agree", REPORT_TIME, |run| {
                let members = run.sim.hosts[host].flags.backup.as_ref().map(Backup::members);
                !members.is_some_and(|it| it.is_err_and(|error| error.contains("does not continue")))
            })?;
        }
        (0..HOSTS).try_for_each(|host| self.wipe(host))?;
        if must_return {
            self.expect_raise(host, true);
        }
        self.start_all();
        if must_return {
            self.expect("the restore on start", 30 * SECOND, |run| {
                voters.iter().all(|it| run.sim.hosts[*it].serving().is_some())
            })?;
            if !self.sim.hosts[voters[0]]
                .node()
                .is_some_and(|node| writes.is_subset(&writes_of(&*node.view())))
            {
                return Err("the restore on start lacks writes that were reported as backed up".to_owned());
            }
            self.sim.count("complete restores on start");
        }
        Ok(())
    }

    pub(super) fn restores_on_start(&self, host: usize) -> bool {
        let Flags { backup, .. } = &self.sim.hosts[host].flags;
        backup.as_ref().is_some_and(|backup| backup.restore_on_start)
    }

    /// Waits until a member reports that its present writes are in the backup (`true`), or reports a problem (`false`).
    pub(super) fn await_backup(&mut self, host: usize, limit: Nanos) -> Result<Option<bool>, Violation> {
        let (applied, mut report) = (
            self.sim.hosts[host].node().map_or(0, |node| node.applied().0),
            None,
        );
        self.run_until(limit, |run| {
            let host = &run.sim.hosts[host];
            let archive = host.member.as_ref().and_then(|member| member.archive.as_ref());
            report = archive.zip(host.process()).and_then(|(archive, process)| {
                match process.within(|| archive.problem(0)) {
                    Some(_) => Some(false),
                    None => archive
                        .restorable()
                        .filter(|point| point.index >= applied)
                        .map(|_| true),
                }
            });
            report.is_some()
        })?;
        Ok(report)
    }

    /// Checks that a restore returns a prefix of one history, or fails. Returns its result.
    pub(super) fn check_restore(&mut self, host: usize) -> Result<Result<Writes, String>, Violation> {
        let Some(backup) = self.sim.hosts[host].flags.backup.clone() else {
            return Ok(Err("there is no backup".to_owned()));
        };
        let restored = backup
            .restore_latest(&self.sim.new_volume().map_err(text)?)
            .map(|view| writes_of(&*view));
        self.sim.count(if restored.is_ok() {
            "restores of the backup"
        } else {
            "refused restores of the backup"
        });
        match restored
            .as_ref()
            .ok()
            .and_then(|writes| self.checks.stray_write(writes))
        {
            Some(write) => Err(format!("a restore has the write {write} without those before it")),
            None => Ok(restored),
        }
    }

    /// Checks that a restore has the writes of the one cluster that is left, after the operator has ended any problem.
    pub(super) fn check_backup(&mut self, host: usize) -> Result<(), Violation> {
        let Some(backup) = self.sim.hosts[host].flags.backup.clone() else {
            return Ok(());
        };
        let writes = self.sim.hosts[host].volume.writes.clone();
        let mut reason = String::new();
        // A member learns of another timeline, or of a choice, with its next listing. The last round checks the last choice.
        for _ in 0..6 {
            let is_reported = self
                .await_backup(host, REPORT_TIME)?
                .ok_or("the backup neither advances nor reports a problem")?;
            reason = match self.check_restore(host)? {
                Ok(restored) if writes.is_subset(&restored) => return Ok(()),
                Ok(_) if is_reported => {
                    return Err("a restore lacks writes that were reported as backed up".to_owned());
                }
                Ok(_) => "it lacks writes".to_owned(),
                Err(error) => error,
            };
            let archive = self.sim.hosts[host]
                .member
                .as_ref()
                .and_then(|member| member.archive.as_ref());
            if let Some(point) = archive
                .and_then(|archive| archive.restorable())
                .filter(|_| !is_reported)
            {
                self.sim
                    .record(&format!("the operator chooses the timeline {}", point.timeline));
                self.sim.count("choices of a timeline");
                backup.read(|reader| reader.choose(point.timeline))?;
            }
            self.run_for(6 * SECOND)?;
        }
        Err(format!(
            "the backup of the recovered cluster cannot be restored: {reason}"
        ))
    }
}
