//! Machines with data directories, on which the real [`Founder`] decides.
//!
//! Raft is reduced to its guarantee: a voter with the longest log of a majority appends an entry, and copies its log to
//! the members that accept its calls. This destroys a log of another history, as raft would.

use founding::{EMPTY_REVISION, Founder, FoundingId, Quorum, Record, Stage, Start, Status, View};
use std::collections::BTreeMap;
use std::time::Duration;
use support::SplitMix64;

/// Machines 0 to 2 are the initial members, whose IDs are 1 to 3 in every founding.
pub const MACHINES: usize = 5;
pub const INITIAL: usize = 3;
const CLUSTER: u64 = 7;

pub type Verdict = Result<(), String>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Entry {
    /// The data of a restored snapshot, by its revision.
    Snapshot(i64),
    Publish(u64),
    Write(u64),
    Add {
        member: u64,
        machine: usize,
        votes: bool,
    },
    Remove(u64),
    /// Removes all other members. The number distinguishes repetitions.
    Force(u64, usize, u64),
}

#[derive(Clone, Debug)]
pub struct Directory {
    pub member: u64,
    pub log: Vec<Entry>,
    pub record: Option<Record>,
}

#[derive(Clone, Copy)]
pub struct Member {
    pub machine: usize,
    pub votes: bool,
    pub has_published: bool,
}

pub struct Process {
    /// `None` for etcd or an earlier version.
    pub founder: Option<Founder>,
    started: Duration,
    is_ready: bool,
    /// Whether a member that is not an initial one has called this new member.
    was_called: bool,
}

#[derive(Default)]
pub struct Machine {
    pub directory: Option<Directory>,
    /// Directories that are not mounted.
    pub shelf: Vec<Directory>,
    pub process: Option<Process>,
}

struct Message {
    from: usize,
    to: usize,
    /// The member that the caller expects at the called machine.
    called: u64,
    status: Status,
    is_response: bool,
}

pub struct World {
    pub random: SplitMix64,
    pub machines: [Machine; MACHINES],
    pub quorum: Quorum,
    /// Probability in percent of a lost message, and of a crash before a record is durable.
    pub faults: u64,
    /// Members that have stopped because they were outvoted.
    pub stops: u64,
    now: Duration,
    network: Vec<Message>,
}

impl Directory {
    pub fn members(&self) -> BTreeMap<u64, Member> {
        let new = |machine, votes| Member {
            machine,
            votes,
            has_published: false,
        };
        let mut members: BTreeMap<_, _> = (0..INITIAL).map(|n| (n as u64 + 1, new(n, true))).collect();
        for entry in &self.log {
            match *entry {
                Entry::Publish(member) => {
                    members.entry(member).and_modify(|it| it.has_published = true);
                }
                Entry::Add {
                    member,
                    machine,
                    votes,
                } => drop(members.insert(member, new(machine, votes))),
                Entry::Remove(member) => drop(members.remove(&member)),
                Entry::Force(member, machine, _) => members = [(member, new(machine, true))].into(),
                Entry::Snapshot(_) | Entry::Write(_) => {}
            }
        }
        members
    }

    pub fn id(&self) -> Option<FoundingId> {
        self.record.as_ref()?.stage.id()
    }

    fn has_history(&self) -> bool {
        self.log.iter().any(|entry| !matches!(entry, Entry::Snapshot(_)))
    }

    fn view(&self, is_ready: bool) -> View {
        let members = self.members();
        let voters = members.iter().filter(|(_, member)| member.votes);
        View {
            members: members.iter().map(|(id, it)| (*id, it.has_published)).collect(),
            voters: voters.map(|(id, _)| (*id, Vec::new())).collect(),
            revision: match self.log.first() {
                Some(Entry::Snapshot(revision)) => *revision,
                _ => EMPTY_REVISION,
            },
            is_ready,
        }
    }
}

impl Process {
    fn stage(&self) -> Option<Stage> {
        self.founder.as_ref().map(|founder| founder.record().stage)
    }
}

impl World {
    pub fn new(seed: u64) -> World {
        let mut random = SplitMix64(seed);
        World {
            quorum: random.pick(&[Quorum::Majority, Quorum::All]),
            faults: random.pick(&[0, 5, 20]),
            random,
            machines: Default::default(),
            stops: 0,
            now: Duration::ZERO,
            network: Vec::new(),
        }
    }

