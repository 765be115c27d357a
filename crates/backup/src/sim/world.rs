//! Clusters and one destination, in steps of simulated time.

use super::checks::Checks;
use super::cluster::Cluster;
use super::faults::Conditions;
use super::requests::Request;
use super::store::Store;
use crate::Options;
use crate::machine::Action;
use std::sync::LazyLock;
use std::time::Duration;
use support::SplitMix64;

/// A violated rule.
pub(crate) type Checked<T = ()> = Result<T, String>;
/// Positions of a cluster and of a member in it.
pub(crate) type Who = (usize, usize);

pub(crate) struct World {
    pub(crate) random: SplitMix64,
    pub(crate) now: Duration,
    pub(crate) step: Duration,
    pub(crate) clusters: Vec<Cluster>,
    pub(crate) store: Store,
    pub(crate) requests: Vec<Request>,
    pub(crate) conditions: Conditions,
    pub(crate) checks: Checks,
    /// Probability of a write in each step.
    pub(crate) write_percent: u64,
    /// The destination refuses to replace an object, even after the faults have ended.
    pub(crate) forbids_overwriting: bool,
}

pub(crate) fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

impl World {
    pub(crate) fn new(seed: u64, size: u64, founding: Option<u128>, options: Options) -> World {
        let mut world = World {
            random: SplitMix64(seed),
            now: Duration::ZERO,
            step: (options.interval / 2).min(seconds(1)),
            clusters: vec![Cluster::new(7, founding, options, 1..size + 1)],
            store: Store::default(),
            requests: Vec::new(),
            conditions: Conditions::default(),
            checks: Checks::default(),
            write_percent: 50,
            forbids_overwriting: false,
        };
        world.clusters[0].commit(Duration::ZERO, Some(seed));
        world
    }

    pub(crate) fn trace(&self, event: impl FnOnce() -> String) {
        static IS_ON: LazyLock<bool> = LazyLock::new(|| std::env::var_os("BACKUP_TRACE").is_some());
        if *IS_ON {
            println!("{:?} {}", self.now, event());
        }
    }

    pub(crate) fn everyone(&self) -> Vec<Who> {
        let clusters = self.clusters.iter().enumerate();
        clusters
            .flat_map(|(at, cluster)| (0..cluster.members.len()).map(move |member| (at, member)))
            .collect()
    }

    pub(crate) fn run(&mut self, time: Duration) -> Checked {
        let end = self.now + time;
        while self.now < end {
            self.step()?;
        }
        Ok(())
    }

    pub(crate) fn step(&mut self) -> Checked {
        self.now += self.step;
        if self.clusters.get(1).is_some_and(|second| second.end <= self.now) {
            self.halt(1, Duration::MAX);
        }
        let (now, random) = (self.now, &mut self.random);
        for cluster in &mut self.clusters {
            for at in 0..cluster.members.len() {
                if cluster.members[at].process.is_none()
                    && (cluster.members[at].restart..cluster.end).contains(&now)
                {
                    cluster.start(now, at, random.pick(&[0, 3, 100, 100]));
                }
            }
            cluster.elect(now);
            if cluster.leader != 0 && random.percent(self.write_percent) {
                cluster.commit(now, Some(random.next()));
            }
            for at in 0..cluster.members.len() {
                let (member, last) = (&cluster.members[at], cluster.committed());
                if member.is_connected(now) && member.applied < last {
                    let installs = self.conditions.installs_snapshots && last > member.applied + 5;
                    cluster.apply(
                        now,
                        at,
                        if installs { last + 1 } else { member.applied + 1 },
                        last,
                    );
                }
            }
        }
        for who in self.everyone() {
            self.poll(who);
        }
        // A response lets its member poll again, so that fast requests follow each other within a step.
        for round in 0.. {
            if !self.serve()? {
                break;
            }
            if round == 200 {
                return Err("a member sends requests without a pause".to_owned());
            }
        }
        self.check_step()
    }

    pub(crate) fn poll(&mut self, who: Who) {
        let view = self.clusters[who.0].view(self.now, who.1);
        let Some(process) = &mut self.clusters[who.0].members[who.1].process else {
            return;
        };
        if view.leader == 0 {
            process.leaderless = self.now;
        }
        let Some(machine) = &mut process.machine else {
            return;
        };
        // The members change with every hundredth entry.
        machine.set_members(Some(vec![(view.applied / 100) as u8].into()));
        let actions = machine.poll(self.now - process.started, view);
        let stop_result = machine.stop_result();
        for action in actions {
            match action {
                Action::Start(lane, operation) => self.send(who, lane, operation),
                Action::Cancel(lane) => self.abandon(who, Some(lane)),
            }
        }
        if let Some(result) = stop_result {
            self.checks.has_warned_at_stop |= result.is_err();
            self.kill(who);
        }
    }

    /// Ends a process. Its requests can still take effect.
    pub(crate) fn kill(&mut self, who: Who) {
        self.clusters[who.0].members[who.1].process = None;
        self.abandon(who, None);
        self.checks.failed_merges.retain(|(member, _)| *member != who);
    }

    /// Stops a member in order.
    pub(crate) fn stop(&mut self, who: Who) {
        let Some(process) = &mut self.clusters[who.0].members[who.1].process else {
            return;
        };
        match &mut process.machine {
            Some(_) if process.is_stopping => {}
            Some(machine) => {
                machine.stop(self.now - process.started);
                process.is_stopping = true;
            }
            None => self.kill(who),
        }
    }

    /// Returns the members of a cluster that report that they upload.
    pub(crate) fn uploaders(&self, cluster: usize) -> Vec<usize> {
        let members = self.clusters[cluster].members.iter().enumerate();
        let running = members.filter_map(|(at, member)| Some((at, member.process.as_ref()?)));
        running
            .filter(|(_, process)| process.state.health.lock().is_uploading)
            .map(|(at, _)| at)
            .collect()
    }
}
