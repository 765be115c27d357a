//! The threads around the consensus core. A start checks the log against the state machine, then starts the threads.

mod applier;
pub(crate) mod directory;
mod event_queue;
mod log_reader;
pub(crate) mod log_writer;
mod raft_loop;
pub(crate) mod shared;
#[cfg(all(test, feature = "shuttle"))]
mod shuttle_tests;
pub(crate) mod single_threaded;
mod stopwatch;
pub(crate) mod sync;
pub(crate) mod waiter;
pub(crate) mod workers;

use std::sync::Arc;

use bytes::Bytes;
use wal::{Record, Recovered, Wal};

use self::applier::{Applier, PendingCheckpoint};
use self::raft_loop::RaftLoop;
use self::shared::Shared;
use self::workers::Workers;
use self::workers::schedule::Worker;
use crate::consensus::{CoreOptions, HardState, RaftCore, RecoveredState, bootstrap_entries};
use crate::{
    AppliedPosition, Bootstrap, Configuration, Error, Handle, Notice, Options, StateMachine, Transport,
};

/// Time after which an unanswered ReadIndex request is repeated. Same as etcd. It suits any round trip, because the
/// response to an earlier attempt still counts.
const READ_RETRY: std::time::Duration = std::time::Duration::from_millis(500);

/// Everything needed to start an engine.
pub struct EngineParts {
    /// Settings.
    pub options: Options,
    /// How this member joins its cluster.
    pub bootstrap: Bootstrap,
    /// The log.
    pub wal: Wal,
    /// Contents of the log; `None` if it has just been created.
    pub recovered: Option<Recovered>,
    /// The state machine that the log is applied to.
    pub machine: Box<dyn StateMachine>,
    /// Sends messages to the other members.
    pub transport: Arc<dyn Transport>,
}

/// A replica of the log. It runs in its own threads and is used through [`Handle`].
pub struct Engine;

impl Engine {
    /// Checks that log and state machine match, finishes an interrupted snapshot installation, and starts the threads.
    pub fn start(start: EngineParts) -> Result<Handle, Error> {
        let Parts {
            shared,
            raft,
            wal,
            applier,
        } = assemble(start)?;
        let handle = Handle {
            shared: shared.clone(),
        };
        let reader = wal.retained_reader();
        shared.workers.get_or_init(|| Workers::new(wal, applier));
        let thread_of = |worker: Worker| {
            move |shared: &Arc<Shared>| {
                workers::run(shared, Some(worker));
                Ok(())
            }
        };
        let started = shared
            .spawn("raft-log", thread_of(Worker::Log))
            .and_then(|()| shared.spawn("raft-log-read", move |shared| log_reader::run(shared, reader)))
            .and_then(|()| shared.spawn("raft-apply", thread_of(Worker::Apply)))
            .and_then(|()| shared.spawn("raft", move |shared| raft_loop::run(shared, raft)));
        if let Err(error) = started {
            shared.write_jobs.close_and_drain();
            shared.apply_jobs.close_and_drain();
            shared.read_jobs.close_and_drain();
            workers::close(&shared);
            handle.stop();
            return Err(Error::Thread(error));
        }
        Ok(handle)
    }
}

/// The parts of an engine that run in threads.
pub(crate) struct Parts {
    pub(crate) shared: Arc<Shared>,
    pub(crate) raft: RaftLoop,
    pub(crate) wal: Wal,
    pub(crate) applier: Applier,
}

