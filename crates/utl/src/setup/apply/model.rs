//! Runs the plan in a world whose machines fail, and whose operator edits the description, between any two steps.

use super::plan::{self, PlanBug, Step};
use super::preview;
use super::state::{Access, Cluster, Data, Files, Former, Listed, Machine, Member, State, User};
use crate::setup::replacement::Stage;
use std::collections::{BTreeMap, BTreeSet};
use support::SplitMix64;

const HOSTS: usize = 8;
const MAX_LEARNERS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Settings {
    version: u32,
    /// Passes the check, but the member exits.
    is_bad: bool,
}

#[derive(Clone, Debug, Default)]
struct Host {
    /// The member's ID and name.
    data: Option<(u64, String)>,
    installed: Option<Settings>,
    running: Option<Settings>,
    previous: Option<Settings>,
    is_edited: bool,
    has_ticket: bool,
    /// It was started with the permission, and waits for the others.
    is_founding: bool,
    generation: u32,
    revocations: usize,
    refuses_ssh: bool,
    /// It votes, but a firewall keeps the workstation out.
    refuses_clients: bool,
}

#[derive(Clone, Debug)]
struct Entry {
    id: u64,
    name: String,
    host: usize,
    is_learner: bool,
    is_started: bool,
}

#[derive(Default)]
struct World {
    /// The host of each name, and whether it is a replica.
    described: BTreeMap<String, (usize, bool)>,
    settings: Settings,
    applications: BTreeSet<String>,
    has_permit: bool,
    issued: BTreeSet<(String, usize)>,
    revocations: usize,
    stage: Option<Stage>,
    generation: u32,

    hosts: [Host; HOSTS],
    members: Vec<Entry>,
    users: BTreeSet<String>,
    has_auth: bool,
    clusters: u32,
    count: u64,
}

type Checked<T = ()> = Result<T, String>;

fn ensure(is_true: bool, fault: &str) -> Checked {
    if is_true { Ok(()) } else { Err(fault.to_owned()) }
}

fn url(host: usize) -> String {
    format!("https://h{host}:2380")
}

impl World {
    fn is_up(&self, entry: &Entry) -> bool {
        let host = &self.hosts[entry.host];
        host.running.is_some() && host.data.as_ref().is_some_and(|(id, _)| *id == entry.id)
    }

    fn has_quorum(&self) -> bool {
        let voters = Vec::from_iter(self.members.iter().filter(|entry| !entry.is_learner));
        2 * voters.iter().filter(|voter| self.is_up(voter)).count() > voters.len()
    }

    fn start(&mut self, host: usize) {
        let host = &mut self.hosts[host];
        host.running = host
            .installed
            .filter(|settings| !settings.is_bad && host.data.is_some());
    }

    fn observe(&mut self) -> State {
        self.issued.extend(
            self.described
                .iter()
                .map(|(name, (host, _))| (name.clone(), *host)),
        );
        let files = |is_current: bool| {
            if is_current {
                Files::Current
            } else {
                Files::Outdated
            }
        };
        let member = |(name, (number, is_replica)): (&String, &(usize, bool))| {
            let host = &self.hosts[*number];
            let wanted = if host.is_edited {
                host.installed
            } else {
                Some(self.settings)
            };
            let machine = Machine {
                data: match &host.data {
                    None => Data::None,
                    Some((_, own)) if own == name => Data::Own,
                    Some(_) => Data::Former {
                        peer_url: url(*number),
                    },
                },
                is_running: host.running.is_some(),
                has_ticket: host.has_ticket,
                is_on_trial: host.previous.is_some(),
                needs_restart: host.running.is_some() && (host.running != wanted || host.installed != wanted),
                certificates: files(host.installed.is_some() && host.generation == self.generation),
                revocations: files(host.installed.is_some() && host.revocations == self.revocations),
                settings: if host.is_edited {
                    Files::Held
                } else {
                    files(host.installed == wanted)
                },
            };
            Member {
                name: name.clone(),
                peer_url: url(*number),
                is_replica: *is_replica,
                max_learners: MAX_LEARNERS,
                machine: (!host.refuses_ssh).then_some(machine),
            }
        };
        let listed = |entry: &Entry| Listed {
            id: entry.id,
            name: entry.name.clone(),
            peer_url: url(entry.host),
            is_learner: entry.is_learner,
            is_started: entry.is_started,
            is_healthy: self.is_up(entry) && !self.hosts[entry.host].refuses_clients,
        };
        let user = |name: &String| match (self.applications.contains(name), self.users.contains(name)) {
            (true, true) => (name.clone(), User::Current),
            (true, false) => (name.clone(), User::Outdated),
            (false, _) => (name.clone(), User::Removed),
        };
        let cluster = Cluster {
            members: self.members.iter().map(listed).collect(),
            max_learners: MAX_LEARNERS,
            access: Access {
                is_enabled: self.has_auth,
                is_used: false,
                applications: self.applications.union(&self.users).map(user).collect(),
            },
        };
        let is_former =
            |(name, host): &&(String, usize)| self.described.get(name).is_none_or(|(own, _)| own != host);
        let former = |(name, host): &(String, usize)| Former {
            name: name.clone(),
            hosts: vec![format!("h{host}")],
        };
        State {
            members: self.described.iter().map(member).collect(),
            cluster: Some(cluster)
                .filter(|cluster| self.has_quorum() && cluster.voters().any(|voter| voter.is_healthy)),
            may_create: self.has_permit,
            target_voters: None,
            former: self.issued.iter().filter(is_former).map(former).collect(),
            replacement: self.stage,
            may_hand_over: true,
        }
    }

