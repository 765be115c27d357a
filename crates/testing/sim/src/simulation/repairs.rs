//! Runs in which stores and logs rot, and members repair themselves. This file plays the part of the crate `member`.
//!
//! Beside the checks of every run: no member gets the damage of another, all damage is repaired, a member that the
//! cluster needs keeps running, and a new log begins after everything that the corrupt one had.

mod copies;
mod overlaps;

use super::{Event, Simulation};
use crate::config::{CLUSTER, FaultKinds, SimConfig};
use crate::operator::ready;
use crate::oracle::{DurabilityChecker, Violation};
use crate::world::bit_rot::{self, ARRIVED, ENABLED, IN_TRANSIT, MET, ROTTEN};
use crate::world::rng::Rng;
use crate::world::time::{MILLI, Nanos, SECOND};
pub use copies::{run_with_copies, run_with_old_stores};
use model::MemberId;
pub use overlaps::{Overlap, run_with_overlap};
use raft_engine::Checkpoint;
use startup::repair::{self, Part, Repair, Site};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};
use wal::{Dir, Wal};

/// Time between two looks at the members.
const STEP: Nanos = 20 * MILLI;
const VERIFICATION_INTERVAL: Duration = Duration::from_millis(1500);
/// Time after the last fault in which all damage must be repaired.
const REPAIRED_WITHIN: Nanos = 30 * SECOND;

/// Statistics of a run with damage.
#[derive(Clone, Copy, Debug, Default)]
pub struct RepairReport {
    /// Completed repairs of a store.
    pub stores: u64,
    /// Completed repairs of a log.
    pub logs: u64,
    /// Crashes within a repair.
    pub crashes: u64,
}

/// Runs a seed with damaged files. In every fourth one, only one member has faults, and no request at the others may fail.
pub fn run_with_damage(seed: u64) -> Result<RepairReport, Violation> {
    let chosen = SimConfig::of(seed);
    let FaultKinds {
        kill,
        power,
        partition,
        pause,
        ..
    } = chosen.faults;
    let config = SimConfig {
        members: if seed % 4 == 1 { 5 } else { 3 },
        faults: FaultKinds {
            kill,
            power,
            partition,
            pause,
            ..FaultKinds::default()
        },
        faults_for: 12 * SECOND,
        fault_interval: 3 * SECOND,
        snapshot_count: 20,
        catch_up_entries: 10,
        flush_age: 200 * MILLI,
        think_time: 100 * MILLI,
        clients: 2,
        watchers: 1,
        lock_clients: 0,
        users: false,
        corruption_checks: false,
        faulty_member: None,
        ..chosen
    };
    let config = if seed % 4 == 3 {
        config.with_one_faulty_member()
    } else {
        config
    };
    run(seed, config, Run::inject_at_random)
}

/// Runs a seed in which `inject` causes damage, until all of it is repaired.
fn run(
    seed: u64,
    config: SimConfig,
    inject: impl FnOnce(&mut Run) -> Result<(), Violation>,
) -> Result<RepairReport, Violation> {
    let simulation = Simulation::new(seed, Some(config)).map_err(|error| error.to_string())?;
    let mut run = Run {
        simulation,
        rng: Rng::new(seed).fork(0xDA),
        damaged: BTreeMap::new(),
        held: None,
        report: RepairReport::default(),
    };
    run.run(inject)
        .map_err(|violation| format!("seed {seed}: {violation}\n{}", run.simulation.states()))?;
    Ok(run.report)
}

struct Run {
    simulation: Simulation,
    rng: Rng,
    /// Members with damage.
    damaged: BTreeMap<u64, DamagedMember>,
    /// A member that stays down until a time, so that the cluster needs all others.
    held: Option<(u64, Nanos)>,
    report: RepairReport,
}

