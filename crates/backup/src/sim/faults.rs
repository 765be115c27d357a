//! Random runs. Each seed selects a few kinds of faults, so that their combinations are frequent.

use super::cluster::Cluster;
use super::store::Content;
use super::world::{Checked, Who, World, seconds};
use crate::format::item::{Item, Kind};
use crate::{Options, SnapshotName};
use std::time::Duration;
use support::SplitMix64;

const DAY_MS: i64 = 86_400_000;
/// Time with faults.
const STORM: Duration = Duration::from_secs(600);

/// End of a condition, and the only member that it affects.
type Spell = (Duration, Option<Who>);

/// Faults that last, with their ends.
#[derive(Default)]
pub(crate) struct Conditions {
    pub(crate) down: Spell,
    pub(crate) errors: Spell,
    pub(crate) lost_responses: Spell,
    pub(crate) hangs: Spell,
    pub(crate) slow: Spell,
    pub(crate) no_large_objects: Spell,
    pub(crate) partial: Duration,
    pub(crate) stale: Duration,
    pub(crate) locked: Duration,
    /// With the number of objects that fit.
    pub(crate) full: (Duration, usize),
    pub(crate) installs_snapshots: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    Down,
    Errors,
    LostResponses,
    Hangs,
    Slow,
    NoLargeObjects,
    PartialUploads,
    StaleListings,
    ObjectLock,
    Full,
    LostObject,
    Emptied,
    DamagedSnapshot,
    Crash,
    CrashAll,
    Stop,
    TaskDies,
    Isolation,
    LeaderChange,
    ClockJump,
    SecondCluster,
    Request,
    Idle,
    NoOverwriting,
    CrashInUpload,
    RestartsInOutage,
    KeyChange,
    CloneDisks,
    RollBackDisks,
    Restore,
    RestoreAndUndo,
}

const FAULTS: &[Fault] = {
    use Fault::*;
    &[
        Down,
        Errors,
        LostResponses,
        Hangs,
        Slow,
        NoLargeObjects,
        PartialUploads,
        StaleListings,
        ObjectLock,
        Full,
        LostObject,
        Emptied,
        DamagedSnapshot,
        Crash,
        CrashAll,
        Stop,
        TaskDies,
        Isolation,
        LeaderChange,
        ClockJump,
        SecondCluster,
        Request,
        Idle,
        NoOverwriting,
        CrashInUpload,
        RestartsInOutage,
        KeyChange,
    ]
};

/// Actions that create a second history. A run has at most one.
const HISTORIES: &[Fault] = &[
    Fault::CloneDisks,
    Fault::RollBackDisks,
    Fault::Restore,
    Fault::RestoreAndUndo,
];

pub(crate) fn options(interval: u64, snapshot_interval: u64, retention: u64) -> Options {
    Options {
        destination: String::new(),
        interval: seconds(interval),
        snapshot_interval: seconds(snapshot_interval),
        retention: seconds(retention),
        key: None,
    }
}

/// Runs a seed. Returns the simulated time.
pub(crate) fn simulate(seed: u64) -> Checked<Duration> {
    let mut random = SplitMix64(!seed);
    let count = random.pick(&[3, 5, 8, 20]);
    let mut faults: Vec<Fault> = (0..count).map(|_| random.pick(FAULTS)).collect();
    let has_operator = random.one_in(2);
    faults.extend(has_operator.then(|| random.pick(HISTORIES)));
    let options = options(2, random.pick(&[80, 80, 5000]), 200);
    let founding = (!random.one_in(5)).then_some(1);
    let mut world = World::new(seed, random.pick(&[1, 3, 3, 3]), founding, options);
    world.conditions.installs_snapshots = random.one_in(2);
    world.write_percent = random.pick(&[10, 60]);
    let (members, mix) = (&mut world.clusters[0].members, random.below(8));
    for member in members.iter_mut() {
        member.offset_ms = random.below(6000) as i64 - 3000;
        member.lacks_backup = mix == 0 && member.id > 1;
    }
    let mut run = || {
        while world.now < STORM {
            world.run(seconds(random.below(50)))?;
            world.inject(random.pick(&faults), &faults);
        }
        world.calm_down();
        world.check_recovery()
    };
    match run() {
        Ok(()) => Ok(world.now),
        Err(error) => Err(format!("seed {seed} at {:?} with {faults:?}: {error}", world.now)),
    }
}

