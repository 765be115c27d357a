//! Members with real keys on a network in memory. After every step of an operator, no stranger may be accepted, and no
//! member may be locked out.

use super::keys::{SecretKey, Signature};
use super::trust::{Fetched, Greeting, Introduction, Stored, Trust};
use super::wire::{Answer, Network};
use super::{Authenticator, Callee, Claim, Demand, ProofBug, Roster, Successors};
use crate::{ClusterMembers, Error};
use model::{ClusterId, MemberId};
use parking_lot::Mutex;
use state_machine::membership::{Cluster, Member};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use support::SplitMix64;
use tokio::sync::watch;

const CLUSTER: ClusterId = ClusterId(7);
const STRANGER: u64 = 999;
/// A member that was added, and has not published its name.
const UNSTARTED: u64 = 998;

type Check = Result<(), String>;

fn url(id: u64) -> String {
    format!("http://m{id}:2380")
}

fn cluster(ids: &BTreeSet<u64>, removed: &BTreeSet<u64>) -> Cluster {
    let member = |id: &u64| Member {
        id: MemberId(*id),
        peer_urls: vec![url(*id)],
        is_learner: false,
        name: if *id == UNSTARTED {
            String::new()
        } else {
            format!("m{id}")
        },
        client_urls: Vec::new(),
    };
    Cluster::from_members(CLUSTER, ids.iter().map(member).collect())
        .with_removed(removed.iter().copied().map(MemberId))
}

fn trust(id: u64, stored: Option<Stored>) -> Trust {
    Trust::new(
        (CLUSTER, MemberId(id)),
        stored,
        SecretKey::generate(),
        rand::random(),
    )
}

fn endorse(by: &mut Trust, other: &mut Trust) {
    let introduction = other.introduction();
    by.on_fetched(
        MemberId(introduction.member),
        Some(Fetched::Key(introduction.key.clone())),
    );
    other.on_greeting(&by.greeting(Some(&introduction)));
}

#[derive(Clone)]
enum Listener {
    Member(Arc<Authenticator>),
    /// etcd or Quorate 0.6.
    Old,
    Impostor(Greeting),
}

#[derive(Default)]
struct Links {
    listeners: BTreeMap<String, Listener>,
    applied: BTreeMap<String, Arc<Mutex<State>>>,
    /// Senders, and the URLs that they cannot reach.
    cut: BTreeSet<(u64, String)>,
}

struct Link(u64, Arc<Mutex<Links>>);

#[tonic::async_trait]
impl Network for Link {
    async fn ask(&self, url: &str, own: Option<Introduction>) -> Result<Answer, Error> {
        let listener = {
            let links = self.1.lock();
            let is_cut = links.cut.contains(&(self.0, url.to_owned()));
            links.listeners.get(url).filter(|_| !is_cut).cloned()
        };
        match listener {
            Some(Listener::Member(member)) => Ok(Answer::Greeting(member.greet(own).await)),
            Some(Listener::Old) => Ok(Answer::NoKey(CLUSTER)),
            Some(Listener::Impostor(greeting)) => Ok(Answer::Greeting(greeting)),
            None => Err(Error::TimedOut { peer: url.to_owned() }),
        }
    }

    async fn members(&self, url: &str) -> Result<ClusterMembers, Error> {
        self.ask(url, None).await?;
        let applied = self.1.lock().applied[url].lock().clone();
        let members = cluster(&applied.members, &applied.removed);
        Ok(ClusterMembers {
            cluster: CLUSTER,
            members: members.members().map(Member::to_pb).collect(),
        })
    }
}

/// The replicated state, or what a member has applied of it.
#[derive(Clone, Default)]
struct State {
    members: BTreeSet<u64>,
    removed: BTreeSet<u64>,
    has_auth: bool,
    has_quorum: bool,
}

#[derive(Default)]
struct Machine {
    is_old: bool,
    is_up: bool,
    applied: Arc<Mutex<State>>,
    process: Option<(Arc<Authenticator>, watch::Receiver<Option<Stored>>)>,
    disk: Option<Stored>,
    /// The members that were old when this one last reached them.
    has_seen_old: BTreeSet<u64>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    EnableAuth,
    Stop(u64),
    Start(u64),
    /// The first member starts, and only the second can bring it up to date.
    StartBehind(u64, u64),
    Upgrade(u64),
    /// To 0.6, or back to etcd.
    RollBack(u64),
    /// The member is restored, or its file is damaged.
    LoseKeys(u64),
    RestoreAll,
    /// A forced recovery, or the promotion of a standby site.
    Force(u64),
    /// A voter, a replica or a spare.
    Add(u64),
    Remove(u64),
    /// The first member can no longer connect to the second.
    Cut(u64, u64),
    /// Fetches a store with its port closed.
    Repair(u64),
    /// A stranger has the port of a member during its restart.
    Squat(u64),
}