    fn install(&mut self, number: usize) -> Checked {
        let host = &mut self.hosts[number];
        ensure(!host.is_edited, "a file that was changed by hand is overwritten")?;
        (host.installed, host.generation, host.revocations) =
            (Some(self.settings), self.generation, self.revocations);
        Ok(())
    }

    /// Takes a step, or with `progress` below 2, only its beginning. Returns whether the run goes on.
    fn take(&mut self, step: &Step, progress: u64) -> Checked<bool> {
        let had_quorum = self.has_quorum();
        let number = step.machine().map_or(0, |name| self.described[name].0);
        match step {
            Step::Certificates(_) => self.hosts[number].generation = self.generation,
            Step::Revocations(_) => self.hosts[number].revocations = self.revocations,
            Step::Install(_) => self.install(number)?,
            Step::Restart { interrupts, .. } => return self.restart(number, *interrupts, progress),
            Step::Verify(_) => return Ok(self.verify(number)),
            Step::Permit(_) => self.hosts[number].has_ticket = true,
            Step::ClosePermit => self.has_permit = false,
            Step::Found(name) => self.found(name, number)?,
            Step::EnableAuth { .. } => self.has_auth = true,
            Step::Grant(name) => drop(self.users.insert(name.clone())),
            Step::Dismiss(name) => {
                self.users.remove(name);
                self.revocations += 1;
            }
            Step::Remove { id, .. } => self.remove(*id)?,
            Step::SetAside(_) => {
                let (id, _) = self.hosts[number].data.take().unwrap();
                self.hosts[number].running = None;
                ensure(
                    self.members.iter().all(|entry| entry.id != id),
                    "a member loses its data",
                )?;
            }
            Step::Add(name) => {
                self.count += 1;
                self.members.push(Entry {
                    id: self.count,
                    name: String::new(),
                    host: self.described[name].0,
                    is_learner: true,
                    is_started: false,
                });
            }
            Step::Join(name) => return self.join(name, number),
            Step::Promote(name) => {
                self.members
                    .iter_mut()
                    .find(|entry| entry.name == *name)
                    .unwrap()
                    .is_learner = false
            }
            Step::Forget(former) => {
                let host = former.hosts[0][1..].parse().unwrap();
                let is_member = self
                    .members
                    .iter()
                    .any(|entry| (&entry.name, entry.host) == (&former.name, host));
                ensure(!is_member, "the certificate of a member is revoked")?;
                self.issued.remove(&(former.name.clone(), host));
                self.revocations += 1;
            }
            Step::Advance(stage) => {
                let mut started = self.members.iter().filter(|entry| self.is_up(entry));
                ensure(
                    started.all(|entry| self.hosts[entry.host].generation == self.generation),
                    "a stage is skipped",
                )?;
                self.generation += 1;
                self.stage = Some(*stage).filter(|stage| *stage != Stage::Finish);
            }
        }
        ensure(!had_quorum || self.has_quorum(), "the quorum is lost").map(|()| true)
    }

