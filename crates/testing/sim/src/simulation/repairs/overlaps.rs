//! Damage together with a second fault, in the order that needs the most of a repair.

use super::{DamagedMember, RepairReport, Run, run, text};
use crate::config::{FaultKinds, SimConfig};
use crate::oracle::Violation;
use crate::world::time::{MILLI, Nanos, SECOND};
use wal::Dir;

/// Faults that overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overlap {
    /// Two members acknowledge writes and crash. One loses the end of its log, and returns with the third member.
    CutLog,
    /// Two members find damage while the third is down.
    TwoDamaged,
    /// A member finds damage while the log of another one hangs.
    HangingDisk,
    /// A member repairs its log while the log of the leader, and of other sources, is slow.
    SlowSource,
}

/// Runs a seed with only these faults.
pub fn run_with_overlap(seed: u64, overlap: Overlap) -> Result<RepairReport, Violation> {
    let members = if overlap == Overlap::SlowSource { 5 } else { 3 };
    run(seed, without_faults(seed, members), |run| run.play(overlap))
}

pub(super) fn without_faults(seed: u64, members: u64) -> SimConfig {
    SimConfig {
        members,
        faults: FaultKinds::default(),
        faults_for: 0,
        // A damaged store yields no snapshot, and a released segment takes its damage along.
        snapshot_count: 100_000,
        catch_up_entries: 100_000,
        flush_age: 1000 * SECOND,
        think_time: 100 * MILLI,
        clients: 2,
        watchers: 1,
        lock_clients: 0,
        users: false,
        alarms: false,
        older_members: false,
        priorities: false,
        corruption_checks: false,
        faulty_member: None,
        ..SimConfig::of(seed)
    }
}

impl Run {
    fn play(&mut self, overlap: Overlap) -> Result<(), Violation> {
        self.run_for(2 * SECOND)?;
        let members = self.simulation.config.members;
        let leader = self.simulation.leader().ok_or("no member leads")?.0;
        let (second, third) = (leader % members + 1, (leader + 1) % members + 1);
        match overlap {
            Overlap::CutLog => {
                self.hold(third, SECOND);
                self.run_for(SECOND - 100 * MILLI)?;
                self.cut_log(second)?;
                self.hold(leader, 4 * SECOND);
                self.allow_start(third, true);
            }
            Overlap::TwoDamaged => {
                self.hold(third, 4 * SECOND);
                for id in [leader, second] {
                    let kind = *self.rng.pick(&[0, 2]);
                    self.damage(id, kind)?;
                }
            }
            Overlap::HangingDisk => {
                let until = self.simulation.now + 6 * SECOND;
                self.simulation
                    .machines
                    .entry(third)
                    .and_modify(|it| it.stalled_until = until);
                let id = *self.rng.pick(&[leader, second]);
                self.damage(id, 0)?;
            }
            Overlap::SlowSource => {
                self.damage(second, 0)?;
                self.simulation
                    .machines
                    .entry(third)
                    .and_modify(|it| it.sync_delay = 300 * MILLI);
            }
        }
        self.run_for(6 * SECOND)
    }

    pub(super) fn run_for(&mut self, time: Nanos) -> Result<(), Violation> {
        let end = self.simulation.now + time;
        while self.simulation.now < end {
            self.step()?;
        }
        Ok(())
    }

    /// Kills a member, and keeps it down for `time`.
    pub(super) fn hold(&mut self, id: u64, time: Nanos) {
        self.simulation.crash(id, false);
        self.held = Some((id, self.simulation.now + time));
        self.allow_start(id, false);
    }

    /// Kills a member, and cuts or zeroes the end of its last segment, or removes that segment.
    pub(super) fn cut_log(&mut self, id: u64) -> Result<(), Violation> {
        self.simulation.crash(id, false);
        let files = self.simulation.machines[&id].disk.files();
        let mut names = files.list().map_err(text)?;
        // The kernel has written everything back, so that a power failure does not hide the loss.
        for name in &names {
            files.open(name).and_then(|file| file.sync()).map_err(text)?;
        }
        files.sync().map_err(text)?;
        names.retain(|name| name.ends_with(".wal"));
        let name = names.iter().max().ok_or("no log")?;
        let mut bytes = files.read(name).ok_or("no segment")?;
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let (length, kept) = (
            bytes.len(),
            used.saturating_sub(self.rng.within(1, 2000) as usize),
        );
        bytes.truncate(kept);
        bytes.resize(*self.rng.pick(&[kept, length]), 0);
        files.write(name, bytes);
        self.simulation
            .record(&format!("m{id:x} loses its log from offset {kept} of {name}"));
        self.set_damaged(id, true);
        self.damaged.insert(
            id,
            DamagedMember {
                is_cut: true,
                ..DamagedMember::default()
            },
        );
        self.allow_start(id, true);
        Ok(())
    }

    /// Returns whether the others of three members cannot commit without this one, for a reason that it can know.
    pub(super) fn is_needed(&self, id: u64) -> bool {
        let (simulation, mut others) = (
            &self.simulation,
            self.simulation.machines.values().filter(|it| it.id != id),
        );
        let hangs =
            |machine: &crate::world::machine::Machine| machine.stalled_until > simulation.now + SECOND;
        let is_in_repair = |id: u64| simulation.machines[&id].removed;
        simulation.config.members == 3
            && (self.held.is_some() || others.any(|it| hangs(it) || is_in_repair(it.id)))
    }
}
