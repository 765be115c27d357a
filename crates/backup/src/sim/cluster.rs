//! A cluster with a given log, and members that apply it.

use super::store::time_ms;
use crate::applied::state::State;
use crate::machine::{Machine, View};
use crate::{Options, Role};
use std::sync::Arc;
use std::time::Duration;

/// About 120 entries, so that outages overflow the buffer.
const BUFFER_BYTES: usize = 2000;

/// A committed entry.
#[derive(Clone, Copy)]
pub struct Committed {
    pub command: Option<[u8; 8]>,
    pub revision: i64,
    pub at: Duration,
}

pub struct Cluster {
    pub id: u64,
    pub founding: Option<u128>,
    pub options: Options,
    /// The first element stands for the empty log.
    pub log: Vec<Committed>,
    pub members: Vec<Member>,
    pub leader: u64,
    /// The key that members get at their start; 0 for none.
    pub key: u8,
    /// Time at which it is shut down for good.
    pub end: Duration,
}

#[derive(Default)]
pub struct Member {
    pub id: u64,
    pub applied: u64,
    /// Error of its clock.
    pub offset_ms: i64,
    /// It is cut off from the other members until this time.
    pub isolated: Duration,
    /// It has no destination, like a member that runs etcd.
    pub lacks_backup: bool,
    /// Time of its next start, while it is down.
    pub restart: Duration,
    pub process: Option<Process>,
}

pub struct Process {
    pub started: Duration,
    pub state: Arc<State>,
    /// `None` if the task has died.
    pub machine: Option<Machine>,
    /// Last index and time of each applied batch.
    pub batches: Vec<(u64, Duration)>,
    pub is_stopping: bool,
    pub key: u8,
    /// Last time without a leader.
    pub leaderless: Duration,
}

impl Cluster {
    pub fn new(id: u64, founding: Option<u128>, options: Options, members: std::ops::Range<u64>) -> Cluster {
        Cluster {
            id,
            founding,
            options,
            log: vec![Committed {
                command: None,
                revision: 1,
                at: Duration::ZERO,
            }],
            leader: members.start,
            key: 0,
            end: Duration::MAX,
            members: members
                .map(|id| Member {
                    id,
                    ..Member::default()
                })
                .collect(),
        }
    }

    pub fn committed(&self) -> u64 {
        self.log.len() as u64 - 1
    }

    pub fn commit(&mut self, at: Duration, command: Option<u64>) {
        let revision = self.log[self.log.len() - 1].revision + i64::from(command.is_some());
        let command = command.map(u64::to_le_bytes);
        self.log.push(Committed {
            command,
            revision,
            at,
        });
    }

    /// Elects a leader if there is a quorum without one.
    pub fn elect(&mut self, now: Duration) {
        let connected = self.members.iter().filter(|member| member.is_connected(now));
        let connected: Vec<u64> = connected.map(|member| member.id).collect();
        if connected.len() * 2 <= self.members.len() {
            self.leader = 0;
        } else if !connected.contains(&self.leader) {
            self.leader = connected[connected.len() - 1];
            self.commit(now, None);
        }
    }

    /// Starts a member, whose Raft log still has `recovered` applied entries.
    pub fn start(&mut self, now: Duration, at: usize, recovered: u64) {
        let member = &mut self.members[at];
        let state = Arc::new(State::new(BUFFER_BYTES));
        let machine = Machine::new(
            (self.id, member.id),
            self.options.clone(),
            state.clone(),
            Box::new(|_| true),
        );
        member.process = Some(Process {
            started: now,
            state,
            machine: (!member.lacks_backup).then_some(machine),
            batches: Vec::new(),
            is_stopping: false,
            key: self.key,
            leaderless: now,
        });
        let applied = member.applied;
        self.apply(now, at, applied.saturating_sub(recovered) + 1, applied);
    }

    /// Applies entries. If `first` is not the next one, the member has installed a snapshot.
    pub fn apply(&mut self, now: Duration, at: usize, first: u64, last: u64) {
        let member = &mut self.members[at];
        let time_ms = member.time_ms(now);
        let Some(process) = &mut member.process else {
            return;
        };
        for index in first..=last {
            let entry = &self.log[index as usize];
            let entries = [(index, 1, entry.command.as_ref().map(|command| &command[..]))];
            process
                .state
                .append(now - process.started, entries, entry.revision, time_ms);
        }
        member.applied = last;
        process.batches.push((last, now));
    }

    pub fn view(&self, now: Duration, at: usize) -> View {
        let member = &self.members[at];
        let leader = if member.is_connected(now) { self.leader } else { 0 };
        let mut candidates = self
            .members
            .iter()
            .filter(|other| other.id != leader || self.members.len() == 1);
        let rank = candidates
            .position(|other| other.id == member.id)
            .filter(|_| leader != 0);
        View {
            role: rank.map_or(Role::Standby, |rank| Role::Candidate { rank: rank as u32 }),
            leader,
            founding: self.founding,
            applied: member.applied,
            time_ms: member.time_ms(now),
        }
    }
}

impl Member {
    pub fn is_connected(&self, now: Duration) -> bool {
        now >= self.isolated && self.process.as_ref().is_some_and(|process| !process.is_stopping)
    }

    pub fn time_ms(&self, now: Duration) -> u64 {
        time_ms(now).saturating_add_signed(self.offset_ms)
    }
}
