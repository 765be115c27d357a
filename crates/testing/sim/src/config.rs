//! Configuration of a run, chosen by its seed: cluster size, settings, clients and faults.
//!
//! Every run leaves some faults out, so that those that hide others do not always do so (swarm testing).

use crate::host::crashes::Crash;
use crate::plot::Plot;
use crate::world::rng::Rng;
use crate::world::time::{MILLI, Nanos, SECOND};

/// As the faulty member: no request may fail at all.
pub(crate) const NOBODY: usize = usize::MAX;

/// Configuration of a run.
#[derive(Clone, Debug)]
pub struct SimConfig {
    /// Number of initial members.
    pub members: usize,
    /// Number of replicas that are added to them.
    pub replicas: usize,
    /// Heartbeat interval.
    pub heartbeat: Nanos,
    /// Election timeout.
    pub election: Nanos,
    /// PreVote.
    pub pre_vote: bool,
    /// Entries between two compactions of the log.
    pub snapshot_count: u64,
    /// Entries kept for followers that lag behind.
    pub catch_up_entries: u64,
    /// Age at which stores are flushed.
    pub flush_age: Nanos,
    /// Revisions per compaction step.
    pub compaction_batch: usize,
    /// Revisions that the watch hub keeps in memory.
    pub ring_revisions: usize,
    /// Responses that can be queued on a watch stream.
    pub watch_queue: usize,
    /// The interval of checkpoints is so short that leases of three seconds count as long.
    pub lease_checkpoints: bool,
    /// Size of a WAL segment.
    pub segment_bytes: u64,
    /// Number of clients with mixed requests.
    pub clients: u64,
    /// Number of keys.
    pub keys: u64,
    /// Mean time between two calls of a client.
    pub think_time: Nanos,
    /// Time for which faults are injected.
    pub faults_for: Nanos,
    /// Mean time between two faults.
    pub fault_interval: Nanos,
    /// Enabled faults.
    pub faults: FaultKinds,
    /// Probability of losing a message between members.
    pub loss_ppm: u64,
    /// Probability of delivering a raft packet twice.
    pub duplicate_ppm: u64,
    /// Probability of delaying a message.
    pub delay_ppm: u64,
    /// Time added to every message between members.
    pub peer_delay: Nanos,
    /// Number of watch clients.
    pub watchers: u64,
    /// Number of clients that use leases.
    pub lease_clients: u64,
    /// Number of clients that contend for a lock.
    pub lock_clients: u64,
    /// One client compacts.
    pub compactor: bool,
    /// Authentication is on. Users have different permissions, which change.
    pub users: bool,
    /// One client raises and clears the NOSPACE alarm.
    pub alarms: bool,
    /// Corruption checks are enabled, both periodic and after compactions.
    pub corruption_checks: bool,
    /// The memory by which members size the buffers of their logs.
    pub memory_bytes: u64,
    /// Whether followers on which nobody waits hear of commits late, and new watchers catch up without the driver.
    pub saves_wake_ups: bool,
    /// Members retain their log on disk for followers that return.
    pub retains_log: bool,
    /// Members on odd hosts neither offer bound proposals nor save round trips, like etcd and older versions.
    pub older_members: bool,
    /// All faults hit this member. No request at the others may fail.
    pub faulty_member: Option<usize>,
    /// Members have different leader priorities.
    pub priorities: bool,
    /// The members have a continuous backup.
    pub backup: bool,
    /// The course of the run.
    pub plot: Plot,
    /// The only crash of a run with an operator. It counts from the beginning of an action, which is then taken once.
    pub crash: Option<Crash>,
}

/// Faults that a run may inject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultKinds {
    /// Processes are killed; the page cache survives.
    pub kill: bool,
    /// Machines lose power.
    pub power: bool,
    /// All machines lose power at once.
    pub blackout: bool,
    /// Members crash right after sending a vote, and restart at once.
    pub vote_crashes: bool,
    /// Processes are paused.
    pub pause: bool,
    /// Groups of members cannot communicate.
    pub partition: bool,
    /// Messages are lost in one direction only.
    pub one_way: bool,
    /// Disks are slow or stall.
    pub stall: bool,
    /// Writes fail with EIO.
    pub eio: bool,
    /// Disks are full.
    pub full: bool,
    /// Bits flip in the log of one member.
    pub flip: bool,
    /// Clock rates differ, and wall clocks jump.
    pub clocks: bool,
    /// Members are added, promoted and removed.
    pub members: bool,
    /// Leadership is transferred.
    pub transfer: bool,
    /// Members are told that a running leader is down.
    pub suspicion: bool,
    /// Connections lose the messages in flight, and work again at once.
    pub reset: bool,
    /// Syncs or applies take tenths of a second, or the store stalls.
    pub crawl: bool,
}