#[derive(Default)]
struct World {
    links: Arc<Mutex<Links>>,
    state: State,
    machines: BTreeMap<u64, Machine>,
    /// Senders and proofs that a stranger has got hold of.
    stolen: Vec<(u64, Signature)>,
}

impl World {
    async fn new(is_old: bool) -> World {
        let mut world = World::default();
        world.state.members.extend([1, 2, 3]);
        for id in 1..=3 {
            world.install(id, is_old);
        }
        world.connect_all().await;
        world
    }

    fn machine(&mut self, id: u64) -> &mut Machine {
        self.machines.get_mut(&id).unwrap()
    }

    fn process(&self, id: u64) -> Option<Arc<Authenticator>> {
        Some(self.machines[&id].process.as_ref()?.0.clone())
    }

    fn running(&self) -> Vec<u64> {
        let members = self.state.members.iter().copied();
        members.filter(|id| self.machines[id].is_up).collect()
    }

    fn install(&mut self, id: u64, is_old: bool) {
        let applied = Arc::new(Mutex::new(self.state.clone()));
        self.links.lock().applied.insert(url(id), applied.clone());
        let machine = Machine {
            is_old,
            applied,
            ..Machine::default()
        };
        self.machines.insert(id, machine);
        self.start(id);
    }

    fn authenticator(&self, id: u64, trust: Trust) -> (Arc<Authenticator>, watch::Receiver<Option<Stored>>) {
        Authenticator::new(
            (CLUSTER, MemberId(id)),
            trust,
            Box::new(Link(id, self.links.clone())),
        )
    }

    fn stop(&mut self, id: u64) {
        self.links.lock().listeners.remove(&url(id));
        let machine = self.machine(id);
        machine.is_up = false;
        let saved = machine
            .process
            .take()
            .and_then(|(_, saved)| saved.borrow().clone());
        machine.disk = saved.or(machine.disk.take());
    }

    fn start(&mut self, id: u64) {
        self.stop(id);
        let process = self.authenticator(id, trust(id, self.machines[&id].disk.clone()));
        let machine = self.machine(id);
        let applied = machine.applied.clone();
        applied.lock().has_quorum = false;
        let at_start = Vec::from_iter(cluster(&applied.lock().members, &[].into()).members().cloned());
        process.0.attach(move || {
            let applied = applied.lock();
            let demand = match (applied.has_auth, applied.has_quorum) {
                (true, _) => Demand::Everyone,
                (false, true) => Demand::Nobody,
                (false, false) => Demand::UntilCaughtUp,
            };
            let cluster = Arc::new(cluster(&applied.members, &applied.removed));
            Some(Roster::new(MemberId(id), cluster, &at_start, demand))
        });
        machine.is_up = true;
        machine.process = (!machine.is_old).then_some(process);
        let listener = self.process(id).map_or(Listener::Old, Listener::Member);
        self.links.lock().listeners.insert(url(id), listener);
    }

    fn lose_keys(&mut self, id: u64) {
        self.stop(id);
        let machine = self.machine(id);
        (machine.disk, machine.has_seen_old) = (None, BTreeSet::new());
    }

    fn remove(&mut self, id: u64) {
        self.state.members.remove(&id);
        self.state.removed.insert(id);
        self.stop(id);
    }

    fn reaches(&self, from: u64, to: u64) -> bool {
        self.machines[&to].is_up && !self.links.lock().cut.contains(&(from, url(to)))
    }

    async fn is_accepted(&self, from: u64, proof: Option<Signature>, to: u64) -> bool {
        let mut claim = Claim::new(Some(MemberId(from)), proof);
        match self.process(to) {
            Some(receiver) => receiver.admits(&mut claim).await,
            None => true,
        }
    }

    /// Returns whether `to` accepts a connection of `from`.
    async fn connect(&mut self, from: u64, to: u64) -> bool {
        let mut proof = None;
        if let Some(sender) = self.process(from) {
            proof = sender
                .introduce(&url(to), Callee::Listed(MemberId(to)))
                .await
                .unwrap();
            let is_old = self.machines[&to].is_old;
            let seen = &mut self.machine(from).has_seen_old;
            seen.retain(|id| *id != to);
            seen.extend(is_old.then_some(to));
        }
        self.is_accepted(from, proof, to).await
    }