    pub fn running(&self, machine: usize) -> Option<(&Directory, &Process)> {
        let machine = &self.machines[machine];
        machine.directory.as_ref().zip(machine.process.as_ref())
    }

    pub fn directories(&self) -> impl Iterator<Item = &Directory> {
        self.machines
            .iter()
            .flat_map(|it| it.directory.iter().chain(&it.shelf))
    }

    pub fn random_id(&mut self) -> u128 {
        u128::from(self.random.next()) << 64
    }

    /// Starts a stopped machine with its usual settings. An initial member without a directory founds a cluster.
    pub fn restart(&mut self, machine: usize, is_earlier_program: bool) {
        let start = match &self.machines[machine].directory {
            _ if self.machines[machine].process.is_some() => return,
            Some(directory) => Start::Restart {
                has_history: directory.has_history(),
            },
            None if machine < INITIAL => {
                self.create(machine, machine as u64 + 1, Vec::new());
                Start::Found
            }
            None => return,
        };
        self.start(machine, (!is_earlier_program).then_some(start));
    }

    pub fn create(&mut self, machine: usize, member: u64, log: Vec<Entry>) {
        self.machines[machine].directory = Some(Directory {
            member,
            log,
            record: None,
        });
    }

    /// Starts a process, which runs an earlier program if there is no `start`.
    pub fn start(&mut self, machine: usize, start: Option<Start<'_>>) {
        let (number, random) = (self.random.next(), self.random_id());
        let machine = &mut self.machines[machine];
        let directory = machine.directory.as_mut().unwrap();
        let founder = start.map(|start| {
            let record = Record::at_start(
                directory.record.take(),
                (CLUSTER, directory.member),
                start,
                number,
            );
            let founder = Founder::new(record, directory.view(false), self.quorum, random);
            directory.record = Some(founder.record().clone());
            founder
        });
        machine.process = Some(Process {
            founder,
            started: self.now,
            is_ready: false,
            was_called: false,
        });
    }

    /// Lets some time pass, and takes one step of a process or of the network.
    pub fn step(&mut self) -> Verdict {
        self.now += Duration::from_millis(self.random.below(60));
        let machine = self.random.below(MACHINES as u64) as usize;
        match self.random.below(10) {
            0..=2 => self.tick(machine),
            3 => self.lead(machine, None).map(drop),
            _ if self.network.is_empty() => Ok(()),
            _ => {
                let index = self.random.below(self.network.len() as u64);
                let message = self.network.swap_remove(index as usize);
                match self.random.percent(self.faults) {
                    true => Ok(()),
                    false => self.deliver(message),
                }
            }
        }
    }

    fn tick(&mut self, from: usize) -> Verdict {
        let status = self.decide(from, Founder::tick)?;
        let Some((directory, process)) = self.running(from) else {
            return Ok(());
        };
        let (caller, stage) = (directory.member, process.stage());
        let members: Vec<_> = directory.members().into_iter().collect();
        let (called, Member { machine: to, .. }) = self.random.pick(&members);
        if to == from {
            return Ok(());
        }
        if let Some(status) = status {
            self.network.push(Message {
                from,
                to,
                called,
                status,
                is_response: false,
            });
        }
        if stage != Some(Stage::New)
            && let Some(process) = &mut self.machines[to].process
            && let Some(founder) = &mut process.founder
        {
            process.was_called |= founder.record().is_empty() && caller > INITIAL as u64;
            founder.on_call(caller);
        }
        Ok(())
    }

    fn deliver(&mut self, message: Message) -> Verdict {
        let Message {
            from,
            to,
            called,
            status,
            is_response,
        } = message;
        if is_response {
            return self
                .decide(to, |founder, now| founder.on_response(called, status, now))
                .map(drop);
        }
        let response = match self.running(to) {
            Some((directory, Process { founder: None, .. })) if status.record.stage == Stage::New => {
                let ids = (CLUSTER, directory.member);
                Some(Status::of_earlier_program(ids, directory.view(false).members))
            }
            _ => self.decide(to, |founder, now| founder.on_status(status, now))?,
        };
        if let Some(status) = response {
            self.network.push(Message {
                from: to,
                to: from,
                called,
                status,
                is_response: true,
            });
        }
        Ok(())
    }