impl SimConfig {
    /// Returns the configuration of a seed for a run with random faults.
    pub fn of(seed: u64) -> SimConfig {
        let mut rng = Rng::new(seed);
        let members = *rng.pick(&[1, 3, 3, 3, 3, 5]);
        let (heartbeat, election) = *rng.pick(&[
            (100 * MILLI, SECOND),
            (100 * MILLI, SECOND),
            (30 * MILLI, 300 * MILLI),
            (50 * MILLI, 500 * MILLI),
        ]);
        let frequent_snapshots = rng.percent(50);
        let quiet = rng.percent(10);
        let mut on = |percent| !quiet && rng.percent(percent);
        let faults = FaultKinds {
            kill: on(70),
            power: on(60),
            blackout: on(30),
            vote_crashes: on(25),
            pause: on(50),
            partition: on(60),
            one_way: on(40),
            stall: on(40),
            eio: on(25),
            full: on(20),
            flip: on(15),
            clocks: on(40),
            members: on(35),
            transfer: on(40),
            ..FaultKinds::default()
        };
        let noisy = on(60);
        let pre_vote = rng.percent(85);
        let snapshot_count = if frequent_snapshots {
            rng.within(5, 60)
        } else {
            10_000
        };
        let mut config = SimConfig {
            members,
            replicas: 0,
            heartbeat,
            election,
            pre_vote,
            snapshot_count,
            flush_age: (snapshot_count * 20 * MILLI).min(60 * SECOND),
            catch_up_entries: if frequent_snapshots {
                rng.within(2, 40)
            } else {
                5_000
            },
            compaction_batch: *rng.pick(&[3, 10, 100, 1000]),
            ring_revisions: *rng.pick(&[4, 50, 100_000]),
            watch_queue: *rng.pick(&[1, 4, 128]),
            lease_checkpoints: rng.percent(50),
            segment_bytes: *rng.pick(&[4 << 10, 16 << 10, 64 << 10]),
            clients: rng.within(2, 6),
            keys: *rng.pick(&[3, 10, 10, 40]),
            think_time: *rng.pick(&[5 * MILLI, 20 * MILLI, 60 * MILLI]),
            faults_for: rng.within(10, 30) * SECOND,
            fault_interval: rng.within(300, 3000) * MILLI,
            faults,
            loss_ppm: if noisy { rng.below(50_000) } else { 0 },
            duplicate_ppm: if noisy { rng.below(30_000) } else { 0 },
            delay_ppm: if noisy { rng.below(100_000) } else { 0 },
            peer_delay: 0,
            watchers: rng.within(1, 4),
            lease_clients: rng.within(0, 3),
            lock_clients: *rng.pick(&[0, 0, 2, 3]),
            compactor: rng.percent(60),
            users: rng.percent(30),
            alarms: rng.percent(15),
            corruption_checks: rng.percent(30),
            memory_bytes: u64::MAX,
            saves_wake_ups: false,
            retains_log: false,
            older_members: rng.percent(20),
            faulty_member: None,
            priorities: false,
            backup: false,
            plot: Plot::Faults,
            crash: None,
        };
        // A stream of its own keeps the other choices of a seed.
        let mut later = Rng::new(config.faults_for ^ config.fault_interval);
        config.faults.crawl = !quiet && later.percent(30);
        config.priorities = later.percent(20);
        config.peer_delay = *later.pick(&[0, 0, MILLI, 4 * MILLI]);
        config.faults.suspicion = !quiet && rng.percent(40);
        config.faults.reset = !quiet && rng.percent(40);
        match rng.percent(15) {
            true => config.with_one_faulty_member(),
            false => config,
        }
    }

    /// Returns a configuration with replicas, which are then the only new members.
    pub fn with_replicas(self, replicas: usize) -> SimConfig {
        SimConfig {
            replicas,
            faults: FaultKinds {
                members: false,
                flip: false,
                ..self.faults
            },
            ..self
        }
    }

    /// Returns a configuration in which only the first member has faults, and the others can always form a quorum.
    pub fn with_one_faulty_member(self) -> SimConfig {
        SimConfig {
            members: self.members.max(3),
            pre_vote: true,
            // A healthy member that needs a snapshot cannot know the outcome of its writes.
            catch_up_entries: 5_000,
            faults: FaultKinds {
                blackout: false,
                vote_crashes: false,
                members: false,
                clocks: false,
                ..self.faults
            },
            loss_ppm: 0,
            delay_ppm: 0,
            older_members: false,
            // The renewal of a lease with a checkpoint waits for the store of the leader, which may be the faulty member.
            lease_checkpoints: false,
            faulty_member: Some(0),
            ..self
        }
    }

    pub(crate) fn has_operator(&self) -> bool {
        matches!(self.plot, Plot::Operator(_))
    }

    pub(crate) fn is_scenario(&self) -> bool {
        matches!(self.plot, Plot::Scenario(_))
    }

    pub(crate) fn is_older(&self, host: usize) -> bool {
        self.older_members && host % 2 == 1
    }

    pub(crate) fn learners_max(&self) -> usize {
        if self.has_operator() {
            2
        } else {
            self.replicas.max(1)
        }
    }

    /// Returns the time between two turns of an idle process. Its timers can be late by as much. An operator waits a lot.
    pub(crate) fn turn_interval(&self) -> Nanos {
        if self.has_operator() {
            50 * MILLI
        } else {
            10 * MILLI
        }
    }

    /// Returns whether the first leader must lead to the end: one member suspects it wrongly, and nothing else happens.
    pub(crate) fn keeps_leader(&self) -> bool {
        let suspicion_only = FaultKinds {
            suspicion: true,
            ..FaultKinds::default()
        };
        self.faulty_member.is_some() && self.faults == suspicion_only && !self.priorities
    }
}
