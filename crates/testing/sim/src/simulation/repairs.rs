//! Plots in which stores and logs rot, and members repair themselves.
//!
//! Beside the checks of every run: no member gets the damage of another, all damage is repaired, and a member that the
//! cluster needs keeps running.

mod copies;
mod lost_writes;
mod rules;

pub(crate) use rules::Delivery;

use super::{Simulation, Transition};
use crate::host::crashes::Crash;
use crate::host::journal::Loss;
use crate::oracle::{Check, text};
use crate::plot::Damage;
use crate::world::bit_rot::{ARRIVED, IN_TRANSIT, MET, ROTTEN};
use crate::world::disk::Flip;
use crate::world::time::{MILLI, Nanos, SECOND};
use std::fs;
use std::sync::atomic::Ordering;
use wal::Dir;

/// Time between two looks at the members.
const STEP: Nanos = 50 * MILLI;
/// Time after the last fault in which all damage must be repaired.
const REPAIRED_WITHIN: Nanos = 30 * SECOND;

struct Run<'a> {
    sim: &'a mut Simulation,
    /// A member that stays down until a time, so that the cluster needs all others.
    held: Option<(usize, Nanos)>,
    /// A member that has decided to stop for a repair, and the time at which its process ends.
    stopping: Option<(usize, Nanos)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rot {
    Log,
    /// Only a verification finds it.
    Store,
    /// The engine has met it, so writes fail.
    FailingStore,
}

/// Causes damage, and runs until all of it is repaired.
pub(crate) fn play(sim: &mut Simulation, damage: Damage) -> Check {
    let mut run = Run {
        sim,
        held: None,
        stopping: None,
    };
    run.run_for(2 * SECOND)?;
    if damage == Damage::Copies {
        run.sim.outbox.asks_capabilities.store(true, Ordering::Relaxed);
    }
    match damage {
        Damage::Random => run.damage_at_random()?,
        Damage::Copies if run.sim.rng.percent(40) => run.lose_acknowledged_writes()?,
        Damage::Copies => run.return_from_copies()?,
        Damage::OldStore => run.return_with_old_store()?,
        _ => run.overlap(damage)?,
    }
    run.sim.heal();
    run.sim
        .hosts
        .iter()
        .for_each(|host| drop(fs::remove_file(host.volume.dir.join(IN_TRANSIT))));
    run.expect("the repair", REPAIRED_WITHIN, |run| {
        run.damaged() == 0 && run.held.is_none()
    })
}

