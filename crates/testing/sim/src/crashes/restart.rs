//! Restarts members from crash images and checks the recovered state.

use super::recorder::{Promised, copy_tree};
use crate::config::SimConfig;
use crate::oracle::{Digests, Violation};
use crate::world::disk::Disk;
use crate::world::process::{NodeSetup, Process};
use crate::world::rng::Rng;
use crate::world::store::{AppliedDigest, Stores};
use crate::world::time::{Nanos, SkewedClock};
use crate::world::transport::Outbox;
use node::Bootstrap;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use tempfile::TempDir;
use wal::MemoryDir;

/// Capacity of the queue of images.
const WAITING_MAX: usize = 64;

/// Number of turns within which a member without peers must have recovered.
const TURNS_MAX: u64 = 100;

/// Member as a power failure has left it.
pub(crate) struct Image {
    /// Number of its host.
    pub host: usize,
    /// Bootstrap options of the member.
    pub bootstrap: Bootstrap,
    /// Time of the power failure.
    pub now: Nanos,
    /// Files of the raft log.
    pub disk: MemoryDir,
    /// Stores.
    pub stores: Arc<Stores>,
    /// Directory.
    pub dir: Arc<TempDir>,
    /// State that other members rely on.
    pub promised: Promised,
    /// Applied index, up to which clients may have received responses.
    pub applied: u64,
    /// Description for messages.
    pub description: String,
    /// Source of random numbers.
    pub rng: Rng,
    /// Whether the directory could be copied.
    pub copied: Result<(), String>,
}

/// Results of all restarts.
#[derive(Default, Debug)]
pub(crate) struct Findings {
    /// Number of restarts.
    pub restarts: u64,
    /// Number of entries applied again.
    pub replayed: u64,
    /// States after each entry, for comparison with those of the run, and the image that first showed each.
    states: BTreeMap<u64, (AppliedDigest, String)>,
    violation: Option<Violation>,
}

