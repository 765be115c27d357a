//! The operator's actions, right and wrong, and the faults between them.

mod meetings;
mod promotion;
mod standby;

use super::crashes::Crash;
use super::error::text;
use super::host::backup::Backup;
use super::host::volume::Volume;
use super::host::{Flags, VOTERS, url_of};
use super::journal::Loss;
use super::site::{HOSTS, Site};
use crate::oracle::Violation;
use crate::world::time::{MILLI, SECOND};
use std::fs;

type Action = fn(&mut Site, usize) -> Result<(), Violation>;

/// Each gets a host that has flags.
const ACTIONS: [(&str, Action); 46] = [
    ("restart", Site::restart),
    ("stop", |site, host| {
        site.stop(host);
        Ok(())
    }),
    ("stop the others", Site::stop_others),
    ("start all", |site, _| {
        site.start_all();
        Ok(())
    }),
    ("partition", Site::partition),
    ("heal", |site, _| {
        site.heal();
        Ok(())
    }),
    ("wipe", Site::wipe_and_start),
    ("wipe while others are down", Site::wipe_during_outage),
    ("mount an earlier volume", Site::remount),
    ("roll back the majority", Site::roll_back_majority),
    ("clone to another machine", Site::clone_machine),
    ("force", Site::force),
    ("force after an outage", Site::force_after_outage),
    ("restore", Site::restore),
    ("undo on all machines", Site::undo),
    ("restore and undo", Site::restore_and_undo),
    ("add a member", Site::add),
    ("lose a member that only some have met", Site::lose_young_member),
    ("remove a member", Site::remove),
    ("start a member before it is added", Site::start_too_early),
    ("damage a store", Site::damage_store),
    ("damage a forced member", Site::damage_forced_member),
    ("damage the founding", Site::damage_founding),
    ("damage a log", Site::damage_log),
    ("go back to etcd and forth", Site::go_back_and_forth),
    (
        "start etcd after an earlier version",
        Site::start_etcd_after_earlier_version,
    ),
    ("change the engine", Site::change_engine),
    ("interrupt a founding", Site::interrupt_founding),
    ("return after a new founding", Site::return_after_new_founding),
    ("start without the volume", Site::start_without_volume),
    ("lose all disks", Site::lose_all_disks),
    ("change the key", Site::change_key),
    ("change the destination", Site::change_destination),
    ("interrupt the destination", Site::interrupt_destination),
    ("try a restore", |site, host| site.check_restore(host).map(drop)),
    ("add replicas", Site::add_and_wipe_replicas),
    ("lose a replica and a voter", Site::lose_replica_and_voter),
    ("switch sites", Site::switch_sites),
    ("lose the first site", Site::lose_first_site),
    ("force a promotion", Site::force_promotion),
    ("begin beside a quorum", Site::begin_beside_quorum),
    ("replace a lost cluster", Site::replace_lost_cluster),
    ("reuse a machine", Site::reuse_machine),
    ("keep a history", Site::keep_history),
    ("bring the quorum back", Site::bring_quorum_back),
    (
        "lose a member behind a partition",
        Site::lose_member_behind_partition,
    ),
];

pub fn initial_cluster(hosts: impl IntoIterator<Item = usize>) -> String {
    let members: Vec<String> = hosts
        .into_iter()
        .map(|host| format!("h{host}={}", url_of(host)))
        .collect();
    members.join(",")
}