impl Run<'_> {
    fn damaged(&self) -> usize {
        self.sim
            .hosts
            .iter()
            .filter(|host| host.volume.is_damaged())
            .count()
    }

    /// Returns whether a member runs, and a majority would stay intact.
    fn may_damage(&self, host: usize) -> bool {
        let host = &self.sim.hosts[host];
        self.damaged() < (self.sim.config.members - 1) / 2
            && !host.volume.is_damaged()
            && host.process.is_some()
    }

    fn damage_at_random(&mut self) -> Check {
        for _ in 0..self.sim.config.faults_for / STEP {
            let was_held = self.held.is_some();
            self.step()?;
            match self.sim.leader() {
                _ if self.held.is_some() => {}
                // The leader does not know of this damage when it sends the snapshot.
                Some((leader, _)) if was_held && self.may_damage(leader) => self.rot(leader, Rot::Store)?,
                _ if self.sim.rng.percent(8) => self.inject()?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Stops a member for some time, damages one, or both.
    fn inject(&mut self) -> Check {
        let (members, faulty) = (self.sim.config.members, self.sim.config.faulty_member);
        let host = faulty.unwrap_or(self.sim.rng.index(members));
        let other = (host + 1 + self.sim.rng.index(members - 1)) % members;
        if !self.may_damage(host) {
            return Ok(());
        }
        if faulty.is_none() && !self.sim.hosts[other].volume.is_damaged() && self.sim.rng.percent(50) {
            // It needs a snapshot afterwards.
            let time = self.sim.rng.within(SECOND, 3 * SECOND);
            self.hold(other, time);
            if self.sim.rng.percent(50) {
                fs::write(self.sim.hosts[other].volume.dir.join(IN_TRANSIT), "").map_err(text)?;
            }
            if self.sim.rng.percent(50) {
                return Ok(());
            }
        }
        match [Rot::Log, Rot::Store, Rot::FailingStore].get(self.sim.rng.index(4)) {
            Some(rot) => self.rot(host, *rot),
            None => self.cut_log(host),
        }
    }

    /// Adds a second fault to the damage, in the order that needs the most of a repair.
    fn overlap(&mut self, damage: Damage) -> Check {
        let (members, leader) = (
            self.sim.config.members,
            self.sim.leader().ok_or("no member leads")?.0,
        );
        let (second, third) = ((leader + 1) % members, (leader + 2) % members);
        match damage {
            Damage::CutLog => {
                self.hold(third, SECOND);
                self.run_for(SECOND)?;
                self.cut_log(second)?;
                self.hold(leader, 4 * SECOND);
            }
            Damage::TwoDamaged => {
                self.hold(third, 4 * SECOND);
                for host in [leader, second] {
                    let rot = *self.sim.rng.pick(&[Rot::Log, Rot::Store]);
                    self.rot(host, rot)?;
                }
            }
            Damage::HangingDisk => {
                self.sim.hosts[third].delays.stalled_until = self.sim.now + 6 * SECOND;
                let host = *self.sim.rng.pick(&[leader, second]);
                self.rot(host, Rot::Log)?;
            }
            _ => {
                // A repair asks the hosts in their order.
                self.sim.hosts[0].delays.sync_delay = 300 * MILLI;
                self.rot(if second == 0 { third } else { second }, Rot::Log)?;
            }
        }
        self.run_for(6 * SECOND)
    }

    fn last_segment(&self, host: usize) -> String {
        let names = self.sim.hosts[host].volume.disk.list().unwrap_or_default();
        names
            .into_iter()
            .filter(|name| name.ends_with(".wal"))
            .max()
            .unwrap_or_default()
    }

    fn rot(&mut self, host: usize, rot: Rot) -> Check {
        self.sim.record(&format!("files of h{host} rot: {rot:?}"));
        // In a header. `cut_log` damages the last records.
        let flip = Flip {
            name: self.last_segment(host),
            offset: self.sim.rng.index(40),
            bit: 2,
        };
        let volume = &mut self.sim.hosts[host].volume;
        if rot == Rot::Log {
            return volume.flip(flip);
        }
        if rot == Rot::FailingStore && self.held.is_none() {
            fs::write(volume.store_dir().join(MET), "").map_err(text)?;
        }
        fs::write(volume.store_dir().join(ROTTEN), host.to_string()).map_err(text)
    }

    /// Kills a member, and cuts or zeroes the end of its last segment. That needs a repair only if the store is ahead.
    fn cut_log(&mut self, host: usize) -> Check {
        self.sim.crash(host, false);
        self.sim.start_in(host, 0);
        let path = self.sim.hosts[host].volume.wal.join(self.last_segment(host));
        let mut bytes = fs::read(&path).map_err(text)?;
        let (length, used) = (
            bytes.len(),
            bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0),
        );
        let kept = used.saturating_sub(1 + self.sim.rng.index(2000));
        bytes.truncate(kept);
        bytes.resize(*self.sim.rng.pick(&[kept, length]), 0);
        self.sim
            .record(&format!("h{host} loses its last segment from offset {kept}"));
        self.sim.hosts[host].volume.is_cut = true;
        fs::write(path, bytes).map_err(text)
    }

    /// Kills a member, and keeps it down for `time`.
    fn hold(&mut self, host: usize, time: Nanos) {
        self.sim.crash(host, false);
        self.held = Some((host, self.sim.now + time));
    }

    /// Returns whether the others of three members cannot commit without this one, for a reason that it can know.
    fn is_needed(&self, host: usize) -> bool {
        let is_out = |other: usize| {
            let other = &self.sim.hosts[other];
            other.delays.stalled_until > self.sim.now + SECOND || other.volume.before_repair.is_some()
        };
        self.sim.config.members == 3
            && (self.held.is_some() || (0..3).any(|other| other != host && is_out(other)))
    }

    fn run_for(&mut self, time: Nanos) -> Check {
        (0..time / STEP).try_for_each(|_| self.step())
    }

    fn expect(&mut self, what: &str, limit: Nanos, holds: impl Fn(&Self) -> bool) -> Check {
        for _ in 0..limit / STEP {
            if holds(self) {
                return Ok(());
            }
            self.step()?;
        }
        Err(format!("{what} does not finish"))
    }

    fn step(&mut self) -> Check {
        let until = self.sim.now + STEP;
        while let Some((number, transition)) = self.sim.advance(until)? {
            let host = &self.sim.hosts[number];
            if matches!(transition, Transition::Failed(_)) {
                if host.process().is_some_and(|process| process.outcome().is_none()) {
                    let is_needed = self.stopping.map_or(self.is_needed(number), |(other, _)| {
                        other != number && self.sim.config.members == 3
                    });
                    if is_needed {
                        return Err(format!(
                            "h{number} stops for a repair although the cluster needs it"
                        ));
                    }
                    if self.sim.now < self.stopping.get_or_insert((number, self.sim.now + 4 * STEP)).1 {
                        continue;
                    }
                }
                let crash = Crash {
                    after: self.sim.rng.within(1, 40),
                    loss: Loss::Half,
                };
                host.crashes
                    .plan((self.sim.has_faults() && self.sim.rng.percent(50)).then_some(crash));
            }
            if matches!(transition, Transition::Started(_)) {
                host.crashes.plan(None);
            }
            self.sim.carry_out(number, transition)?;
        }
        self.stopping.take_if(|(_, end)| *end + STEP < self.sim.now);
        if let Some((host, _)) = self.held.take_if(|(_, until)| *until <= self.sim.now) {
            self.sim.start_in(host, 0);
        }
        for (number, host) in self.sim.hosts.iter_mut().enumerate() {
            host.node()
                .inspect(|node| node.maintenance().start_verification());
            host.volume.is_cut &= host.serving().is_none();
            if host.volume.dir.join(ARRIVED).exists() {
                return Err(format!("h{number} was sent a damaged store"));
            }
            if fs::read_to_string(host.volume.store_dir().join(ROTTEN))
                .is_ok_and(|origin| origin != number.to_string())
            {
                return Err(format!("h{number} has installed a damaged store"));
            }
        }
        Ok(())
    }
}
