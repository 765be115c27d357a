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
pub(crate) struct Committed {
    pub(crate) command: Option<[u8; 8]>,
    pub(crate) revision: i64,
    pub(crate) at: Duration,
}

pub(crate) struct Cluster {
    pub(crate) id: u64,
    pub(crate) founding: Option<u128>,
    pub(crate) options: Options,
    /// The first element stands for the empty log.
    pub(crate) log: Vec<Committed>,
    pub(crate) members: Vec<Member>,
    pub(crate) leader: u64,
    /// The key that members get at their start; 0 for none.
    pub(crate) key: u8,
    /// Time at which it is shut down for good.
    pub(crate) end: Duration,
}

#[derive(Default)]
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) applied: u64,
    /// Error of its clock.
    pub(crate) offset_ms: i64,
    /// It is cut off from the other members until this time.
    pub(crate) isolated: Duration,
    /// It has no destination, like a member that runs etcd.
    pub(crate) lacks_backup: bool,
    /// Time of its next start, while it is down.
    pub(crate) restart: Duration,
    pub(crate) process: Option<Process>,
}

pub(crate) struct Process {
    pub(crate) started: Duration,
    pub(crate) state: Arc<State>,
    /// `None` if the task has died.
    pub(crate) machine: Option<Machine>,
    /// Last index and time of each applied batch.
    pub(crate) batches: Vec<(u64, Duration)>,
    pub(crate) is_stopping: bool,
    pub(crate) key: u8,
    /// Last time without a leader.
    pub(crate) leaderless: Duration,
}

impl Cluster {
    pub(crate) fn new(
        id: u64,
        founding: Option<u128>,
        options: Options,
        members: std::ops::Range<u64>,
    ) -> Cluster {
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

    pub(crate) fn committed(&self) -> u64 {
        self.log.len() as u64 - 1
    }

    pub(crate) fn commit(&mut self, at: Duration, command: Option<u64>) {
        let revision = self.log[self.log.len() - 1].revision + i64::from(command.is_some());
        let command = command.map(u64::to_le_bytes);
        self.log.push(Committed {
            command,
            revision,
            at,
        });
    }

    /// Elects a leader if there is a quorum without one.
    pub(crate) fn elect(&mut self, now: Duration) {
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
    pub(crate) fn start(&mut self, now: Duration, at: usize, recovered: u64) {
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
    pub(crate) fn apply(&mut self, now: Duration, at: usize, first: u64, last: u64) {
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

    pub(crate) fn view(&self, now: Duration, at: usize) -> View {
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
    pub(crate) fn is_connected(&self, now: Duration) -> bool {
        now >= self.isolated && self.process.as_ref().is_some_and(|process| !process.is_stopping)
    }

    pub(crate) fn time_ms(&self, now: Duration) -> u64 {
        time_ms(now).saturating_add_signed(self.offset_ms)
    }
}