impl Site {
    /// Founds a cluster of three, or grows one as kubeadm does.
    pub(super) fn install(&mut self) -> Result<(), Violation> {
        let (is_grown, replaces) = (self.rng.percent(50), self.rng.percent(40));
        self.record(&format!("grown: {is_grown}, automatic replacement: {replaces}"));
        // Runs that crash after each step are costly, so they have all parts.
        let has_all = self.only_crash.is_some();
        let backup = (self.rng.percent(50) || has_all).then(|| Backup::new(self.clock.clone(), 0));
        let is_etcds = self.rng.percent(15);
        for (number, host) in self.hosts.iter_mut().enumerate() {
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
        if !is_grown && self.rng.percent(50) {
            self.disturb_first_start()?;
        }
        self.expect("the first start", 15 * SECOND, |site| {
            (0..founders).all(|it| site.hosts[it].serving().is_some())
        })?;
        for host in founders..VOTERS {
            self.add_member(0, host)?;
        }
        if is_etcds {
            self.come_from_etcd()?;
        }
        if (replaces && is_grown) || is_etcds {
            for host in 0..HOSTS {
                let flags = &mut self.hosts[host].flags;
                (flags.replaces, flags.backup) = (replaces, backup.clone());
                if host < VOTERS {
                    self.restart(host)?;
                    self.expect("a rolling restart", 15 * SECOND, |site| {
                        site.hosts[host].serving().is_some()
                    })?;
                }
            }
        }
        // Later than the first start, which would need `backup init`.
        let restore_on_start = self.rng.percent(60) || has_all;
        for backup in self
            .hosts
            .iter_mut()
            .filter_map(|host| host.flags.backup.as_mut())
        {
            backup.restore_on_start = restore_on_start;
        }
        if replaces && self.rng.percent(50) {
            self.record("h3 starts as a standby");
            self.hosts[3].flags.initial_cluster = initial_cluster(0..2);
            self.start(3);
        }
        self.run_for(SECOND)?;
        self.keep_old_store(0)?;
        for host in self.hosts.iter_mut().filter(|host| host.member.is_some()) {
            host.volume.add_operators_files().map_err(text)?;
        }
        self.repeat("the first snapshot", |site| {
            site.save_snapshot(0)?;
            Ok(site.snapshots.first().map(drop))
        })
    }

    /// Takes some actions of a few kinds. A run with all kinds would seldom repeat one.
    pub(super) fn operate(&mut self, only: Option<&str>) -> Result<(), Violation> {
        let mut kinds: Vec<(&str, Action)> = (0..self.rng.within(2, 6))
            .map(|_| *self.rng.pick(&ACTIONS))
            .collect();
        if let Some(only) = only {
            kinds = vec![
                *ACTIONS
                    .iter()
                    .find(|(name, _)| *name == only)
                    .ok_or("unknown action")?,
            ];
        }
        // A repeated action often takes the quorum away, which hides a fork that the first one has caused.
        let steps = match only {
            Some(_) if self.only_crash.is_some() => 1,
            Some(_) if self.rng.percent(50) => 1,
            _ => self.rng.within(2, 6),
        };
        for _ in 0..steps {
            let host = *self.rng.pick(&[0, 0, 0, 1, 1, 2, 2, 3]);
            self.take_copies(host)?;
            let (name, action) = *self.rng.pick(&kinds);
            self.record(&format!("operator: {name}, h{host}"));
            self.count(name);
            self.plan_crash(host);
            if let Some(crash) = self.only_crash {
                self.hosts[host].crashes.plan(Some(crash));
            }
            action(self, host)?;
            let pause = *self.rng.pick(&[0, 300 * MILLI, SECOND, 2 * SECOND, 3 * SECOND]);
            self.run_for(pause)?;
        }
        Ok(())
    }

    /// Sometimes lets a host crash after one of its next disk operations.
    pub(super) fn plan_crash(&mut self, host: usize) {
        if self.rng.percent(30) && self.only_crash.is_none() {
            let limit = *self.rng.pick(&[25, 50, 120]);
            self.hosts[host].crashes.plan(Some(Crash {
                after: self.rng.within(1, limit),
                loss: *self
                    .rng
                    .pick(&[Loss::Nothing, Loss::All, Loss::AllButLast, Loss::Half]),
            }));
        }
    }

    /// Sometimes saves a snapshot of a member, or copies its disk.
    fn take_copies(&mut self, host: usize) -> Result<(), Violation> {
        if self.rng.percent(25) {
            self.copy_disk(host)?;
        }
        if self.rng.percent(30) {
            self.save_snapshot(host)?;
        }
        Ok(())
    }

    fn copy_disk(&mut self, host: usize) -> Result<(), Violation> {
        let path = self.new_path();
        let copy = self.hosts[host].volume.copy_to(path).map_err(text)?;
        self.hosts[host].shelf.push(Volume {
            is_copy: true,
            ..copy
        });
        Ok(())
    }

    pub(super) fn save_snapshot(&mut self, host: usize) -> Result<(), Violation> {
        let Some(source) = self.call(host, async |node| node.snapshot(&node.root()).await)? else {
            return Ok(());
        };
        let source = backup::Source {
            view: &source.view,
            applied: source.applied,
            configuration: &source.configuration,
            version: &source.version,
        };
        let (path, layout) = (self.new_path(), backup::compute_layout(&source).map_err(text)?);
        backup::write(&source, layout, &mut fs::File::create(&path).map_err(text)?).map_err(text)?;
        self.snapshots.push(path);
        Ok(())
    }

    /// Stops a host, and puts its volume aside for another one.
    pub(super) fn mount(&mut self, host: usize, volume: Volume) {
        self.stop(host);
        self.hosts[host].crashes.settle();
        self.note_unrecognizable_loss(host);
        self.checks.volume_changes += 1;
        self.checks.mounted_at = self.now;
        if volume.is_copy {
            // The copy can be from a start that had chosen a new founding, but did not serve yet.
            let record = startup::founding::file::load(&volume.dir).ok().flatten();
            let chosen = record.and_then(|it| it.stage.id()).map(|id| Some(id.0));
            self.checks
                .rolled_back
                .extend(chosen.into_iter().chain([volume.founding]));
        }
        let before = std::mem::replace(&mut self.hosts[host].volume, volume);
        self.hosts[host].shelf.push(before);
    }

    pub(super) fn wipe(&mut self, host: usize) -> Result<(), Violation> {
        let empty = self.new_volume().map_err(text)?;
        self.mount(host, empty);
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
            if self.hosts[host].started_at > 0 {
                self.start(host);
            }
        }
    }

