//! All failpoints and their settings.

use crate::failpoint::http;
use crate::failpoint::term::{Action, Terms};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// etcd's failpoints. Each is at the step that corresponds to etcd's.
pub(crate) const ETCD_NAMES: &[&str] = &[
    "afterCommit",
    "afterStartDBTxn",
    "afterWritebackBuf",
    "applyAfterOpenSnapshot",
    "applyBeforeOpenSnapshot",
    "beforeApplyOneConfChange",
    "beforeApplyOneEntryNormal",
    "beforeCheckpointInLeaseRenew",
    "beforeCommit",
    "beforeSendWatchResponse",
    "beforeStartDBTxn",
    "beforeWritebackBuf",
    "commitAfterPreCommitHook",
    "commitBeforePreCommitHook",
    "compactAfterAcquiredBatchTxLock",
    "compactAfterCommitBatch",
    "compactAfterCommitScheduledCompact",
    "compactAfterSetFinishedCompact",
    "compactBeforeCommitBatch",
    "compactBeforeCommitScheduledCompact",
    "compactBeforeSetFinishedCompact",
    "defragBeforeCopy",
    "defragBeforeRename",
    "defragOpenFileError",
    "defragdbFail",
    "raftAfterApplySnap",
    "raftAfterSave",
    "raftAfterSaveSnap",
    "raftAfterWALRelease",
    "raftBeforeApplySnap",
    "raftBeforeFollowerSend",
    "raftBeforeLeaderSend",
    "raftBeforeSave",
    "raftBeforeSaveSnap",
];

/// Quorate's own failpoints: each step between which a crash leaves a different state.
pub(crate) const QUORATE_NAMES: &[&str] = &[
    "applyAfterGroup",
    "applyAfterInstall",
    "applyAfterRestore",
    "applyBeforeAnswer",
    "applyBeforeGroup",
    "applyBeforeInstall",
    "applyBeforePublish",
    "applyBeforeRestore",
    "flushAfter",
    "flushBefore",
    "leaseBeforePromote",
    "leaseBeforeRevoke",
    "memberAfterChange",
    "memberBeforeAnnounce",
    "memberBeforePropose",
    "memberBeforeRows",
    "raftAfterMark",
    "raftAfterSend",
    "raftAfterTurn",
    "raftBeforeCommitted",
    "raftBeforeMark",
    "raftBeforePersisted",
    "raftBeforeTurn",
    "snapshotAfterCheckpoint",
    "snapshotAfterMoved",
    "snapshotAfterReceive",
    "snapshotAfterSend",
    "snapshotBeforeCheckpoint",
    "snapshotBeforeFileSync",
    "snapshotBeforeFinish",
    "snapshotBeforeMoved",
    "snapshotBeforePart",
    "snapshotBeforeSend",
    "storeAfterStage",
    "storeAfterSwitch",
    "storeAfterWrite",
    "storeBeforeRetired",
    "storeBeforeStage",
    "storeBeforeSwitch",
    "storeBeforeWrite",
    "walAfterHead",
    "walAfterHeadNamed",
    "walAfterMarker",
    "walAfterReset",
    "walAfterReuse",
    "walAfterRotate",
    "walAfterSegmentsGone",
    "walAfterSpareFilled",
    "walAfterSync",
    "walAfterWrite",
    "walBeforeHead",
    "walBeforeMarker",
    "walBeforeRelease",
    "walBeforeReset",
    "walBeforeRotate",
    "walBeforeSegmentGone",
    "walBeforeSync",
    "walBeforeWrite",
    "watchAfterPublish",
    "watchBeforePublish",
];

/// Number of failpoints that are set.
static ACTIVE: AtomicUsize = AtomicUsize::new(0);
static POINTS: Mutex<BTreeMap<&'static str, Point>> = Mutex::new(BTreeMap::new());

struct Point {
    terms: Terms,
    hits: u64,
}

/// The part of a failpoint's action that the caller must execute.
#[derive(Default)]
pub struct Outcome {
    /// Time to sleep.
    pub pause: Option<Duration>,
    /// Text to return with.
    pub text: Option<String>,
}