    /// Lets the members connect and catch up. Returns the connections that were refused to the end.
    async fn connect_all(&mut self) -> Vec<(u64, u64)> {
        let mut refused = Vec::new();
        for _ in 0..3 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            refused.clear();
            for from in self.running() {
                let listed = self.machines[&from].applied.lock().members.clone();
                for to in listed.into_iter().filter(|to| *to != from) {
                    if !self.reaches(from, to) {
                        continue;
                    }
                    if !self.connect(from, to).await {
                        refused.push((from, to));
                    } else if self.machines[&from].applied.lock().members == self.state.members {
                        self.catch_up(to);
                    }
                }
            }
        }
        refused
    }

    fn catch_up(&self, id: u64) {
        *self.machines[&id].applied.lock() = State {
            has_quorum: true,
            ..self.state.clone()
        };
    }

    /// Changes the replicated state on the members that run.
    fn commit(&mut self, change: impl FnOnce(&mut World)) {
        change(self);
        self.running().into_iter().for_each(|id| self.catch_up(id));
    }

    async fn repair(&mut self, id: u64) -> Check {
        self.stop(id);
        let (own, _) = self.authenticator(id, trust(id, self.machines[&id].disk.clone()));
        for source in self.running() {
            let proof = own.introduce(&url(source), Callee::Any).await.unwrap_or_default();
            if self.reaches(id, source)
                && !self.machines[&id].is_old
                && !self.is_accepted(id, proof, source).await
            {
                return Err(format!("{source} refuses the repair of {id}"));
            }
        }
        self.start(id);
        Ok(())
    }

    /// Answers at a member's URL with the greeting of each member, and with one of its own. Keeps the proofs.
    async fn squat(&mut self, id: u64) {
        let members = self.running().into_iter().filter_map(|id| self.process(id));
        let mut greetings: Vec<Greeting> = members.map(|member| member.anonymous_greeting()).collect();
        greetings.push(trust(id, None).greeting(None));
        self.stop(id);
        for greeting in greetings {
            self.links
                .lock()
                .listeners
                .insert(url(id), Listener::Impostor(greeting));
            for from in self.running() {
                let Some(sender) = self.process(from) else {
                    continue;
                };
                let proof = sender.introduce(&url(id), Callee::Listed(MemberId(id))).await;
                self.stolen
                    .extend(proof.ok().flatten().map(|proof| (from, proof)));
            }
        }
        self.start(id);
    }

    /// Lets another process respond at a member's URL, and makes 1 ask it.
    async fn take_over(&self, id: u64, listener: Listener) -> Option<Listener> {
        let before = self.links.lock().listeners.insert(url(id), listener);
        pause().await;
        self.is_accepted(id, None, 1).await;
        before
    }

    /// Checks whether 1 accepts anyone, after it had time to ask the others.
    async fn expect_open(&self, is_open: bool, when: &str) -> Check {
        pause().await;
        match self.is_accepted(STRANGER, None, 1).await == is_open {
            true => Ok(()),
            false => Err(format!("the port must be open ({is_open}) {when}")),
        }
    }

    /// Calls the others before they reconnect, because a member that runs etcd gets no introductions.
    async fn call_as_old(&mut self, id: u64) -> Check {
        tokio::time::sleep(Duration::from_secs(1)).await;
        for to in self.running().into_iter().filter(|to| *to != id) {
            if self.machines[&to].applied.lock().members.contains(&id) && !self.connect(id, to).await {
                return Err(format!("{to} refuses {id} after its rollback"));
            }
        }
        Ok(())
    }

    async fn take(&mut self, step: Step) -> Check {
        match step {
            Step::EnableAuth => self.commit(|world| world.state.has_auth = true),
            Step::Stop(id) => self.stop(id),
            Step::Start(id) => self.start(id),
            Step::StartBehind(id, leader) => {
                self.start(id);
                if !self.connect(leader, id).await {
                    return Err(format!("{id} refuses its leader"));
                }
            }
            Step::Upgrade(id) | Step::RollBack(id) => {
                self.machine(id).is_old = matches!(step, Step::RollBack(_));
                self.start(id);
            }
            Step::LoseKeys(id) => {
                self.lose_keys(id);
                self.start(id);
            }
            Step::RestoreAll => {
                for id in self.state.members.clone() {
                    self.lose_keys(id);
                    self.catch_up(id);
                    self.start(id);
                }
            }
            Step::Force(id) => self.commit(|world| {
                let others = world
                    .state
                    .members
                    .clone()
                    .into_iter()
                    .filter(|other| *other != id);
                others.for_each(|other| world.remove(other));
                world.start(id);
            }),
            Step::Add(id) => {
                self.commit(|world| {
                    world.state.members.insert(id);
                    world.install(id, false);
                });
                *self.machines[&id].applied.lock() = State::default();
            }
            Step::Remove(id) => self.commit(|world| world.remove(id)),
            Step::Cut(from, to) => drop(self.links.lock().cut.insert((from, url(to)))),
            Step::Repair(id) => self.repair(id).await?,
            Step::Squat(id) => self.squat(id).await,
        }
        if let Step::RollBack(id) = step {
            self.call_as_old(id).await?;
        }
        self.attack(false).await?;
        if let Some((from, to)) = self.connect_all().await.first() {
            return Err(format!("{to} locks out {from}"));
        }
        self.attack(true).await
    }

    /// Returns a process that claims an ID, with its own key and with an endorsement by `endorser`.
    fn impostor(&self, id: u64, endorser: (u64, Option<Stored>)) -> Arc<Authenticator> {
        let (mut own, mut other) = (trust(id, None), trust(endorser.0, endorser.1));
        endorse(&mut other, &mut own);
        self.authenticator(id, own).0
    }

    /// Tries every member whose port must be closed. Until it `is_settled`, it may not know of a changed program.
    async fn attack(&self, is_settled: bool) -> Check {
        for target in self.running() {
            let machine = &self.machines[&target];
            let applied = machine.applied.lock().clone();
            let is_new = |id: &u64| !self.machines[id].is_old && !machine.has_seen_old.contains(id);
            if machine.is_old
                || !self.state.has_auth
                || !applied.members.union(&self.state.members).all(is_new)
            {
                continue;
            }
            let mut attackers = vec![(STRANGER, self.impostor(STRANGER, (target, None)))];
            for id in applied.members.iter().filter(|_| is_settled) {
                attackers.push((*id, self.impostor(*id, (target, None))));
            }
            for (id, disk) in applied.removed.iter().map(|id| (*id, &self.machines[id].disk)) {
                attackers.push((id, self.authenticator(id, trust(id, disk.clone())).0));
                attackers.push((STRANGER, self.impostor(STRANGER, (id, disk.clone()))));
            }
            let mut claims: Vec<_> = self
                .stolen
                .iter()
                .map(|(id, proof)| (*id, Some(proof.clone())))
                .collect();
            for (id, attacker) in attackers {
                let proof = attacker
                    .introduce(&url(target), Callee::Any)
                    .await
                    .unwrap_or_default();
                claims.extend([(id, None), (id, proof)]);
            }
            for (id, proof) in claims {
                if self.is_accepted(id, proof, target).await {
                    return Err(format!("{target} accepts a stranger as {id}"));
                }
            }
        }
        Ok(())
    }
}