    /// Passes an event to a founder, and stores its record. Returns its status unless the process has ended.
    fn decide(
        &mut self,
        index: usize,
        event: impl FnOnce(&mut Founder, Duration),
    ) -> Result<Option<Status>, String> {
        let machine = &mut self.machines[index];
        let (Some(directory), Some(process)) = (&mut machine.directory, &mut machine.process) else {
            return Ok(None);
        };
        let Some(founder) = &mut process.founder else {
            return Ok(None);
        };
        let before = founder.record().clone();
        founder.set_view(directory.view(process.is_ready));
        event(founder, self.now - process.started);
        let (status, is_outvoted) = (founder.status().clone(), founder.outvoted_by().is_some());
        let record = &status.record;
        if process.was_called && before.is_empty() && before.accepted != record.accepted {
            return Err(format!(
                "machine {index} founds a cluster although a standby has called"
            ));
        }
        if before.stage.id().is_some() && before.stage != record.stage {
            return Err(format!("machine {index} has changed its ID"));
        }
        if *record != before && self.random.percent(self.faults) {
            machine.process = None;
            return Ok(None);
        }
        directory.record = Some(record.clone());
        if is_outvoted {
            machine.process = None;
            self.stops += 1;
            return self.check_stop(index).map(|()| None);
        }
        Ok(Some(status))
    }

    /// Checks that a member does not stop while a majority of its voters has never had another directory.
    fn check_stop(&self, index: usize) -> Verdict {
        let own = self.machines[index].directory.as_ref().unwrap();
        let mut voters = own.members();
        voters.retain(|_, member| member.votes);
        let is_healthy = |member: &&Member| {
            let machine = &self.machines[member.machine];
            let id = machine.directory.as_ref().and_then(Directory::id);
            machine.shelf.is_empty() && id.is_some() && id == own.id()
        };
        match voters.values().filter(is_healthy).count() > voters.len() / 2 {
            true => Err(format!("machine {index} has stopped in a healthy majority")),
            false => Ok(()),
        }
    }

    /// Commits an entry if the machine can lead. Without `entry`, it publishes a member or writes.
    pub fn lead(&mut self, leader: usize, entry: Option<Entry>) -> Result<bool, String> {
        let lost: Vec<bool> = (0..MACHINES).map(|_| self.random.percent(self.faults)).collect();
        let write = Entry::Write(self.random.next());
        let Some((own, process)) = self.running(leader) else {
            return Ok(false);
        };
        let members = own.members();
        let accepts = |id: u64, machine: usize| {
            self.running(machine).is_some_and(|(directory, theirs)| {
                let accepts = theirs.stage().is_none_or(|stage| stage.accepts(process.stage()));
                directory.member == id && accepts && directory.log.len() <= own.log.len() && !lost[machine]
            })
        };
        let mut followers = members.clone();
        followers.retain(|id, member| accepts(*id, member.machine));
        let votes = |members: &BTreeMap<u64, Member>| members.values().filter(|it| it.votes).count();
        if !followers.get(&own.member).is_some_and(|it| it.votes) || votes(&followers) <= votes(&members) / 2
        {
            return Ok(false);
        }
        let is_waiting = |member: &Member| self.running(member.machine).is_some_and(|(_, it)| !it.is_ready);
        let waiting = followers.iter().find(|(_, member)| is_waiting(member));
        let entry = entry
            .or(waiting.map(|(id, _)| Entry::Publish(*id)))
            .unwrap_or(write);
        let mut log = own.log.clone();
        log.push(entry);
        for (id, member) in followers {
            let machine = &mut self.machines[member.machine];
            let directory = machine.directory.as_mut().unwrap();
            let begins_alike = match log[0] {
                // A leader does not send the data with which it was restored to an initial member.
                Entry::Snapshot(_) => id > INITIAL as u64 || !directory.log.is_empty(),
                _ => true,
            };
            if !log.starts_with(&directory.log) || !begins_alike {
                return Err(format!(
                    "machine {leader} overwrites the data of machine {}",
                    member.machine
                ));
            }
            directory.log.clone_from(&log);
            machine.process.as_mut().unwrap().is_ready |= entry == Entry::Publish(id);
        }
        Ok(true)
    }

    /// Checks that no two histories share an ID.
    pub fn check_identities(&self) -> Verdict {
        for a in self.directories().filter(|it| it.id().is_some()) {
            for b in self.directories().filter(|it| it.id() == a.id()) {
                if !a.log.starts_with(&b.log) && !b.log.starts_with(&a.log) {
                    return Err(format!("two histories share an ID:\n{a:?}\n{b:?}"));
                }
            }
        }
        Ok(())
    }
}