#[derive(Default)]
struct DamagedMember {
    /// Segment and offset of the flipped bit, if the log is damaged.
    flipped: Option<(String, usize)>,
    /// Term and index of the last entry of the damaged log.
    log_end: Option<(u64, u64)>,
    /// Whether the log has lost its end. That needs a repair only if the store is ahead of it.
    is_cut: bool,
    /// Highest commit index when the repair began.
    committed: u64,
    repair: Option<Repair>,
    transfer: Option<(PathBuf, oneshot::Receiver<node::Result<Checkpoint>>)>,
    /// Operations of the repair until the machine crashes.
    crash_in: Arc<AtomicI64>,
}

fn text(error: impl ToString) -> Violation {
    error.to_string()
}

impl Run {
    fn inject_at_random(&mut self) -> Result<(), Violation> {
        while self.simulation.now < self.simulation.config.faults_for {
            if self.rng.percent(3) {
                self.inject()?;
            }
            self.step()?;
        }
        Ok(())
    }

    fn run(&mut self, inject: impl FnOnce(&mut Run) -> Result<(), Violation>) -> Result<(), Violation> {
        for machine in self.simulation.machines.values_mut() {
            fs::write(machine.dir.join(ENABLED), "").map_err(text)?;
        }
        self.simulation.run_until(2 * SECOND)?;
        inject(self)?;
        self.simulation.heal();
        for machine in self.simulation.machines.values() {
            let _ = fs::remove_file(machine.dir.join(IN_TRANSIT));
        }
        let limit = self.simulation.now + REPAIRED_WITHIN;
        while !self.damaged.is_empty() || self.held.is_some() {
            if self.simulation.now > limit {
                return Err(format!(
                    "the damage of {:x?} was not repaired",
                    self.damaged.keys()
                ));
            }
            self.step()?;
        }
        self.simulation.run()?;
        self.check_spread()
    }

    fn store(&self, id: u64) -> PathBuf {
        self.simulation.machines[&id].dir.join("member/store")
    }

    /// Stops a member for some time, damages one, or both.
    fn inject(&mut self) -> Result<(), Violation> {
        let (members, faulty) = (
            self.simulation.config.members,
            self.simulation.config.faulty_member,
        );
        let id = faulty.unwrap_or(1 + self.rng.below(members));
        if self.held.is_some() || !self.may_damage(id) {
            return Ok(());
        }
        let other = 1 + (id + self.rng.below(members - 1)) % members;
        if faulty.is_none() && !self.damaged.contains_key(&other) && self.rng.percent(50) {
            // It needs a snapshot afterwards.
            let time = self.rng.within(SECOND, 3 * SECOND);
            self.hold(other, time);
            if self.rng.percent(50) {
                fs::write(self.simulation.machines[&other].dir.join(IN_TRANSIT), "0").map_err(text)?;
            }
            if self.rng.percent(50) {
                return Ok(());
            }
        }
        match self.rng.below(4) {
            3 => self.cut_log(id),
            kind => self.damage(id, kind),
        }
    }

    /// Returns whether a member runs, and a majority would stay intact.
    fn may_damage(&self, id: u64) -> bool {
        let has_room = (self.damaged.len() as u64) < (self.simulation.config.members - 1) / 2;
        has_room && !self.damaged.contains_key(&id) && self.simulation.machines[&id].process.is_some()
    }

    /// Damages the log (`kind` 0), the store so that writes fail (1), or the store silently (2).
    fn damage(&mut self, id: u64, kind: u64) -> Result<(), Violation> {
        let mut member = DamagedMember::default();
        if kind == 0 {
            let files = self.simulation.machines[&id].disk.files();
            let segments = files
                .list()
                .map_err(text)?
                .into_iter()
                .filter(|name| name.ends_with(".wal"));
            // In a header. `cut_log` damages the last records.
            let flipped = (segments.max().ok_or("no log")?, self.rng.below(40) as usize);
            flip(&files, &flipped);
            member.flipped = Some(flipped);
        } else {
            fs::write(self.store(id).join(ROTTEN), id.to_string()).map_err(text)?;
        }
        if kind == 1 && self.held.is_none() {
            fs::write(self.store(id).join(MET), "").map_err(text)?;
        }
        self.simulation
            .record(&format!("files of m{id:x} rot, kind {kind}"));
        self.set_damaged(id, true);
        self.damaged.insert(id, member);
        Ok(())
    }