async fn pause() {
    tokio::time::sleep(Duration::from_millis(2500)).await;
}

fn block_on(check: impl Future<Output = Check>) -> Check {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(check)
}

fn run(begins_old: bool, mut next: impl FnMut(&World) -> Option<Step>) -> Check {
    block_on(async {
        let (mut world, mut steps) = (World::new(begins_old).await, Vec::new());
        while let Some(step) = next(&world) {
            steps.push(step);
            world
                .take(step)
                .await
                .map_err(|fault| format!("{fault} after {steps:?}"))?;
        }
        Ok(())
    })
}

#[rustfmt::skip]
const PROCEDURES: &[(bool, &[Step])] = {
    use Step::*;
    &[
        // A rolling upgrade, its rollback, and a return to etcd.
        (true, &[EnableAuth, Upgrade(1), Upgrade(2), Upgrade(3), RollBack(3), RollBack(2), RollBack(1), Upgrade(2)]),
        // A member is down during the upgrade, or is removed instead of upgraded.
        (true, &[EnableAuth, Stop(3), Upgrade(1), Upgrade(2), Start(3), Upgrade(3)]),
        (true, &[EnableAuth, Upgrade(1), Upgrade(2), Remove(3), Add(4)]),
        // A member misses `auth enable`, and starts alone.
        (false, &[Stop(3), EnableAuth, Stop(1), Stop(2), Start(3), Start(1), Start(2)]),
        // It also lists a member that it has never reached.
        (false, &[Add(4), Stop(4), LoseKeys(3), Stop(3), EnableAuth, Stop(1), Stop(2), Start(3)]),
        // It was down while etcd or 0.6 joined.
        (false, &[EnableAuth, Stop(3), Add(4), RollBack(4), StartBehind(3, 4)]),
        // All others are replaced while a member is down, as in a switch of sites.
        (false, &[EnableAuth, Stop(3), Add(4), Remove(1), Add(5), Remove(2), Start(3)]),
        // The same again and again, with and without passwords.
        (false, &[Remove(2), Stop(3), Add(4), Remove(1), Add(5), Remove(4), Start(3)]),
        (false, &[EnableAuth, Remove(2), Stop(3), Add(4), Remove(1), Add(5), Remove(4), Add(6), Remove(5), Start(3)]),
        (false, &[EnableAuth, RestoreAll, LoseKeys(2), Repair(1), Force(3), Add(4), Add(5)]),
        // A repair from a member that has joined meanwhile.
        (false, &[EnableAuth, Stop(3), Add(4), Repair(3)]),
        // Links that work one way.
        (false, &[EnableAuth, Cut(1, 2), Cut(1, 3), Start(1), Start(2), Add(4), Cut(2, 4), Cut(3, 4), Start(4)]),
        (false, &[EnableAuth, Cut(1, 2), LoseKeys(2)]),
        (true, &[EnableAuth, Upgrade(1), Upgrade(2), Cut(1, 3), Start(1)]),
        (false, &[EnableAuth, Squat(1), Squat(2), Remove(3)]),
    ]
};

