//! The operator's actions, right and wrong, and the faults between them.

mod meetings;
mod newcomers;
mod promotion;
mod quiet_watchers;
mod standby;

use super::steps::{HOSTS, Operator};
use crate::host::backup::Backup;
use crate::host::crashes::Crash;
use crate::host::journal::Loss;
use crate::host::volume::Volume;
use crate::host::{Flags, VOTERS, initial_cluster};
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::time::{MILLI, SECOND};
use std::fs;

type Action = fn(&mut Operator<'_>, usize) -> Result<(), Violation>;

/// Each gets a host that has flags.
pub(crate) const ACTIONS: [(&str, Action); 49] = [
    ("kill a slow founder", |run, host| run.kill_slow_founder(host)),
    ("suffer random faults", |run, _| run.suffer_faults()),
    ("run a clone beside its original", |run, host| {
        run.run_clone_beside_original(host)
    }),
    ("restart", |run, host| run.restart(host)),
    ("stop", |run, host| {
        run.stop(host);
        Ok(())
    }),
    ("stop the others", |run, host| run.stop_others(host)),
    ("start all", |run, _| {
        run.start_all();
        Ok(())
    }),
    ("partition", |run, host| run.partition(host)),
    ("heal", |run, _| {
        run.heal();
        Ok(())
    }),
    ("wipe", |run, host| run.wipe_and_start(host)),
    ("wipe while others are down", |run, host| {
        run.wipe_during_outage(host)
    }),
    ("mount an earlier volume", |run, host| run.remount(host)),
    ("roll back the majority", |run, host| run.roll_back_majority(host)),
    ("clone to another machine", |run, host| run.clone_machine(host)),
    ("force", |run, host| run.force(host)),
    ("force after an outage", |run, host| run.force_after_outage(host)),
    ("restore", |run, host| run.restore(host)),
    ("undo on all machines", |run, host| run.undo(host)),
    ("restore and undo", |run, host| run.restore_and_undo(host)),
    ("add a member", |run, host| run.add(host)),
    ("lose a member that only some have met", |run, host| {
        run.lose_young_member(host)
    }),
    ("remove a member", |run, host| run.remove(host)),
    ("start a member before it is added", |run, host| {
        run.start_too_early(host)
    }),
    ("damage a store", |run, host| run.damage_store(host)),
    ("damage a forced member", |run, host| {
        run.damage_forced_member(host)
    }),
    ("damage the founding", |run, host| run.damage_founding(host)),
    ("damage a log", |run, host| run.damage_log(host)),
    ("go back to etcd and forth", |run, host| {
        run.go_back_and_forth(host)
    }),
    ("start etcd after an earlier version", |run, host| {
        run.start_etcd_after_earlier_version(host)
    }),
    ("change the engine", |run, host| run.change_engine(host)),
    ("interrupt a founding", |run, host| run.interrupt_founding(host)),
    ("return after a new founding", |run, host| {
        run.return_after_new_founding(host)
    }),
    ("start without the volume", |run, host| {
        run.start_without_volume(host)
    }),
    ("lose all disks", |run, host| run.lose_all_disks(host)),
    ("change the key", |run, host| run.change_key(host)),
    ("change the destination", |run, host| run.change_destination(host)),
    ("interrupt the destination", |run, host| {
        run.interrupt_destination(host)
    }),
    ("try a restore", |run, host| {
        run.check_restore(host).map(drop)?;
        run.restore_on_spare_machine()
    }),
    ("add replicas", |run, host| run.add_and_wipe_replicas(host)),
    ("lose a replica and a voter", |run, host| {
        run.lose_replica_and_voter(host)
    }),
    ("switch sites", |run, host| run.switch_sites(host)),
    ("lose the first site", |run, host| run.lose_first_site(host)),
    ("force a promotion", |run, host| run.force_promotion(host)),
    ("begin beside a quorum", |run, host| run.begin_beside_quorum(host)),
    ("replace a lost cluster", |run, host| {
        run.replace_lost_cluster(host)
    }),
    ("reuse a machine", |run, host| run.reuse_machine(host)),
    ("keep a history", |run, host| run.keep_history(host)),
    ("bring the quorum back", |run, host| run.bring_quorum_back(host)),
    ("lose a member behind a partition", |run, host| {
        run.lose_member_behind_partition(host)
    }),
];

/// Actions that need an undisturbed cluster. No seed draws them: a run asks for one by name, and takes it once.
const DIRECTED_ACTIONS: [(&str, Action); 10] = [
    ("keep the old side", |run, host| {
        run.keep_the_old_side(host % VOTERS)
    }),
    ("wipe the majority", |run, host| run.wipe_majority(host % VOTERS)),
    ("list members that ran alone", |run, _| run.list_lone_members()),
    ("shrink to one member", |run, _| run.shrink_to_one_member()),
    ("forget the flag to force", |run, host| {
        run.forget_force_flag(host % VOTERS)
    }),
    ("lose a watched write", |run, host| {
        run.lose_watched_write(host % VOTERS)
    }),
    ("forget a request to force", |run, host| {
        run.forget_force_request(host % VOTERS)
    }),
    ("miss a bootstrap", |run, host| run.miss_bootstrap(host)),
    ("add an unrelated cluster", |run, _| run.add_unrelated_cluster()),
    ("roll back the first member", |run, _| {
        run.roll_back_first_member()
    }),
];

impl Operator<'_> {
    /// Founds a cluster of three, or grows one as kubeadm does.
    pub(super) fn install(&mut self) -> Result<(), Violation> {
        let (is_grown, replaces) = (self.sim.rng.percent(50), self.sim.rng.percent(40));
        self.sim
            .record(&format!("grown: {is_grown}, automatic replacement: {replaces}"));
        // Runs that crash after each step are costly, so they have all parts.
        let has_all = self.sim.config.crash.is_some();
        let backup = (self.sim.rng.percent(50) || has_all).then(|| Backup::new(self.sim.clock.clone(), 0));
        let is_etcds = self.sim.rng.percent(15);
        for (number, host) in self.sim.hosts.iter_mut().enumerate() {
            host.flags = Flags {
                name: format!("h{number}"),
                initial_cluster: initial_cluster(0..if is_grown { 1 } else { VOTERS }),
                token: "first".to_owned(),
                // A cluster of one cannot be founded with three target voters.
                replaces: replaces && !is_grown && !is_etcds,
                backup: backup.clone().filter(|_| !is_etcds),
                ..Flags::default()
            };
        }
        let founders = if is_grown { 1 } else { VOTERS };
        for host in 0..founders {
            self.plan_crash(host);
            self.start(host);
        }
        if !is_grown && self.sim.rng.percent(50) {
            self.disturb_first_start()?;
        }
        self.expect("the first start", 15 * SECOND, |run| {
            (0..founders).all(|it| run.sim.hosts[it].serving().is_some())
        })?;
        for host in founders..VOTERS {
            self.add_member(0, host)?;
        }
        if is_etcds {
            self.come_from_etcd()?;
        }
        if (replaces && is_grown) || is_etcds {
            for host in 0..HOSTS {
                let flags = &mut self.sim.hosts[host].flags;
                (flags.replaces, flags.backup) = (replaces, backup.clone());
                if host < VOTERS {
                    self.restart(host)?;
                    self.expect("a rolling restart", 15 * SECOND, |run| {
                        run.sim.hosts[host].serving().is_some()
                    })?;
                }
            }
        }
        // Later than the first start, which would need `backup init`.
        let restore_on_start = self.sim.rng.percent(60) || has_all;
        for backup in self
            .sim
            .hosts
            .iter_mut()
            .filter_map(|host| host.flags.backup.as_mut())
        {
            backup.restore_on_start = restore_on_start;
        }
        if replaces && self.sim.rng.percent(50) {
            self.sim.record("h3 starts as a standby");
            self.sim.hosts[3].flags.initial_cluster = initial_cluster(0..2);
            self.start(3);
        }
        self.run_for(SECOND)?;
        self.sim.keep_old_store(0)?;
        for host in self.sim.hosts.iter_mut().filter(|host| host.member.is_some()) {
            host.volume.add_operators_files().map_err(text)?;
        }
        self.repeat("the first snapshot", |run| {
            run.save_snapshot(0)?;
            Ok(run.snapshots.first().map(drop))
        })
    }

    /// Takes some actions of a few kinds. A run with all kinds would seldom repeat one.
    pub(super) fn operate(&mut self, only: Option<&str>) -> Result<(), Violation> {
        let mut kinds: Vec<(&str, Action)> = (0..self.sim.rng.within(2, 6))
            .map(|_| *self.sim.rng.pick(&ACTIONS))
            .collect();
        if let Some(only) = only {
            kinds = vec![
                *ACTIONS
                    .iter()
                    .chain(&DIRECTED_ACTIONS)
                    .find(|(name, _)| *name == only)
                    .ok_or("unknown action")?,
            ];
        }
        // A repeated action often takes the quorum away, which hides a fork that the first one has caused.
        let steps = match only {
            Some(only) if DIRECTED_ACTIONS.iter().any(|(name, _)| *name == only) => 1,
            Some(_) if self.sim.config.crash.is_some() => 1,
            Some(_) if self.sim.rng.percent(50) => 1,
            _ => self.sim.rng.within(2, 6),
        };
        for _ in 0..steps {
            let host = *self.sim.rng.pick(&[0, 0, 0, 1, 1, 2, 2, 3]);
            self.take_copies(host)?;
            let (name, action) = *self.sim.rng.pick(&kinds);
            self.sim.record(&format!("operator: {name}, h{host}"));
            self.sim.count(name);
            self.plan_crash(host);
            if let Some(crash) = self.sim.config.crash {
                self.sim.hosts[host].crashes.plan(Some(crash));
            }
            action(self, host)?;
            let pause = *self
                .sim
                .rng
                .pick(&[0, 300 * MILLI, SECOND, 2 * SECOND, 3 * SECOND]);
            self.run_for(pause)?;
        }
        Ok(())
    }

    /// Sometimes lets a host crash after one of its next disk operations.
    pub(super) fn plan_crash(&mut self, host: usize) {
        if self.sim.rng.percent(30) && self.sim.config.crash.is_none() {
            let limit = *self.sim.rng.pick(&[25, 50, 120]);
            self.sim.hosts[host].crashes.plan(Some(Crash {
                after: self.sim.rng.within(1, limit),
                loss: *self
                    .sim
                    .rng
                    .pick(&[Loss::Nothing, Loss::All, Loss::AllButLast, Loss::Half]),
            }));
        }
    }

    /// Sometimes saves a snapshot of a member, or copies its disk.
    fn take_copies(&mut self, host: usize) -> Result<(), Violation> {
        if self.sim.rng.percent(25) {
            self.copy_disk(host)?;
        }
        if self.sim.rng.percent(30) {
            self.save_snapshot(host)?;
        }
        Ok(())
    }

    fn copy_disk(&mut self, host: usize) -> Result<(), Violation> {
        let path = self.sim.new_path();
        let copy = self.sim.hosts[host].volume.copy_to(path).map_err(text)?;
        self.sim.hosts[host].shelf.push(Volume {
            is_copy: true,
            ..copy
        });
        Ok(())
    }

    pub(super) fn save_snapshot(&mut self, host: usize) -> Result<(), Violation> {
        let Some(source) = self.call(host, async |node| node.maintenance().snapshot(&node.root()).await)?
        else {
            return Ok(());
        };
        let source = snapshot::Source {
            view: &source.view,
            applied: source.applied,
            configuration: &source.configuration,
            version: &source.version,
        };
        let (path, layout) = (
            self.sim.new_path(),
            snapshot::compute_layout(&source).map_err(text)?,
        );
        snapshot::write(&source, layout, &mut fs::File::create(&path).map_err(text)?).map_err(text)?;
        self.snapshots.push(path);
        Ok(())
    }

    /// Stops a host, and puts its volume aside for another one.
    pub(super) fn mount(&mut self, host: usize, volume: Volume) {
        self.stop(host);
        self.sim.hosts[host].crashes.settle();
        self.note_unrecognizable_loss(host);
        self.checks.volume_changes += 1;
        self.checks.mounted_at = self.sim.now;
        let before = std::mem::replace(&mut self.sim.hosts[host].volume, volume);
        self.sim.hosts[host].shelf.push(before);
    }

    pub(super) fn wipe(&mut self, host: usize) -> Result<(), Violation> {
        let empty = self.sim.new_volume().map_err(text)?;
        self.mount(host, empty);
        if self.restores_on_start(host) {
            self.sim
                .outbox
                .asks_capabilities
                .store(true, std::sync::atomic::Ordering::Relaxed);
        }
        Ok(())
    }

    pub(super) fn restart(&mut self, host: usize) -> Result<(), Violation> {
        self.stop(host);
        self.start(host);
        Ok(())
    }

    fn stop_others(&mut self, host: usize) -> Result<(), Violation> {
        (0..HOSTS)
            .filter(|other| *other != host)
            .for_each(|other| self.stop(other));
        Ok(())
    }

    /// Starts the machines that have ever run.
    pub(super) fn start_all(&mut self) {
        for host in 0..HOSTS {
            if self.sim.hosts[host].started_at > 0 {
                self.start(host);
            }
        }
    }

    fn partition(&mut self, host: usize) -> Result<(), Violation> {
        let hosts = 1 << host | 1 << self.sim.rng.below(2 * HOSTS as u64);
        self.cut_off(hosts);
        Ok(())
    }

    /// The faults of other runs strike for a while.
    fn suffer_faults(&mut self) -> Result<(), Violation> {
        let faults = &mut self.sim.config.faults;
        [
            faults.kill,
            faults.power,
            faults.blackout,
            faults.vote_crashes,
            faults.pause,
            faults.one_way,
            faults.stall,
        ] = [true; 7];
        self.run_for(3 * SECOND)?;
        self.sim.config.faults = Default::default();
        self.sim.end_faults();
        (self.healed_at, self.sim.net.noisy) = (self.sim.now, true);
        self.run_for(3 * SECOND)
    }

    /// A member and its clone each form a quorum with one other member. No protocol can notice that before they meet.
    fn run_clone_beside_original(&mut self, host: usize) -> Result<(), Violation> {
        self.cut_off(1 << (HOSTS - 1) | 1 << ((host + 1) % VOTERS));
        self.clone_machine(host)?;
        self.run_for(4 * SECOND)?;
        self.heal();
        self.run_for(SECOND)?;
        if !self.sim.hosts[host].volume.is_forked {
            return Ok(());
        }
        // As the manual says, one member continues.
        (0..HOSTS)
            .filter(|other| *other != host)
            .try_for_each(|other| self.wipe(other))?;
        self.force(host)
    }

    fn wipe_and_start(&mut self, host: usize) -> Result<(), Violation> {
        self.wipe(host)?;
        self.start(host);
        Ok(())
    }

    /// After an outage of all machines, one starts first, and before its volume is mounted.
    fn start_without_volume(&mut self, host: usize) -> Result<(), Violation> {
        self.stop_others(host)?;
        self.wipe_and_start(host)?;
        self.run_for(2 * SECOND)?;
        self.start_all();
        self.run_for(2 * SECOND)?;
        if self.sim.rng.percent(50) {
            self.stop_others(host)?;
            self.run_for(2 * SECOND)?;
            return self.lose_other_disks(host);
        }
        self.remount(host)
    }

    fn lose_other_disks(&mut self, host: usize) -> Result<(), Violation> {
        (0..HOSTS)
            .filter(|it| *it != host)
            .try_for_each(|other| self.wipe(other))?;
        self.start_all();
        self.run_for(3 * SECOND)
    }

    /// One member misses some writes. Then another one loses its disk while the third, or both, are down.
    fn wipe_during_outage(&mut self, host: usize) -> Result<(), Violation> {
        let behind = (host + 1 + self.sim.rng.below(2) as usize) % VOTERS;
        self.stop(behind);
        self.run_for(SECOND)?;
        self.stop_others(host)?;
        if self.sim.rng.percent(50) {
            self.start(behind);
        }
        self.wipe_and_start(host)?;
        self.run_for(3 * SECOND)?;
        self.start_all();
        Ok(())
    }

    pub(super) fn remount(&mut self, host: usize) -> Result<(), Violation> {
        if let Some(volume) = self.sim.hosts[host].shelf.pop() {
            self.mount(host, volume);
        }
        self.start(host);
        Ok(())
    }

    fn roll_back_majority(&mut self, host: usize) -> Result<(), Violation> {
        let others = || (0..VOTERS).filter(|other| *other != host);
        others().try_for_each(|other| self.copy_disk(other))?;
        self.run_for(2 * SECOND)?;
        self.stop(host);
        others().try_for_each(|other| self.remount(other))?;
        let pause = self.sim.rng.within(0, 4 * SECOND);
        self.run_for(pause)?;
        self.start(host);
        Ok(())
    }

    fn clone_machine(&mut self, host: usize) -> Result<(), Violation> {
        let spare = HOSTS - 1;
        self.copy_disk(host)?;
        if let Some(copy) = self.sim.hosts[host].shelf.pop() {
            self.mount(
                spare,
                Volume {
                    forced_from: None,
                    has_force_flag: false,
                    ..copy
                },
            );
            self.sim.hosts[spare].flags = Flags {
                force: self.sim.rng.percent(30),
                ..self.sim.hosts[host].flags.clone()
            };
            self.start(spare);
        }
        Ok(())
    }

    fn force(&mut self, host: usize) -> Result<(), Violation> {
        self.begin_force(host);
        self.run_for(SECOND)?;
        // The flag belongs to one start, but is easily forgotten.
        self.sim.hosts[host].flags.force = self.sim.rng.percent(20);
        Ok(())
    }

    pub(super) fn begin_force(&mut self, host: usize) {
        self.stop(host);
        self.sim.hosts[host].flags.force = true;
        self.start(host);
    }

    /// All machines fail. The operator forces one or two, and later the others return.
    fn force_after_outage(&mut self, host: usize) -> Result<(), Violation> {
        self.stop_others(host)?;
        let second = self.sim.rng.percent(30).then_some((host + 1) % VOTERS);
        second.into_iter().for_each(|second| self.begin_force(second));
        self.force(host)?;
        let is_forgotten = self.sim.hosts[host].flags.force;
        second
            .into_iter()
            .for_each(|second| self.sim.hosts[second].flags.force = is_forgotten);
        self.run_for(SECOND)?;
        for other in (0..VOTERS).filter(|other| *other != host && Some(*other) != second) {
            if self.sim.rng.percent(25) {
                self.wipe(other)?;
            }
        }
        self.start_all();
        if self.sim.rng.percent(50) {
            self.run_for(2 * SECOND)?;
            self.stop(host);
            self.run_for(4 * SECOND)?;
        }
        Ok(())
    }

    /// Restores snapshots on all machines or on some, while the others run or not.
    fn restore(&mut self, host: usize) -> Result<(), Violation> {
        let founders: Vec<usize> = if self.sim.rng.percent(30) {
            vec![host]
        } else {
            (0..VOTERS).collect()
        };
        let (token, bump) = (
            *self.sim.rng.pick(&["first", "second"]),
            *self.sim.rng.pick(&[0, 1000]),
        );
        if self.sim.rng.percent(70) {
            self.stop_others(host)?;
        }
        let usual = self.sim.rng.pick(&self.snapshots).clone();
        for founder in &founders {
            let snapshot = if self.sim.rng.percent(15) {
                self.sim.rng.pick(&self.snapshots).clone()
            } else {
                usual.clone()
            };
            if self.sim.rng.percent(85) {
                self.restore_on(*founder, &founders, (&snapshot, token, bump))?;
            }
            self.start(*founder);
        }
        Ok(())
    }

    pub(super) fn restore_on(
        &mut self,
        host: usize,
        founders: &[usize],
        (snapshot, token, bump): (&std::path::Path, &str, u64),
    ) -> Result<(), Violation> {
        self.sim.record(&format!(
            "h{host} is restored from {} for {founders:?}",
            snapshot.display()
        ));
        self.wipe(host)?;
        let flags = Flags {
            name: format!("h{host}"),
            initial_cluster: initial_cluster(founders.iter().copied()),
            token: token.to_owned(),
            ..Flags::default()
        };
        self.expect_raise(host, founders.len() > 1);
        self.sim.hosts[host].volume.initial_cluster = Some(flags.initial_cluster.clone());
        self.sim.hosts[host]
            .volume
            .restore(snapshot, &flags.founder()?, bump)
            .map_err(text)
    }

    fn restore_and_undo(&mut self, host: usize) -> Result<(), Violation> {
        self.restore(host)?;
        self.run_for(4 * SECOND)?;
        self.undo(host)
    }

    fn undo(&mut self, host: usize) -> Result<(), Violation> {
        if self.sim.rng.percent(70) {
            self.stop_others(host)?;
        }
        for host in 0..VOTERS {
            self.remount(host)?;
        }
        Ok(())
    }

    fn add(&mut self, host: usize) -> Result<(), Violation> {
        let new = self.sim.rng.within(VOTERS as u64, HOSTS as u64 - 1) as usize;
        let is_learner = self.sim.rng.percent(50);
        if self.announce(host, new, is_learner)?.is_some() {
            self.wipe_and_start(new)?;
        }
        Ok(())
    }

    /// A voter is replaced. Its successor runs only while one member is down, and then loses its disk.
    fn lose_young_member(&mut self, host: usize) -> Result<(), Violation> {
        let (behind, young) = ((host + 1) % VOTERS, (host + 2) % VOTERS);
        self.wipe(young)?;
        self.remove_at(host, young)?;
        if self.announce(host, young, false)?.is_none() {
            return Ok(());
        }
        self.run_for(300 * MILLI)?;
        self.start(young);
        let joined = self.run_until(2 * SECOND, |run| run.sim.hosts[young].member.is_some())?;
        self.stop(behind);
        self.run_for(2 * SECOND * u64::from(joined))?;
        self.stop(host);
        self.start(behind);
        self.wipe_and_start(young)?;
        self.run_for(3 * SECOND)
    }

    /// The service manager starts an empty member between `member remove` and `member add`.
    fn start_too_early(&mut self, host: usize) -> Result<(), Violation> {
        let other = (host + 1) % VOTERS;
        self.wipe(host)?;
        self.run_for(SECOND)?;
        self.remove_at(other, host)?;
        self.start(host);
        self.run_for(2 * SECOND)?;
        let urls = vec![self.sim.hosts[host].url.clone()];
        self.call(other, async move |node| {
            node.members().add(urls, true, &node.root()).await
        })
        .map(drop)
    }

    fn remove(&mut self, host: usize) -> Result<(), Violation> {
        let other = self.sim.rng.below(HOSTS as u64) as usize;
        self.remove_at(host, other).map(drop)
    }
}