    fn set_damaged(&mut self, id: u64, is_damaged: bool) {
        if let Some(machine) = self.simulation.machines.get_mut(&id) {
            (machine.corrupted, machine.may_fail) = (is_damaged, is_damaged);
        }
    }

    fn allow_start(&mut self, id: u64, is_allowed: bool) {
        if let Some(machine) = self.simulation.machines.get_mut(&id) {
            machine.removed = !is_allowed;
        }
        self.simulation.schedule(self.simulation.now, Event::Start(id));
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.simulation.run_until(self.simulation.now + STEP)?;
        for process in self
            .simulation
            .machines
            .values()
            .filter_map(|machine| machine.process.as_ref())
        {
            process.node.start_verification(VERIFICATION_INTERVAL);
        }
        for (id, mut member) in std::mem::take(&mut self.damaged) {
            let is_intact = match member.repair.is_some() {
                true => self.continue_repair(id, &mut member)?,
                false => self.examine(id, &mut member)?,
            };
            if is_intact {
                self.set_damaged(id, false);
                self.allow_start(id, true);
            } else {
                self.damaged.insert(id, member);
            }
        }
        if let Some((id, _)) = self.held.take_if(|(_, until)| *until <= self.simulation.now) {
            self.allow_start(id, true);
            // The leader does not know of this damage when it sends the snapshot.
            let mut processes = self
                .simulation
                .machines
                .values()
                .filter_map(|machine| machine.process.as_ref());
            let leader = processes
                .find(|process| process.node.is_leader())
                .map(|process| process.node.member_id().0);
            let is_random =
                self.simulation.now < self.simulation.config.faults_for && !self.simulation.healed;
            if let Some(leader) = leader.filter(|leader| self.may_damage(*leader) && is_random) {
                self.damage(leader, 2)?;
            }
        }
        self.check_spread()
    }

    fn check_spread(&self) -> Result<(), Violation> {
        for (id, machine) in &self.simulation.machines {
            if machine.dir.join(ARRIVED).exists() {
                return Err(format!("m{id:x} was sent a damaged store"));
            }
            if fs::read_to_string(self.store(*id).join(ROTTEN)).is_ok_and(|origin| origin != id.to_string()) {
                return Err(format!("m{id:x} has installed a damaged store"));
            }
        }
        Ok(())
    }

    fn site(&self, id: u64, member: &DamagedMember) -> Site {
        let machine = &self.simulation.machines[&id];
        let (stores, crash_in) = (machine.stores.clone(), member.crash_in.clone());
        let open = Arc::new(move |dir: &std::path::Path| bit_rot::open(&stores, dir));
        Site::new(&machine.dir, Arc::new(machine.disk.clone()), open)
            .with_segment_bytes(self.simulation.config.segment_bytes)
            .observed(move |_| match crash_in.fetch_sub(1, Ordering::Relaxed) {
                1 => Err(std::io::Error::other("crash")),
                _ => Ok(()),
            })
    }

    /// Begins a repair if the member asks for one or has stopped. Returns whether the damage is gone without one.
    fn examine(&mut self, id: u64, member: &mut DamagedMember) -> Result<bool, Violation> {
        let machine = &self.simulation.machines[&id];
        let files = machine.disk.files();
        let is_log_damaged = member
            .flipped
            .as_ref()
            .is_some_and(|(name, _)| files.read(name).is_some());
        let has_caught_up = |process: &crate::world::machine::Process| ready(process.node.ready()).is_some();
        let is_cut = member.is_cut && !machine.process.as_ref().is_some_and(has_caught_up);
        if !is_log_damaged && !is_cut && !self.store(id).join(ROTTEN).exists() {
            return Ok(true);
        }
        let damage = match &machine.process {
            None => repair::diagnose(&self.site(id, member), &self.store(id)).map_err(text)?,
            Some(process) => ready(process.node.needs_repair()),
        };
        let Some(damage) = damage else { return Ok(false) };
        if machine.process.is_some() {
            if self.is_needed(id) {
                return Err(format!(
                    "m{id:x} stops for a repair although the cluster needs it"
                ));
            }
            self.simulation.crash(id, false);
        }
        self.allow_start(id, false);
        let running = self
            .simulation
            .machines
            .values()
            .filter_map(|it| it.process.as_ref());
        member.committed = running.map(|it| it.node.raft().committed()).max().unwrap_or(0);
        if let Some(flipped) = &member.flipped {
            let intact = self.simulation.machines[&id].disk.files().crash(0);
            flip(&intact, flipped);
            let log = Wal::inspect(&intact).map_err(text)?.ok_or("no log")?.recovered;
            let last = log.entries.last().map(|entry| (entry.term, entry.index));
            member.log_end = Some(last.unwrap_or((log.marker.term, log.marker.index)));
        }
        self.simulation
            .record(&format!("m{id:x} begins a repair: {damage:?}"));
        member.repair = Some(Repair::begin(self.site(id, member), (id, CLUSTER.0), damage, 0).map_err(text)?);
        member
            .crash_in
            .store(self.rng.below(60) as i64, Ordering::Relaxed);
        Ok(false)
    }