fn check_procedures() -> Check {
    block_on(check_takeovers())?;
    block_on(check_silence())?;
    block_on(check_chain_of_removed())?;
    block_on(check_mutual_endorsements())?;
    PROCEDURES.iter().try_for_each(|(begins_old, steps)| {
        let mut steps = steps.iter().copied();
        run(*begins_old, |_| steps.next())
    })
}

fn check_random_steps(seed: u64) -> Check {
    let (mut random, mut count) = (SplitMix64(seed), 0);
    run(seed.is_multiple_of(2), |world| {
        count += 1;
        let (members, running) = (
            Vec::from_iter(world.state.members.iter().copied()),
            world.running(),
        );
        let id = random.pick(&members);
        let (is_all_up, is_up) = (running == members, running.contains(&id));
        // A member without a key endorses nobody, so one that is down can only follow members that have one.
        let has_keys = members.iter().all(|id| !world.machines[id].is_old);
        let can_change = is_all_up || (has_keys && running.len() > 1);
        let knows_one = |id: &u64| {
            let applied = world.machines[id].applied.lock();
            running.iter().any(|other| applied.members.contains(other))
        };
        let step = match random.below(12) {
            0 | 1 => Step::EnableAuth,
            2 if is_all_up && members.len() > 2 => Step::Stop(id),
            3 | 4 => Step::Upgrade(id),
            5 if members.iter().all(knows_one) => Step::RollBack(id),
            6 if is_all_up => Step::LoseKeys(id),
            7 if can_change && members.len() < 5 => Step::Add(100 + count),
            8 if can_change && members.len() > 1 => Step::Remove(id),
            9 if is_all_up => Step::Repair(id),
            10 if is_all_up && is_up => Step::Squat(id),
            11 if count % 3 == 0 => Step::RestoreAll,
            _ => Step::Start(id),
        };
        (count <= 20).then_some(step)
    })
}

/// A stranger responds at a member's URL. That has no effect beside a connected member, and otherwise no lasting one.
async fn check_takeovers() -> Check {
    let mut world = World::new(false).await;
    world.take(Step::EnableAuth).await?;
    let (first, second) = (world.process(1).unwrap(), world.process(2).unwrap());
    let mut connection = Claim::new(Some(MemberId(2)), second.proof_for(MemberId(1)));
    first.accepts(&mut connection);
    let real = world
        .take_over(2, Listener::Impostor(trust(2, None).greeting(None)))
        .await;
    world.take_over(2, Listener::Old).await;
    world.expect_open(false, "beside a connected member").await?;
    if !first.accepts(&mut connection) {
        return Err("a connected member has lost its key".into());
    }
    drop(connection);
    world.take_over(2, Listener::Old).await;
    world.expect_open(true, "after a rollback").await?;
    world.take_over(2, real.unwrap()).await;
    world.expect_open(false, "after the member is back").await?;
    world.state.members.insert(UNSTARTED);
    world.catch_up(1);
    world.take_over(UNSTARTED, Listener::Old).await;
    world.links.lock().listeners.remove(&url(UNSTARTED));
    world
        .expect_open(false, "for a member that has never started")
        .await
}