/// Builds an engine without starting its threads.
pub(crate) fn assemble(start: EngineParts) -> Result<Parts, Error> {
    let EngineParts {
        options,
        bootstrap,
        mut wal,
        recovered,
        mut machine,
        transport,
    } = start;
    check(&options)?;
    let recovered = recovered.filter(|recovered| !is_uninitialized(recovered));
    let mut recovered_state = match (bootstrap, recovered) {
        (Bootstrap::Restart, Some(recovered)) => recover(&options, recovered, &mut *machine)?,
        (Bootstrap::Restart, None) => {
            return Err(Error::Bootstrap("the log is empty".to_string()));
        }
        (_, Some(_)) => return Err(Error::Bootstrap("the log is not empty".to_string())),
        (bootstrap, None) => bootstrap_log(&options, bootstrap, &mut wal, &*machine)?,
    };

    let lost_end = restore_lost_vote(&mut wal, &mut recovered_state)?;

    let ticks = |time: std::time::Duration| time.div_duration_f64(options.heartbeat_interval).ceil() as u64;
    let core_options = CoreOptions {
        id: options.id,
        election_ticks: options.election_ticks,
        pre_vote: options.tuning.pre_vote,
        advance_initial_election: options.tuning.initial_election_tick_advance,
        read_retry_ticks: ticks(READ_RETRY).max(1),
        request_ticks: ticks(options.request_timeout).max(1),
        log_retain_entries: options.tuning.log_retain_entries,
        log_retain_bytes: options.tuning.log_retain_bytes,
        seed: options.seed,
    };
    let mut core = RaftCore::new(core_options, recovered_state)
        .map_err(|violation| Error::Contradiction(violation.0))?;
    core.attach_to_engine(
        options.heartbeat_interval,
        machine.can_hold_writes(),
        lost_end,
        options.is_restored,
    );
    core.limit_window(machine.window_bytes());
    core.allow_early_commits(machine.early_commits());

    let shared = Arc::new(Shared::new(options, core.status()));
    let pending_checkpoint = Arc::new(PendingCheckpoint::default());
    Ok(Parts {
        applier: Applier::new(shared.clone(), machine, pending_checkpoint.clone()),
        raft: RaftLoop::new(shared.clone(), core, wal.reader(), transport, pending_checkpoint),
        wal,
        shared,
    })
}

/// Writes the term and the vote again that the log has lost with its end. Returns the term and index of that end.
fn restore_lost_vote(wal: &mut Wal, state: &mut RecoveredState) -> Result<Option<(u64, u64)>, Error> {
    let Some(lost) = wal.lost_tail().cloned() else {
        return Ok(None);
    };
    tracing::error!(
        last_index = wal.last_index(),
        synced_index = (lost.last.1 > 0).then_some(lost.last.1),
        "the log has lost records that were synced; check the disk, unless this is a copy of a running member. \
         Other members send them again, if there are any"
    );
    let (own, before) = (
        &mut state.hard_state,
        HardState::decode(lost.hard_state).unwrap_or_default(),
    );
    (own.term, own.vote) = (own.term, own.vote).max((before.term, before.vote));
    wal.append(&[Record::State(&own.encode())])
        .and_then(|()| wal.sync())
        .map_err(|error| Error::Log(error.into()))?;
    Ok(Some(lost.last))
}

/// Returns whether the log has never been written to. Its creation was interrupted, so the member must bootstrap as if
/// new.
pub fn is_uninitialized(recovered: &Recovered) -> bool {
    recovered.entries.is_empty() && recovered.hard_state.is_empty() && recovered.marker.index == 0
}

fn check(options: &Options) -> Result<(), Error> {
    let problem = if options.id == 0 {
        "id is 0"
    } else if options.heartbeat_interval.is_zero() {
        "heartbeat interval is 0"
    } else if options.election_ticks < 2 {
        "election timeout is shorter than two heartbeat intervals"
    } else {
        return Ok(());
    };
    Err(Error::Options(problem.to_string()))
}

/// Writes the first entries of a new member's log.
fn bootstrap_log(
    options: &Options,
    bootstrap: Bootstrap,
    wal: &mut Wal,
    machine: &dyn StateMachine,
) -> Result<RecoveredState, Error> {
    let applied = machine.applied();
    if applied.index > 0 {
        let reason = format!("the log is new, but the store is at index {}", applied.index);
        return Err(Error::Contradiction(reason));
    }
    prepare_directory(options, None)?;
    let Bootstrap::New(members) = bootstrap else {
        return Ok(RecoveredState::default());
    };
    if members.is_empty() || members.iter().any(|member| member.id == 0) {
        return Err(Error::Options("a new cluster needs members with ids".to_string()));
    }
    let members: Vec<(u64, Bytes)> = members
        .into_iter()
        .map(|member| (member.id, member.context))
        .collect();
    let (entries, hard_state) = bootstrap_entries(&members);
    let state = hard_state.encode();
    let mut records: Vec<Record<'_>> = Vec::new();
    for entry in &entries {
        records.push(Record::Entry {
            kind: entry.kind,
            index: entry.index,
            term: entry.term,
            data: &entry.data,
        });
    }
    records.push(Record::State(&state));
    wal.append(&records)
        .and_then(|()| wal.sync())
        .map_err(|error| Error::Log(error.into()))?;
    Ok(RecoveredState {
        entries,
        hard_state,
        ..RecoveredState::default()
    })
}