/// Applies `GOFAIL_FAILPOINTS` and serves `GOFAIL_HTTP`. Call once when the process starts. On an error it prints the
/// reason and ends the process, because a test without its failpoints would prove nothing.
pub fn start() {
    if let Ok(list) = std::env::var("GOFAIL_FAILPOINTS")
        && let Err(error) = set_all(&list)
    {
        eprintln!("GOFAIL_FAILPOINTS: {error}");
        std::process::exit(1);
    }
    if let Ok(address) = std::env::var("GOFAIL_HTTP")
        && let Err(error) = http::serve(&address)
    {
        eprintln!("GOFAIL_HTTP: cannot serve {address}: {error}");
        std::process::exit(1);
    }
}

/// Evaluates a failpoint. Prints and panics itself, but leaves sleeping and returning to the caller.
pub fn evaluate(name: &'static str) -> Outcome {
    if ACTIVE.load(Ordering::Relaxed) == 0 {
        return Outcome::default();
    }
    let action = {
        let mut points = lock();
        let Some(point) = points.get_mut(name) else {
            return Outcome::default();
        };
        point.hits += 1;
        point.terms.next(|| rand::random_range(0.0..100.0))
    };
    match action {
        Action::Off => Outcome::default(),
        Action::Return(text) => Outcome {
            text: Some(text),
            pause: None,
        },
        Action::Sleep(pause) => Outcome {
            pause: Some(pause),
            text: None,
        },
        Action::Print(text) => {
            eprintln!("failpoint print: {name} {text}");
            Outcome::default()
        }
        Action::Panic(text) => {
            eprintln!("failpoint panic: {name} {text}");
            // Other threads could survive a panic of this one, so abort the whole process.
            std::process::abort();
        }
    }
}

/// Returns whether a failpoint has a setting. Does not count as a hit.
pub fn is_set(name: &str) -> bool {
    ACTIVE.load(Ordering::Relaxed) > 0 && lock().contains_key(name)
}

/// Like [`evaluate`], but also sleeps. Returns the text of a `return` action.
// Inlined, because the instruction counts are taken in a build with failpoints.
#[inline(always)]
pub fn sync(name: &'static str) -> Option<String> {
    match ACTIVE.load(Ordering::Relaxed) {
        0 => None,
        _ => evaluate_and_sleep(name),
    }
}

#[cold]
fn evaluate_and_sleep(name: &'static str) -> Option<String> {
    let outcome = evaluate(name);
    if let Some(pause) = outcome.pause {
        #[expect(clippy::disallowed_methods, reason = "that is what it is for")]
        std::thread::sleep(pause);
    }
    outcome.text
}

/// Sets one failpoint.
pub(crate) fn set(name: &str, terms: &str) -> Result<(), String> {
    let known = ETCD_NAMES
        .iter()
        .chain(QUORATE_NAMES)
        .find(|known| **known == name);
    let name = known.ok_or_else(|| "failpoint: failpoint does not exist".to_owned())?;
    let terms = Terms::parse(terms)?;
    let mut points = lock();
    points.insert(name, Point { terms, hits: 0 });
    ACTIVE.store(points.len(), Ordering::Relaxed);
    Ok(())
}

/// Sets the failpoints in a list `name=terms;name=terms`.
pub(crate) fn set_all(list: &str) -> Result<(), String> {
    for pair in list.split(';').filter(|pair| !pair.is_empty()) {
        let (name, terms) = pair
            .split_once('=')
            .ok_or_else(|| format!("failpoint: could not parse {pair:?}"))?;
        set(name, terms)?;
    }
    Ok(())
}

/// Clears a failpoint. Returns whether it was set.
pub(crate) fn clear(name: &str) -> bool {
    let mut points = lock();
    let was = points.remove(name).is_some();
    ACTIVE.store(points.len(), Ordering::Relaxed);
    was
}

/// Returns the terms of a failpoint and the number of hits since they were set.
pub(crate) fn get(name: &str) -> Option<(String, u64)> {
    lock()
        .get(name)
        .map(|point| (point.terms.text().to_owned(), point.hits))
}

/// Returns a line `name=terms` for every failpoint, in order.
pub(crate) fn list() -> String {
    let points = lock();
    let line = |name: &&str| {
        let terms = points.get(*name).map_or("", |point| point.terms.text());
        format!("{name}={terms}\n")
    };
    ETCD_NAMES.iter().chain(QUORATE_NAMES).map(line).collect()
}

fn lock() -> std::sync::MutexGuard<'static, BTreeMap<&'static str, Point>> {
    // A thread that panicked at a failpoint did not leave the map in an inconsistent state.
    POINTS.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}