/// The last member without a key is down. Only the others can know that it was upgraded.
async fn check_silence() -> Check {
    use Step::*;
    let mut world = World::new(true).await;
    for step in [EnableAuth, Upgrade(1), Upgrade(2), Stop(3)] {
        world.take(step).await?;
    }
    world.expect_open(true, "while 0.6 may repair itself").await?;
    for step in [Stop(1), Upgrade(3), Stop(3), Start(1)] {
        world.take(step).await?;
    }
    world.expect_open(false, "after a missed upgrade").await
}

/// A member has endorsed a stranger, which has endorsed another one. Both lose their access with that member.
async fn check_chain_of_removed() -> Check {
    let mut world = World::new(false).await;
    world.take(Step::EnableAuth).await?;
    world.stop(3);
    let (mut first, mut second) = (trust(STRANGER - 10, None), trust(STRANGER, None));
    endorse(&mut trust(3, world.machines[&3].disk.clone()), &mut first);
    endorse(&mut first, &mut second);
    let (stranger, _) = world.authenticator(STRANGER, second);
    let proof = stranger.introduce(&url(1), Callee::Any).await.unwrap();
    world.commit(|world| world.remove(3));
    let again = stranger.introduce(&url(1), Callee::Any).await.unwrap();
    match world.is_accepted(STRANGER, proof, 1).await || world.is_accepted(STRANGER, again, 1).await {
        true => Err("a chain outlives the member at its start".into()),
        false => Ok(()),
    }
}

/// Two members have joined while another was down, and have also endorsed each other. Neither must lose its access.
async fn check_mutual_endorsements() -> Check {
    let mut world = World::new(false).await;
    world.take(Step::EnableAuth).await?;
    world.stop(3);
    let (mut first, mut second) = (trust(101, None), trust(102, None));
    endorse(&mut trust(3, world.machines[&3].disk.clone()), &mut first);
    endorse(&mut first, &mut second);
    endorse(&mut second, &mut first);
    let newcomers = [(101, first), (102, second)].map(|(id, trust)| (id, world.authenticator(id, trust).0));
    for (id, newcomer) in newcomers.iter().cycle().take(4) {
        let proof = newcomer.introduce(&url(1), Callee::Any).await.unwrap();
        if !world.is_accepted(*id, proof, 1).await {
            return Err(format!("{id} is locked out by a circle of endorsements"));
        }
    }
    Ok(())
}

/// A member loses its disk. The leader removes it, and the next leader must add its successor.
fn check_replacement() -> Check {
    let seconds = Duration::from_secs;
    let before = cluster(&[1, 2, 3].into(), &[].into());
    let after = cluster(&[1, 2].into(), &[3].into());
    let (own, other, both) = ([url(3)], [url(9)], [url(3), url(9)]);
    let mut follower = Successors::default();
    let is_listed = follower.may_join(&before, (&own, 5), seconds(0));
    follower.on_verified((&own, 5), seconds(0));
    let decisions = [
        is_listed,
        follower.may_join(&after, (&own, 5), seconds(10)),
        !follower.may_join(&after, (&own, 6), seconds(10)),
        !follower.may_join(&after, (&own, 5), seconds(100)),
        !follower.may_join(&before, (&other, 5), seconds(10)),
        !follower.may_join(&before, (&both, 5), seconds(10)),
        !follower.may_join(&before, (&[], 5), seconds(10)),
    ];
    match decisions.iter().position(|is_right| !is_right) {
        Some(wrong) => Err(format!("decision {wrong} about a successor is wrong")),
        None => Ok(()),
    }
}

#[test]
fn no_procedure_locks_a_member_out_or_lets_a_stranger_in() {
    assert_eq!(check_procedures().and(check_replacement()), Ok(()));
}

#[test]
fn neither_do_random_steps() {
    for seed in support::seeds(0..8) {
        assert_eq!(check_random_steps(seed), Ok(()), "seed {seed}");
    }
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, ProofBug, || check_replacement()
    .and_then(|()| check_procedures())
    .is_err());