    fn restart(&mut self, number: usize, interrupts: bool, progress: u64) -> Checked<bool> {
        let had_quorum = self.has_quorum();
        let host = &mut self.hosts[number];
        host.previous = host.previous.or(host.installed);
        if !host.is_edited {
            host.installed = Some(self.settings);
        }
        if progress > 0 {
            host.running = None;
            let voters = self
                .described
                .values()
                .filter(|(_, is_replica)| !is_replica)
                .count();
            ensure(
                !had_quorum || self.has_quorum() || (interrupts && voters < 3),
                "a restart takes the quorum",
            )?;
        }
        if progress < 2 {
            return Ok(false);
        }
        self.start(number);
        Ok(true)
    }

    fn verify(&mut self, number: usize) -> bool {
        let previous = self.hosts[number].previous.take();
        if self.hosts[number].running.is_none() {
            self.hosts[number].installed = previous;
            self.start(number);
            return false;
        }
        true
    }

    fn found(&mut self, name: &str, number: usize) -> Checked {
        self.install(number)?;
        self.count += 1;
        let host = &mut self.hosts[number];
        (host.has_ticket, host.is_founding, host.data) = (false, true, Some((self.count, name.to_owned())));
        self.start(number);
        let voters = Vec::from_iter(self.described.iter().filter(|(_, (_, is_replica))| !is_replica));
        let founding = voters
            .iter()
            .filter(|(_, (host, _))| self.hosts[*host].is_founding)
            .count();
        if founding < voters.len() {
            return Ok(());
        }
        self.clusters += 1;
        let entry = |(name, (host, _)): &(&String, &(usize, bool))| Entry {
            id: self.hosts[*host].data.as_ref().unwrap().0,
            name: (*name).clone(),
            host: *host,
            is_learner: false,
            is_started: true,
        };
        self.members = voters.iter().map(entry).collect();
        self.hosts.iter_mut().for_each(|host| host.is_founding = false);
        ensure(self.clusters == 1, "the cluster is created again")
    }

    fn join(&mut self, name: &str, number: usize) -> Checked<bool> {
        self.install(number)?;
        self.hosts[number].previous = None;
        if self.settings.is_bad {
            return Ok(false);
        }
        let entry = self
            .members
            .iter_mut()
            .find(|entry| entry.host == number)
            .unwrap();
        (entry.name, entry.is_started) = (name.to_owned(), true);
        self.hosts[number].data = Some((entry.id, name.to_owned()));
        self.start(number);
        Ok(true)
    }

    fn remove(&mut self, id: u64) -> Checked {
        let entry = self
            .members
            .remove(self.members.iter().position(|entry| entry.id == id).unwrap());
        let host = &mut self.hosts[entry.host];
        let has_data = host.data.as_ref().is_some_and(|(own, _)| *own == id);
        host.running = host.running.filter(|_| !has_data);
        let is_described = self
            .described
            .get(&entry.name)
            .is_some_and(|(own, _)| *own == entry.host);
        ensure(
            !(is_described && has_data),
            "a described member with data is removed",
        )
    }

    /// Takes up to `steps` steps, with failures between them unless `random` is `None`.
    fn apply(&mut self, steps: u64, mut random: Option<&mut SplitMix64>) -> Checked {
        for _ in 0..steps {
            let state = self.observe();
            let Some(step) = plan::next(&state) else {
                return Ok(());
            };
            let progress = random.as_mut().map_or(2, |random| random.below(12));
            let progress = if progress > 3 { 2 } else { progress };
            if !self
                .take(&step, progress)
                .map_err(|fault| format!("{fault}, by {step:?} in {state:#?}"))?
            {
                return Ok(());
            }
            if let Some(random) = random.as_mut()
                && random.below(8) == 0
            {
                self.fail(random);
            }
        }
        Ok(())
    }

    fn fail(&mut self, random: &mut SplitMix64) {
        let number = random.below(HOSTS as u64) as usize;
        let host = &mut self.hosts[number];
        match random.below(8) {
            0 => host.running = None,
            1 => (host.running, host.refuses_ssh) = (None, true),
            2 => host.refuses_ssh = true,
            3 => host.refuses_clients = true,
            4 => host.is_edited = host.installed.is_some(),
            5 => *host = Host::default(),
            _ => {
                (host.refuses_ssh, host.refuses_clients) = (false, false);
                if host.running.is_none() {
                    self.start(number);
                }
            }
        }
    }