impl World {
    fn inject(&mut self, fault: Fault, all: &[Fault]) {
        let (now, uploader) = (self.now, self.uploaders(0).pop());
        let random = &mut self.random;
        let any = random.below(self.clusters[0].members.len() as u64) as usize;
        let who = (0, uploader.filter(|_| random.percent(60)).unwrap_or(any));
        let until = now + seconds(random.pick(&[3, 20, 70, 300]));
        let spell = (until, random.one_in(2).then_some(who));
        self.trace(|| format!("{who:?} {fault:?} {spell:?}"));
        let (random, conditions) = (&mut self.random, &mut self.conditions);
        let member = &mut self.clusters[0].members[who.1];
        match fault {
            Fault::Down => conditions.down = spell,
            Fault::Errors => conditions.errors = spell,
            Fault::LostResponses => conditions.lost_responses = spell,
            Fault::Hangs => conditions.hangs = spell,
            Fault::Slow => conditions.slow = spell,
            Fault::NoLargeObjects => conditions.no_large_objects = spell,
            Fault::PartialUploads => conditions.partial = until,
            Fault::StaleListings => conditions.stale = until,
            Fault::ObjectLock => (conditions.locked, self.checks.was_locked) = (until + seconds(200), true),
            Fault::Full => conditions.full = (until, self.store.objects.len()),
            Fault::LostObject | Fault::DamagedSnapshot | Fault::Emptied => self.tamper(fault),
            Fault::Crash => {
                member.restart = random.pick(&[now, until]);
                self.kill(who);
            }
            Fault::CrashAll => self.everyone().into_iter().for_each(|who| self.kill(who)),
            Fault::Stop => {
                member.restart = until;
                self.stop(who);
            }
            Fault::TaskDies => {
                let running = member.process.iter_mut().filter(|process| !process.is_stopping);
                running.for_each(|process| process.machine = None);
            }
            Fault::Isolation => member.isolated = until,
            Fault::LeaderChange if member.is_connected(now) => {
                self.clusters[0].leader = member.id;
                self.clusters[0].elect(now);
            }
            Fault::ClockJump => {
                member.offset_ms = random.pick(&[0, 600_000, 8 * DAY_MS, 8 * DAY_MS, -8 * DAY_MS]);
                self.checks.has_wrong_clock = true;
            }
            Fault::SecondCluster if self.clusters.len() == 1 => {
                let id = random.pick(&[7, 7, 8]);
                let mut second = Cluster::new(id, Some(2), options(2, 40, 50), 1..2);
                second.commit(now, Some(random.next()));
                // A copy with a new founding. Only the stored ID tells its log from that of the first cluster.
                let is_marked = self
                    .store
                    .objects
                    .keys()
                    .any(|item| item.kind == Kind::Founding(1));
                if is_marked && !all.contains(&Fault::LostObject) && !all.contains(&Fault::Emptied) {
                    second.log = self.clusters[0].log.clone();
                }
                self.clusters.push(second);
                self.checks.needs_choice = true;
            }
            Fault::Request => self.add_beside_snapshot(Kind::Request, Content::Other),
            Fault::Idle => self.write_percent = random.pick(&[0, 0, 60]),
            Fault::NoOverwriting => (self.forbids_overwriting, conditions.lost_responses) = (true, spell),
            Fault::CrashInUpload => {
                self.add_beside_snapshot(|name| Kind::PartialSnapshot(name, 1), Content::Abandoned);
                self.add_beside_snapshot(|name| Kind::PartialSnapshot(name, 2), Content::Other);
            }
            Fault::RestartsInOutage if now < conditions.down.0 => self.halt(0, now),
            Fault::RestartsInOutage => conditions.down = (now + seconds(70), None),
            Fault::KeyChange => {
                self.clusters[0].key = random.pick(&[0, 1, 2]);
                self.stop(who);
            }
            Fault::CloneDisks | Fault::RestoreAndUndo if self.clusters.len() == 1 => {
                self.start_beside(fault == Fault::CloneDisks, until);
            }
            Fault::RollBackDisks | Fault::Restore if self.clusters.len() == 1 => {
                self.replace(fault == Fault::RollBackDisks);
            }
            Fault::LeaderChange
            | Fault::SecondCluster
            | Fault::CloneDisks
            | Fault::RollBackDisks
            | Fault::Restore
            | Fault::RestoreAndUndo => {}
        }
    }

    /// Stores an object that is named after the newest base snapshot.
    fn add_beside_snapshot(&mut self, kind: fn(SnapshotName) -> Kind, content: Content) {
        let newest = self.store.objects.keys().rev().find_map(|item| match item.kind {
            Kind::Snapshot(name) => Some(kind(name).of(item.timeline)),
            _ => None,
        });
        if let Some(item) = newest {
            self.store.put(self.now, item, content, false);
        }
    }

    /// Changes the destination behind the back of the members.
    fn tamper(&mut self, fault: Fault) {
        let wants_snapshot = fault == Fault::DamagedSnapshot || self.random.one_in(3);
        let is_wanted = |item: &Item| match item.kind {
            _ if fault == Fault::Emptied => true,
            Kind::Snapshot(_) => wants_snapshot,
            Kind::Claim(_) => false,
            _ => !wants_snapshot,
        };
        let items: Vec<Item> = self.store.objects.keys().copied().filter(is_wanted).collect();
        if items.is_empty() {
            return;
        }
        // A slow response can report the object as stored after it is gone.
        let delay = if self.now < self.conditions.slow.0 + seconds(25) {
            25
        } else {
            0
        };
        self.checks.tampered = Some(self.now + seconds(delay)).max(self.checks.tampered);
        let item = self.random.pick(&items);
        match fault {
            Fault::Emptied => {
                for item in items {
                    self.checks.unclaimed.insert(item.timeline);
                    self.store.delete(self.now, item);
                }
            }
            Fault::DamagedSnapshot => {
                let at = self.store.objects[&item].at;
                self.store.put(at, item, Content::Other, true);
            }
            _ => self.store.delete(self.now, item),
        }
    }

    /// Ends all faults, and completes a change of the key.
    fn calm_down(&mut self) {
        self.conditions = Conditions::default();
        for who in self.everyone() {
            let key = self.clusters[who.0].key;
            let member = &mut self.clusters[who.0].members[who.1];
            (member.isolated, member.restart) = (self.now, self.now);
            member.offset_ms %= 10_000;
            if member
                .process
                .as_ref()
                .is_some_and(|process| process.machine.is_none() || process.key != key)
            {
                self.kill(who);
            }
        }
        // The only member with a destination may be the leader.
        self.clusters[0].leader = 1;
    }
}
