//! Captures the state that a power failure would leave of a member, at any moment.

use super::pattern::CrashPattern;
use super::restart::Image;
use crate::oracle::Promise;
use crate::world::process::NodeSetup;
use crate::world::rng::Rng;
use crate::world::store::Stores;
use crate::world::time::Nanos;
use crate::world::transport::{Endpoint, Envelope, Message};
use node::Bootstrap;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;
use tempfile::TempDir;
use wal::MemoryDir;

/// Captures crash images of all machines of a run and sends them to the restart workers.
pub(crate) struct CrashImageRecorder {
    patterns: usize,
    rng: Mutex<Rng>,
    images: SyncSender<Image>,
    points: AtomicU64,
    now: AtomicU64,
    members: Mutex<BTreeMap<usize, Recorded>>,
}

/// Recorded state of one member.
#[derive(Clone)]
struct Recorded {
    bootstrap: Bootstrap,
    disk: MemoryDir,
    stores: Arc<Stores>,
    dir: PathBuf,
    /// Writes and flushes of the stores up to the last image.
    generation: u64,
    promised: Promised,
}

/// State that other members rely on, because a message announced it.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Promised {
    /// Newest term in which the member has sent a response or a vote.
    pub term: u64,
    /// Index up to which it has reported its log as durable in that term.
    pub index: u64,
}

impl CrashImageRecorder {
    /// Creates a recorder that captures `patterns` images at each crash point.
    pub(crate) fn new(seed: u64, patterns: usize, images: SyncSender<Image>) -> CrashImageRecorder {
        CrashImageRecorder {
            patterns,
            rng: Mutex::new(Rng::new(seed)),
            images,
            points: AtomicU64::new(0),
            now: AtomicU64::new(0),
            members: Mutex::default(),
        }
    }

    /// Starts to record a machine.
    pub(crate) fn watch(self: &Arc<Self>, machine: &NodeSetup) {
        let id = machine.host;
        let member = Recorded {
            bootstrap: machine.bootstrap.clone(),
            disk: machine.disk.files(),
            stores: machine.stores.clone(),
            dir: machine.dir.clone(),
            generation: 0,
            promised: Promised::default(),
        };
        self.members.lock().insert(id, member);
        let recorder = Arc::downgrade(self);
        let capture: crate::world::disk::Observer = Arc::new(move || {
            if let Some(recorder) = recorder.upgrade() {
                recorder.capture(id);
            }
        });
        machine.stores.observe(capture.clone());
        machine.disk.observe(capture);
    }

    /// Returns the number of crash points captured.
    pub(crate) fn points(&self) -> u64 {
        self.points.load(Ordering::Relaxed)
    }

    /// Sets true time.
    pub(crate) fn set_time(&self, now: Nanos) {
        self.now.store(now, Ordering::Relaxed);
    }

    /// Records the state that `envelope` announces: from now on a restart must preserve it.
    pub(crate) fn sent(&self, envelope: &Envelope) {
        let (Endpoint::Host(id), Message::Raft(messages)) = (envelope.from, &envelope.message) else {
            return;
        };
        let mut members = self.members.lock();
        let Some(member) = members.get_mut(&id) else {
            return;
        };
        for promise in messages.iter().filter_map(Promise::of) {
            let index = match promise.kind {
                Promise::APPEND_RESPONSE => promise.index,
                Promise::VOTE_RESPONSE => 0,
                _ => continue,
            };
            let promised = &mut member.promised;
            if promise.term > promised.term {
                *promised = Promised {
                    term: promise.term,
                    index,
                };
            } else if promise.term == promised.term {
                promised.index = promised.index.max(index);
            }
        }
    }

    /// Captures every member whose stores have changed since its last image. Called after each event.
    pub(crate) fn turn(&self) {
        let mut changed = Vec::new();
        for (id, member) in self.members.lock().iter_mut() {
            let generation = member.stores.generation();
            if generation != member.generation {
                member.generation = generation;
                changed.push(*id);
            }
        }
        changed.into_iter().for_each(|id| self.capture(id));
    }

    /// Captures one image of a member for each crash pattern.
    fn capture(&self, id: usize) {
        let Some(member) = self.members.lock().get(&id).cloned() else {
            return;
        };
        let point = self.points.fetch_add(1, Ordering::Relaxed);
        let Ok(dir) = tempfile::Builder::new()
            .prefix("quorate-crash-")
            .tempdir_in(member.dir.parent().unwrap_or(Path::new(".")))
        else {
            return;
        };
        let copied = copy_tree(&member.dir, dir.path());
        let dir: Arc<TempDir> = Arc::new(dir);
        let applied = member.stores.applied();
        for number in 0..self.patterns {
            // Each crash point uses some of the patterns, in rotation.
            let number = (point as usize * self.patterns + number) % CrashPattern::COUNT;
            let mut rng = self.rng.lock().fork(number as u64);
            let mut pattern = CrashPattern::new(number, rng.fork(1));
            let image = Image {
                host: id,
                bootstrap: member.bootstrap.clone(),
                now: self.now.load(Ordering::Relaxed),
                disk: member.disk.crash_with(&mut pattern),
                stores: Arc::new(member.stores.crashed(pattern.batches())),
                dir: dir.clone(),
                promised: member.promised,
                applied,
                description: format!("crash point {point} of h{id}, {}", pattern.name()),
                rng,
                copied: copied.as_ref().copied().map_err(ToString::to_string),
            };
            // The workers have stopped if a violation was found.
            let _ = self.images.send(image);
        }
    }
}

/// Hard-links the files of a member's directory. Copies the files that are rewritten in place.
pub(super) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type()?;
        if kind.is_dir() {
            fs::create_dir(&target)?;
            copy_tree(&source, &target)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&source)?, target)?;
        } else if entry.file_name().to_string_lossy().starts_with("sim-") {
            fs::copy(source, target)?;
        } else {
            fs::hard_link(source, target)?;
        }
    }
    Ok(())
}