    /// Returns whether the repair is complete.
    fn continue_repair(&mut self, id: u64, member: &mut DamagedMember) -> Result<bool, Violation> {
        let part = member.repair.as_ref().map(|repair| repair.record().damage.part);
        let is_complete = match self.advance(id, member) {
            Err(repair::Error::Unusable(_)) => false,
            Err(error) if error.to_string().ends_with(": crash") => {
                self.report.crashes += 1;
                self.simulation.crash(id, true);
                member.transfer = None;
                member.repair = Repair::resume(self.site(id, member)).map_err(text)?;
                member.repair.is_none()
            }
            result => result.map_err(text)?,
        };
        if is_complete && part == Some(Part::Log) {
            self.report.logs += 1;
            // The member has forgotten the terms and votes that can have no effect any more.
            self.simulation.durability = DurabilityChecker::default();
            let log = Wal::inspect(&self.simulation.machines[&id].disk).map_err(text)?;
            let start = log.map(|log| (log.recovered.marker.term, log.recovered.marker.index));
            if start <= member.log_end || start.is_some_and(|(_, index)| index <= member.committed) {
                return Err(format!(
                    "the log of m{id:x} ended at {:?} with {} committed, and begins at {start:?}",
                    member.log_end, member.committed
                ));
            }
        } else if is_complete {
            self.report.stores += 1;
        }
        Ok(is_complete)
    }

    fn advance(&mut self, id: u64, member: &mut DamagedMember) -> repair::Result<bool> {
        let Some(repair) = &mut member.repair else {
            return Ok(true);
        };
        if let Some((dir, mut response)) = member.transfer.take() {
            match response.try_recv() {
                Err(TryRecvError::Empty) => member.transfer = Some((dir, response)),
                Ok(Ok(store)) if crate::world::machine::copy(store.path(), &dir).is_ok() => {
                    if dir.join(ROTTEN).exists() {
                        self.simulation
                            .report_violation(format!("m{id:x} was sent a damaged store for its repair"));
                    }
                    if self.rng.percent(20) {
                        let _ = fs::write(dir.join(ROTTEN), "0");
                    }
                    repair.accept()?;
                }
                _ => {}
            }
            return Ok(false);
        }
        let Some(request) = repair.advance()? else {
            return Ok(true);
        };
        let source = 1 + self.rng.below(self.simulation.config.members);
        if let Some(process) = &self.simulation.machines[&source].process
            && self.simulation.net.connected_since(id, source).is_some()
        {
            let (node, (sender, response)) = (process.node.clone(), oneshot::channel());
            process.spawn(async move {
                let store = node.store_for_repair(MemberId(id), request.index_min, request.needs_new_entry);
                let _ = sender.send(store.await);
            });
            member.transfer = Some((request.dir, response));
        }
        Ok(false)
    }
}

fn flip(files: &wal::MemoryDir, (name, offset): &(String, usize)) {
    if let Some(mut bytes) = files.read(name) {
        bytes[*offset] ^= 4;
        files.write(name, bytes);
    }
}