/// Restores a member from its log and checks the log against the state machine.
fn recover(
    options: &Options,
    recovered: Recovered,
    machine: &mut dyn StateMachine,
) -> Result<RecoveredState, Error> {
    let Recovered {
        marker,
        entries,
        hard_state,
        ..
    } = recovered;
    let contradiction = |reason: String| Err(Error::Contradiction(reason));
    let unreadable = |what: &str| Error::Contradiction(format!("the log's {what} cannot be decoded"));
    let configuration = match marker.conf_state.is_empty() {
        true => Configuration::default(),
        false => Configuration::decode(&marker.conf_state).ok_or_else(|| unreadable("configuration"))?,
    };
    let start = AppliedPosition {
        index: marker.index,
        term: marker.term,
        configuration,
    };
    let hard_state = match hard_state.is_empty() {
        true => HardState::default(),
        false => HardState::decode(hard_state).ok_or_else(|| unreadable("hard state"))?,
    };
    for (entry, index) in entries.iter().zip(marker.index + 1..) {
        if entry.index != index {
            return contradiction(format!(
                "the log continues with index {} instead of {index}",
                entry.index
            ));
        }
    }

    // An accepted snapshot is recorded in the log before the state machine installs it. If the process stopped in
    // between, the files still exist and are installed now.
    let files = log_writer::snapshot_install_dir(&options.snapshot_dir, marker.index, marker.term);
    let behind = machine.applied().index < marker.index;
    prepare_directory(options, behind.then_some(&files))?;
    if behind && files.is_dir() {
        tracing::info!(
            index = marker.index,
            "Recovering from snapshot backend: finishing an interrupted installation"
        );
        options.observer.notice(Notice::InstallationResumed);
        applier::install(machine, &files, &start).map_err(Error::Machine)?;
    }

    let applied = machine.applied();
    let last = entries
        .last()
        .map_or((marker.index, marker.term), |entry| (entry.index, entry.term));
    if applied.index < marker.index {
        return contradiction(format!(
            "the log starts after index {}, but the store is only at {}; was the store restored from an older copy?",
            marker.index, applied.index
        ));
    }
    if applied.index > last.0 {
        return contradiction(format!(
            "the store is at index {}, but the log ends at {}; was the log removed or restored from an older copy?",
            applied.index, last.0
        ));
    }
    // A torn tail was never acknowledged. Entries up to the commit index were synced, so a log that ends before it has
    // lost acknowledged entries.
    if hard_state.commit > last.0 {
        return contradiction(format!(
            "the log ends at {}, but its commit index is {}; was the end of the log lost?",
            last.0, hard_state.commit
        ));
    }
    let term = match applied.index - marker.index {
        0 => marker.term,
        past => entries[past as usize - 1].term,
    };
    if term != applied.term {
        return contradiction(format!(
            "entry {} has term {term} in the log and {} in the store",
            applied.index, applied.term
        ));
    }
    Ok(RecoveredState {
        start,
        entries,
        hard_state,
        applied,
    })
}

/// Creates the snapshot directory and removes what a previous run left in it, except `keep`.
fn prepare_directory(options: &Options, keep: Option<&std::path::PathBuf>) -> Result<(), Error> {
    let path = &options.snapshot_dir;
    let prepared =
        std::fs::create_dir_all(path).and_then(|()| directory::clear(path, keep.map(|keep| &**keep)));
    prepared.map_err(|source| Error::Directory {
        path: path.clone(),
        source,
    })
}