impl Findings {
    /// Checks that no restart failed, and that every recovered state also occurred in the run.
    pub(crate) fn check(&self, digests: &Digests) -> Result<(), Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        for (index, ((_, digest), description)) in &self.states {
            match digests.digest(*index) {
                Some(expected) if expected == *digest => {}
                other => {
                    return Err(format!(
                        "{description}: state digest after entry {index} is {digest:x?}, but {other:x?} in the run"
                    ));
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, description: &str, result: RestartResult) {
        self.replayed += result.replayed;
        for applied_digest in result.states {
            let known = self
                .states
                .entry(applied_digest.0)
                .or_insert_with(|| (applied_digest, description.to_owned()));
            if known.0 != applied_digest && self.violation.is_none() {
                self.violation = Some(format!(
                    "{description} and {} have different states after entry {}: {:x?} and {:x?}",
                    known.1, applied_digest.0, applied_digest.1, known.0.1
                ));
            }
        }
    }
}

/// Threads that restart members.
pub(crate) struct RestartWorkers {
    images: SyncSender<Image>,
    workers: Vec<JoinHandle<()>>,
    findings: Arc<Mutex<Findings>>,
}

impl RestartWorkers {
    /// Starts one thread per processor.
    pub(crate) fn start(config: &SimConfig) -> RestartWorkers {
        let (images, waiting) = sync_channel(WAITING_MAX);
        let waiting = Arc::new(Mutex::new(waiting));
        let findings = Arc::new(Mutex::new(Findings::default()));
        let failed = Arc::new(AtomicBool::new(false));
        let count = std::thread::available_parallelism().map_or(1, usize::from);
        let workers = (0..count).map(|_| {
            let (config, waiting, findings) = (config.clone(), waiting.clone(), findings.clone());
            let failed = failed.clone();
            std::thread::spawn(move || work(&config, &waiting, &findings, &failed))
        });
        RestartWorkers {
            images,
            workers: workers.collect(),
            findings,
        }
    }

    /// Returns the sender for images.
    pub(crate) fn sender(&self) -> SyncSender<Image> {
        self.images.clone()
    }

    /// Waits until all images are checked. All senders must have been dropped.
    pub(crate) fn finish(self) -> Findings {
        drop(self.images);
        for worker in self.workers {
            let _ = worker.join();
        }
        std::mem::take(&mut *self.findings.lock())
    }
}

fn work(
    config: &SimConfig,
    waiting: &Mutex<Receiver<Image>>,
    findings: &Mutex<Findings>,
    failed: &AtomicBool,
) {
    loop {
        let Ok(image) = waiting.lock().recv() else {
            return;
        };
        if failed.load(Ordering::Relaxed) {
            continue;
        }
        let description = image.description.clone();
        let result = catch_unwind(AssertUnwindSafe(|| image.restart(config)));
        let result = result.unwrap_or_else(|_| Err("panic".to_owned()));
        let mut findings = findings.lock();
        findings.restarts += 1;
        match result {
            Ok(result) => findings.add(&description, result),
            Err(violation) if findings.violation.is_none() => {
                findings.violation = Some(format!("{description}: {violation}"));
            }
            Err(_) => {}
        }
        failed.store(findings.violation.is_some(), Ordering::Relaxed);
    }
}

/// Result of one restart.
struct RestartResult {
    states: Vec<AppliedDigest>,
    replayed: u64,
}

impl Image {
    fn restart(self, config: &SimConfig) -> Result<RestartResult, Violation> {
        self.copied.clone()?;
        let dir = self.dir.path().parent().map(|root| {
            tempfile::Builder::new()
                .prefix("quorate-restart-")
                .tempdir_in(root)
        });
        let Some(Ok(dir)) = dir else {
            return Err("cannot create a directory".to_owned());
        };
        copy_tree(self.dir.path(), dir.path()).map_err(|error| error.to_string())?;
        let setup = NodeSetup {
            host: self.host,
            incarnation: 0,
            bootstrap: self.bootstrap.clone(),
            dir: dir.path().to_owned(),
            disk: Disk::with_files(self.disk.clone()),
            stores: self.stores.clone(),
            clock: Arc::new(SkewedClock::new(self.now, self.rng.clone())),
        };
        let mut process = setup
            .start(self.now, config, &Outbox::default(), |_, _| {})
            .map_err(|error| format!("member failed to start: {error}"))?;
        self.recover(&mut process, &setup.clock)
    }

    fn recover(&self, process: &mut Process, clock: &SkewedClock) -> Result<RestartResult, Violation> {
        let mut states: Vec<AppliedDigest> = self.stores.state().into_iter().collect();
        let status = process.node.raft().status();
        let (last, term) = (status.last_index, process.node.term().0);
        let began = process.applied().0;
        if last < self.applied {
            return Err(format!(
                "log ends at {last}, but entries up to {} were applied and acknowledged",
                self.applied
            ));
        }
        if term < self.promised.term {
            return Err(format!(
                "member is in term {term}, but had sent messages in term {}",
                self.promised.term
            ));
        }
        if term == self.promised.term && last < self.promised.index {
            return Err(format!(
                "log ends at {last}, but was reported as durable up to {}",
                self.promised.index
            ));
        }
        let mut now = self.now;
        for turn in 0.. {
            let result = process.run_ready(now, clock, false);
            if result.write {
                process.finish_write(now, clock);
            }
            if result.apply {
                process.finish_apply(now, clock);
            }
            if let Some(outcome) = process.outcome() {
                if process.node.is_removed() {
                    break;
                }
                let reason = outcome.err().map_or_else(String::new, |error| error.to_string());
                return Err(format!("member stopped after the restart: {reason}"));
            }
            let status = process.node.raft().status();
            let mut voters = status.peers.iter().filter(|peer| !peer.learner);
            let alone = voters
                .next()
                .is_some_and(|peer| peer.id == process.node.member_id().0)
                && voters.next().is_none();
            // Only a quorum knows the commit index. A single voter is a quorum, until it reaches the entry that
            // promotes another member.
            let goal = if alone { last + 1 } else { status.committed };
            if process.applied().0 >= goal && !result.write && !result.apply {
                break;
            }
            if turn > TURNS_MAX {
                return Err(format!(
                    "member does not reach entry {goal}: {:?}",
                    process.node.raft().status()
                ));
            }
            now += crate::world::time::MILLI * 10;
        }
        states.extend(self.stores.take_applied_digests());
        // Entries that the member appends after the restart are not part of the run.
        states.retain(|(index, _)| *index <= last && *index > 0);
        Ok(RestartResult {
            replayed: process.applied().0.min(last).saturating_sub(began),
            states,
        })
    }
}