    fn partition(&mut self, host: usize) -> Result<(), Violation> {
        self.cut = 1 << host | 1 << self.rng.below(2 * HOSTS as u64);
        Ok(())
    }

    pub(super) fn heal(&mut self) {
        if std::mem::take(&mut self.cut) != 0 {
            self.healed_at = self.now;
        }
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
        if self.rng.percent(50) {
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
        let behind = (host + 1 + self.rng.below(2) as usize) % VOTERS;
        self.stop(behind);
        self.run_for(SECOND)?;
        self.stop_others(host)?;
        if self.rng.percent(50) {
            self.start(behind);
        }
        self.wipe_and_start(host)?;
        self.run_for(3 * SECOND)?;
        self.start_all();
        Ok(())
    }

    pub(super) fn remount(&mut self, host: usize) -> Result<(), Violation> {
        if let Some(volume) = self.hosts[host].shelf.pop() {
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
        let pause = self.rng.within(0, 4 * SECOND);
        self.run_for(pause)?;
        self.start(host);
        Ok(())
    }

    fn clone_machine(&mut self, host: usize) -> Result<(), Violation> {
        let spare = HOSTS - 1;
        self.copy_disk(host)?;
        if let Some(copy) = self.hosts[host].shelf.pop() {
            self.mount(
                spare,
                Volume {
                    forced_from: None,
                    has_force_flag: false,
                    ..copy
                },
            );
            self.hosts[spare].flags = Flags {
                force: self.rng.percent(30),
                ..self.hosts[host].flags.clone()
            };
            self.start(spare);
        }
        Ok(())
    }

    fn force(&mut self, host: usize) -> Result<(), Violation> {
        self.begin_force(host);
        self.run_for(SECOND)?;
        // The flag belongs to one start, but is easily forgotten.
        self.hosts[host].flags.force = self.rng.percent(20);
        Ok(())
    }

    pub(super) fn begin_force(&mut self, host: usize) {
        self.stop(host);
        self.hosts[host].flags.force = true;
        self.start(host);
    }

    /// All machines fail. The operator forces one or two, and later the others return.
    fn force_after_outage(&mut self, host: usize) -> Result<(), Violation> {
        self.stop_others(host)?;
        let second = self.rng.percent(30).then_some((host + 1) % VOTERS);
        second.into_iter().for_each(|second| self.begin_force(second));
        self.force(host)?;
        let is_forgotten = self.hosts[host].flags.force;
        second
            .into_iter()
            .for_each(|second| self.hosts[second].flags.force = is_forgotten);
        self.run_for(SECOND)?;
        for other in (0..VOTERS).filter(|other| *other != host && Some(*other) != second) {
            if self.rng.percent(25) {
                self.wipe(other)?;
            }
        }
        self.start_all();
        if self.rng.percent(50) {
            self.run_for(2 * SECOND)?;
            self.stop(host);
            self.run_for(4 * SECOND)?;
        }
        Ok(())
    }

    /// Restores snapshots on all machines or on some, while the others run or not.
    fn restore(&mut self, host: usize) -> Result<(), Violation> {
        let founders: Vec<usize> = if self.rng.percent(30) {
            vec![host]
        } else {
            (0..VOTERS).collect()
        };
        let (token, bump) = (*self.rng.pick(&["first", "second"]), *self.rng.pick(&[0, 1000]));
        if self.rng.percent(70) {
            self.stop_others(host)?;
        }
        let usual = self.rng.pick(&self.snapshots).clone();
        for founder in &founders {
            let snapshot = if self.rng.percent(15) {
                self.rng.pick(&self.snapshots).clone()
            } else {
                usual.clone()
            };
            if self.rng.percent(85) {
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
        self.record(&format!(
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
        self.hosts[host]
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
        if self.rng.percent(70) {
            self.stop_others(host)?;
        }
        for host in 0..VOTERS {
            self.remount(host)?;
        }
        Ok(())
    }

    fn add(&mut self, host: usize) -> Result<(), Violation> {
        let new = self.rng.within(VOTERS as u64, HOSTS as u64 - 1) as usize;
        let is_learner = self.rng.percent(50);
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
        let joined = self.run_until(2 * SECOND, |site| site.hosts[young].member.is_some())?;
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
        let urls = vec![self.hosts[host].url.clone()];
        self.call(other, async move |node| {
            node.member_add(urls, true, &node.root()).await
        })
        .map(drop)
    }

    fn remove(&mut self, host: usize) -> Result<(), Violation> {
        let other = self.rng.below(HOSTS as u64) as usize;
        self.remove_at(host, other).map(drop)
    }
}
