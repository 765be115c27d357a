//! The hosts of a run and their clients, in steps of time.

use super::checks::Checks;
use super::crashes::{CRASH, Crash};
use super::error::text;
use super::host::Host;
use super::host::volume::{LOG_DIRS, SEGMENT_BYTES, Volume};
use crate::config::SimConfig;
use crate::oracle::Violation;
use crate::trace::EventTrace;
use crate::world::rng::Rng;
use crate::world::time::{MILLI, Nanos, SECOND, SkewedClock};
use node::Handle;
use startup::Error;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::oneshot::{self, error::TryRecvError};

pub const HOSTS: usize = 5;
/// Time at which a run begins. All connections count as open since 0.
const BEGIN: Nanos = 10 * SECOND;
/// Step of the clock. Within one, messages go back and forth a few times.
const STEP: Nanos = 100 * MILLI;

pub struct Site {
    pub now: Nanos,
    pub rng: Rng,
    pub hosts: Vec<Host>,
    /// Hosts that cannot reach the others, as bits.
    pub cut: u32,
    /// Time at which the last partition has ended.
    pub healed_at: Nanos,
    pub checks: Checks,
    /// The clock of the backup destinations.
    pub clock: Arc<SkewedClock>,
    /// Files that the operator has saved with `snapshot save`.
    pub snapshots: Vec<PathBuf>,
    pub old_store: Option<OldStore>,
    /// The only crash of the run, if they are not random.
    pub only_crash: Option<Crash>,
    pub trace: EventTrace,
    pub counts: BTreeMap<&'static str, u64>,
    config: SimConfig,
    log_dir: &'static str,
    files: u64,
    // After the hosts, whose files it removes.
    dir: tempfile::TempDir,
}

/// A store that a member had early in the run, which a source with a fault delivers for a repair.
pub struct OldStore {
    pub founding: Option<u128>,
    pub path: PathBuf,
}

impl Site {
    pub fn new(seed: u64) -> io::Result<Site> {
        let mut rng = Rng::new(seed).fork(0x0B);
        let config = SimConfig {
            heartbeat: 100 * MILLI,
            election: 500 * MILLI,
            pre_vote: true,
            snapshot_count: *rng.pick(&[10, 1000]),
            catch_up_entries: 3,
            flush_age: *rng.pick(&[SECOND, 20 * SECOND]),
            segment_bytes: SEGMENT_BYTES,
            corruption_checks: false,
            ..SimConfig::of(seed)
        };
        let mut site = Site {
            now: BEGIN,
            log_dir: rng.pick::<&str>(&LOG_DIRS),
            rng,
            hosts: Vec::new(),
            cut: 0,
            healed_at: 0,
            checks: Checks::default(),
            clock: Arc::new(SkewedClock::new(0, Rng::new(0))),
            snapshots: Vec::new(),
            old_store: None,
            only_crash: None,
            trace: EventTrace::default(),
            counts: BTreeMap::new(),
            config,
            files: 0,
            dir: crate::simulation::scratch()?,
        };
        for number in 0..HOSTS {
            let (volume, rng) = (site.new_volume()?, site.rng.fork(number as u64));
            site.hosts.push(Host::new(number, volume, rng));
            if seed % 4 == 1 {
                site.hosts[number].crashes.remove_links();
            }
        }
        Ok(site)
    }

    pub fn new_path(&mut self) -> PathBuf {
        self.files += 1;
        self.dir.path().join(self.files.to_string())
    }

    pub fn new_volume(&mut self) -> io::Result<Volume> {
        Volume::empty(self.new_path(), self.log_dir)
    }

    pub fn record(&mut self, line: &str) {
        self.trace
            .record(self.now, &line.replace(&*self.dir.path().to_string_lossy(), ""));
    }

    pub fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub fn reaches(&self, from: usize, to: usize) -> bool {
        (self.cut >> from ^ self.cut >> to) & 1 == 0
    }

    pub fn host_at(&self, urls: &[String]) -> Option<usize> {
        self.hosts.iter().position(|host| urls.contains(&host.url))
    }

    /// Stops a host until the operator starts it again.
    pub fn stop(&mut self, host: usize) {
        let kept = *self.rng.pick(&[0, 1, 64]);
        self.hosts[host].kill(kept);
        self.hosts[host].start_at = None;
    }

    /// Starts a host within half a second, unless it runs.
    pub fn start(&mut self, host: usize) {
        self.hosts[host].start_at = Some(self.now + self.rng.below(SECOND / 2));
    }

    pub fn run_for(&mut self, time: Nanos) -> Result<(), Violation> {
        self.run_until(time, |_| false).map(drop)
    }

    /// Runs until a condition holds, for at most `limit`. Returns whether it holds.
    pub fn run_until(
        &mut self,
        limit: Nanos,
        mut holds: impl FnMut(&Site) -> bool,
    ) -> Result<bool, Violation> {
        let end = self.now + limit;
        while !holds(self) {
            if self.now >= end {
                return Ok(false);
            }
            self.step()?;
        }
        Ok(true)
    }