    fn edit(&mut self, random: &mut SplitMix64) {
        let names = Vec::from_iter(self.described.keys().cloned());
        let name = names[random.below(names.len() as u64) as usize].clone();
        let (host, is_replica) = self.described[&name];
        let free = (0..HOSTS).filter(|host| self.described.values().all(|(own, _)| own != host));
        let free = Vec::from_iter(free);
        let free = free[random.below(free.len() as u64) as usize];
        let count = |wanted: bool| {
            self.described
                .values()
                .filter(|(_, is_replica)| *is_replica == wanted)
                .count()
        };
        let (voters, replicas) = (count(false), count(true));
        self.count += 1;
        let new = format!("m{}", self.count);
        match random.below(9) {
            0 if voters < 5 => drop(self.described.insert(new, (free, false))),
            1 if replicas < 2 => drop(self.described.insert(new, (free, true))),
            2 if voters > 3 || is_replica => drop(self.described.remove(&name)),
            3 => drop(self.described.insert(name, (free, is_replica))),
            4 => {
                self.described.remove(&name);
                self.described
                    .insert(new, (if random.below(2) == 0 { host } else { free }, is_replica));
            }
            5 if !self.applications.remove(&name) => drop(self.applications.insert(name)),
            6 if self.stage.is_none() => {
                (self.stage, self.generation) = (Some(Stage::Trust), self.generation + 1)
            }
            _ => {
                self.settings = Settings {
                    version: self.settings.version + 1,
                    is_bad: random.below(3) == 0,
                };
            }
        }
    }

    /// The operator repairs all machines. Returns whether the cluster has survived.
    fn repair(&mut self) -> Checked<bool> {
        self.settings.is_bad = false;
        for _ in 0..3 {
            for number in 0..HOSTS {
                let host = &mut self.hosts[number];
                (host.refuses_ssh, host.refuses_clients, host.is_edited) = (false, false, false);
                if host.running.is_none() {
                    self.start(number);
                }
            }
            if self.has_quorum() {
                return Ok(true);
            }
            self.apply(100, None)?;
        }
        Ok(false)
    }
}

/// Returns whether the story has ended with a cluster.
fn story(seed: u64) -> Checked<bool> {
    let random = &mut SplitMix64(seed);
    let mut world = World {
        described: (0..3).map(|host| (format!("n{host}"), (host, false))).collect(),
        has_permit: true,
        ..World::default()
    };
    for _ in 0..random.below(12) {
        match random.below(40) {
            0 => world.hosts = Default::default(),
            1..15 if world.clusters > 0 => world.edit(random),
            15..20 => world.fail(random),
            _ => {}
        }
        world.apply(random.below(16), Some(random))?;
    }
    if !world.repair()? {
        return Ok(false);
    }
    let before = world.observe();
    let (_, predicted) = preview::steps(&before, &[]);
    world.apply(200, None)?;
    let state = world.observe();
    let left = (
        plan::next(&state),
        preview::problems(&state),
        preview::problems(&predicted),
    );
    let is_settled = |(host, _): &(usize, bool)| {
        let host = &world.hosts[*host];
        host.running == Some(world.settings)
            && host.previous.is_none()
            && host.revocations == world.revocations
    };
    let roles = world
        .members
        .iter()
        .map(|entry| (entry.name.clone(), (entry.host, entry.is_learner)));
    let is_described = BTreeMap::from_iter(roles) == world.described && world.users == world.applications;
    if left != (None, vec![], vec![]) || !is_described || !world.described.values().all(is_settled) {
        return Err(format!("{left:?} is left of {before:#?}"));
    }
    Ok(true)
}

const SEEDS: u64 = 4000;

#[test]
fn every_run_is_safe_and_a_repaired_cluster_reaches_its_description() {
    let survivors =
        (0..SEEDS).filter(|seed| story(*seed).unwrap_or_else(|fault| panic!("seed {seed}: {fault}")));
    assert!(survivors.count() as u64 > SEEDS / 2);
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, PlanBug, || (0..SEEDS)
    .any(|seed| story(seed).is_err()));
