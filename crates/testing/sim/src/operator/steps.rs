//! The operator's view of a run: steps of time, after each of which its checks look at all hosts.

use super::checks::Checks;
use crate::oracle::Violation;
use crate::simulation::{Simulation, Transition};
use crate::world::time::{MILLI, Nanos, SECOND};
use node::Handle;
use startup::Error;
use std::path::PathBuf;
use tokio::sync::oneshot::{self, error::TryRecvError};

pub(super) const HOSTS: usize = 5;
const STEP: Nanos = 100 * MILLI;

pub(crate) struct Operator<'a> {
    pub sim: &'a mut Simulation,
    /// Time at which the last partition has ended.
    pub healed_at: Nanos,
    pub checks: Checks,
    /// Files that the operator has saved with `snapshot save`.
    pub snapshots: Vec<PathBuf>,
}

impl Operator<'_> {
    /// Stops a host until the operator starts it again.
    pub(crate) fn stop(&mut self, host: usize) {
        self.sim.crash(host, false);
    }

    /// Starts a host within half a second, unless it runs.
    pub(crate) fn start(&mut self, host: usize) {
        let delay = self.sim.rng.below(SECOND / 2);
        self.sim.start_in(host, delay);
    }

    /// Replaces all partitions by one between some hosts, which are given as bits, and the others.
    pub(crate) fn cut_off(&mut self, hosts: u32) {
        self.heal();
        let pairs = (0..HOSTS).flat_map(|one| (0..HOSTS).map(move |other| (one, other)));
        for (one, other) in pairs.filter(|(one, other)| (hosts >> one ^ hosts >> other) & 1 == 1) {
            self.sim.net.cut(one, other);
        }
    }

    pub(crate) fn heal(&mut self) {
        if self.sim.net.is_cut() {
            self.healed_at = self.sim.now;
            self.sim.net.heal(self.sim.now);
        }
    }

    pub(crate) fn run_for(&mut self, time: Nanos) -> Result<(), Violation> {
        self.run_until(time, |_| false).map(drop)
    }

    /// Runs until a condition holds, for at most `limit`. Returns whether it holds.
    pub(crate) fn run_until(
        &mut self,
        limit: Nanos,
        mut holds: impl FnMut(&Operator) -> bool,
    ) -> Result<bool, Violation> {
        let end = self.sim.now + limit;
        while !holds(self) {
            if self.sim.now >= end {
                return Ok(false);
            }
            self.step()?;
        }
        Ok(true)
    }

    /// Sends a request of the operator to a member. Returns `None` if it fails or takes long.
    pub(crate) fn call<T: Send + 'static, F>(
        &mut self,
        host: usize,
        request: impl FnOnce(Handle) -> F,
    ) -> Result<Option<T>, Violation>
    where
        F: Future<Output = node::Result<T>> + Send + 'static,
    {
        let Some((node, process)) = self.sim.hosts[host].serving().zip(self.sim.hosts[host].process()) else {
            return Ok(None);
        };
        let (request, (sender, mut response)) = (request(node.clone()), oneshot::channel());
        process.spawn(async move { drop(sender.send(request.await)) });
        let mut result = Err(TryRecvError::Empty);
        self.run_until(2 * SECOND, |_| {
            result = response.try_recv();
            !matches!(result, Err(TryRecvError::Empty))
        })?;
        Ok(result.ok().and_then(Result::ok))
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.write();
        if (self.sim.now / STEP).is_multiple_of(5) {
            self.sim.request_promotions();
        }
        self.advance(STEP)?;
        self.check()
    }

    /// Runs for a part of a step.
    pub(crate) fn advance(&mut self, time: Nanos) -> Result<(), Violation> {
        let until = self.sim.now + time;
        while let Some((host, transition)) = self.sim.advance(until)? {
            let has_crashed = matches!(transition, Transition::Crashed);
            self.check_writes()?;
            match &transition {
                Transition::Started(started) => {
                    self.check_take_over(host)?;
                    self.check_force(host, started)?;
                    self.on_started(host, started);
                    // A promotion has its own checks.
                    if started.is_forced && self.sim.hosts[host].flags.force {
                        self.expect_raise(host, false);
                    }
                }
                Transition::Failed(error) => self.on_failure(host, error)?,
                Transition::Crashed => {}
            }
            self.sim.carry_out(host, transition)?;
            if has_crashed {
                // etcd's service can still be enabled.
                self.try_etcd(host)?;
            }
        }
        Ok(())
    }

    fn on_failure(&mut self, number: usize, error: &Error) -> Result<(), Violation> {
        let message = error.to_string();
        if self.sim.hosts[number].volume.disk.has_lost_power() {
            return Ok(());
        }
        let Some(outcome) = super::stops::outcome(error) else {
            return Err(format!("h{number} has stopped unexpectedly: {message}"));
        };
        self.sim.count(outcome);
        self.check_authority(number, outcome)?;
        self.check_quorum_stays(number, outcome)?;
        if outcome == "stops: corrupt" && !self.sim.hosts[number].volume.is_damaged() {
            return Err(format!("h{number} has damaged its own files: {message}"));
        }
        let volume = &self.sim.hosts[number].volume;
        let has_data = volume.has_served || !volume.has_founded;
        if matches!(
            outcome,
            "stops: replaced" | "stops: usurper" | "stops: old site" | "stops: dropped"
        ) && has_data
        {
            // The response that it has yielded to can be from a volume that was replaced a moment ago.
            let is_outdated = self.sim.now <= self.checks.mounted_at + STEP;
            self.sim.hosts[number].volume.yielded_at =
                Some(self.checks.volume_changes - u64::from(is_outdated));
        }
        Ok(())
    }
}