    /// Sends a request of the operator to a member. Returns `None` if it fails or takes long.
    pub fn call<T: Send + 'static, F>(
        &mut self,
        host: usize,
        request: impl FnOnce(Handle) -> F,
    ) -> Result<Option<T>, Violation>
    where
        F: Future<Output = node::Result<T>> + Send + 'static,
    {
        let Some((node, process)) = self.hosts[host].serving().zip(self.hosts[host].process()) else {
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
        self.now += STEP;
        self.clock.set(self.now);
        self.connect();
        self.write();
        if self.now.is_multiple_of(SECOND / 2) {
            self.request_promotions();
        }
        // Few rounds leave work unfinished at the end of a step, which is when the operator acts.
        let mut is_due = [true; HOSTS];
        for _ in 0..*self.rng.pick(&[1, 2, 3, 5, 8]) {
            for (host, is_due) in is_due.iter_mut().enumerate().filter(|(_, is_due)| **is_due) {
                *is_due = self.turn(host)?;
            }
            self.deliver(&mut is_due);
        }
        self.check()
    }

    /// Runs the process of a host. Returns whether it has more to do.
    fn turn(&mut self, number: usize) -> Result<bool, Violation> {
        let (now, host) = (self.now, &mut self.hosts[number]);
        if host.starting.is_none() && host.member.is_none() {
            if host.start_at.is_none_or(|at| at > now) {
                return Ok(false);
            }
            host.begin(now).map_err(text)?;
        }
        let failure = match host.continue_start(now) {
            // The power can also fail after the last operation.
            Some(Ok(_)) if host.crashes.step(None).is_err() => None,
            Some(Ok(started)) => {
                self.check_take_over(number)?;
                let unrepaired = self.check_repair(number)?;
                self.on_started(number, &started);
                let failed = self.hosts[number].run(started, now, &self.config).err();
                // Only the node notices a log that ends before its store.
                self.hosts[number].volume.before_repair = unrepaired.filter(|_| failed.is_some());
                failed
            }
            Some(Err(error)) => Some(error),
            None => None,
        };
        let (host, mut is_busy) = (&mut self.hosts[number], false);
        if let Some(process) = host.machine.process.as_mut().filter(|_| failure.is_none()) {
            let turn = process.run_ready(now, &host.machine.clock, false);
            if turn.write {
                process.finish_write(now, &host.machine.clock);
            }
            if turn.apply {
                process.finish_apply(now, &host.machine.clock);
            }
            is_busy = turn.write || turn.apply;
        }
        if host.crashes.has_struck() {
            host.kill(*self.rng.pick(&[0, 64]));
            host.start_at = Some(now + SECOND);
            self.record(&format!("h{number} stops: {CRASH}"));
            self.after_crash(number)?;
            // etcd's service can still be enabled.
            return self.try_etcd(number).map(|()| false);
        }
        match failure.or_else(|| host.outcome()) {
            Some(error) => self.on_failure(number, &error).map(|()| false),
            None => Ok(is_busy),
        }
    }

    /// Lets the crash of a host take effect on its files.
    pub fn after_crash(&mut self, host: usize) -> Result<(), Violation> {
        self.count("crashes within a step");
        self.hosts[host].crashes.finish(&mut self.rng).map_err(text)?;
        self.check_store_is_kept(host)
    }

    fn on_failure(&mut self, number: usize, error: &Error) -> Result<(), Violation> {
        let message = error.to_string();
        self.record(&format!("h{number} stops: {message:.150}"));
        let Some(outcome) = super::host::stops::outcome(error) else {
            return Err(format!("h{number} has stopped unexpectedly: {message}"));
        };
        self.count(outcome);
        self.check_authority(number, outcome)?;
        match outcome {
            "stops: outvoted" => self.check_outvoted(number)?,
            "stops: corrupt" if !self.hosts[number].volume.is_damaged() => {
                return Err(format!("h{number} has damaged its own files: {message}"));
            }
            _ => {}
        }
        let volume = &self.hosts[number].volume;
        let has_data = volume.has_served || !volume.has_founded;
        if matches!(
            outcome,
            "stops: replaced" | "stops: usurper" | "stops: old site" | "stops: dropped"
        ) && has_data
        {
            // The response that it has yielded to can be from a volume that was replaced a moment ago.
            let is_outdated = self.now <= self.checks.mounted_at + STEP;
            self.hosts[number].volume.yielded_at = Some(self.checks.volume_changes - u64::from(is_outdated));
        }
        let kept = *self.rng.pick(&[0, 64]);
        if self.hosts[number].fail(error, self.now, kept).map_err(text)? {
            self.note_damage(number, false)?;
        }
        Ok(())
    }

    /// Describes every host, for messages.
    pub fn states(&self) -> String {
        let state = |(number, host): (usize, &Host)| {
            let state = match host.node() {
                Some(node) => {
                    let cluster = node.cluster();
                    let members = cluster
                        .members()
                        .map(|it| format!("{} {}", it.id, it.peer_urls.join(",")));
                    let (id, leader, founding) = (node.member_id(), node.leader(), node.founding());
                    let members: Vec<String> = members.collect();
                    format!(
                        "{id}, leader {leader:x?}, applied {}, founding {founding:x?}, {members:?}",
                        node.applied()
                    )
                }
                None if host.starting.is_some() => "starting".to_owned(),
                None => "stopped".to_owned(),
            };
            format!("h{number}: {state}, {:?}", host.flags)
                .replace("http://", "")
                .replace(":2380", "")
        };
        let lines: Vec<String> = self.hosts.iter().enumerate().map(state).collect();
        lines.join("\n")
    }
}
