//! Finds the damage that keeps a member from starting.

use crate::StartBug;
use crate::divergence::History;
use crate::repair::error::At;
use crate::repair::{Damage, Error, MemberFiles, Part, Result};
use raft_engine::consensus::HardState;
use state_machine::ConsistentIndex;
use std::path::Path;
use storage::{Pace, Verified};
use support::member_dir;
use support::seeded_bugs::seeded_bug;
use wal::{Recovered, Wal};

/// Reads the log and the whole store in the directory `store`. Returns `None` if a repair would not help: both are
/// intact, or one is missing, which a wrong mount can cause as well.
pub fn diagnose(files: &MemberFiles, store: &Path) -> Result<Option<Damage>> {
    let damage = |part, reason| Ok(Some(Damage { part, reason }));
    if !store.is_dir() || !Wal::exists_in(&*files.log).at(files.log.path())? {
        return Ok(None);
    }
    let log = match read_log(files)? {
        Ok(log) => log,
        Err(reason) => return damage(Part::Log, reason),
    };
    let history = History::load(&files.layout).ok().flatten().unwrap_or_default();
    if let Some(reason) = lost_history(&*files.log, &log, history.alone_until).at(files.log.path())? {
        return damage(Part::Log, reason);
    }
    let (first, last) = (log.marker.index, log.marker.index + log.entries.len() as u64);
    let commit = HardState::decode(log.hard_state.clone()).map_or(0, |state| state.commit);
    match read_store(files, store, true) {
        Ok(applied) if commit > last || is_ahead(&applied, &log) => damage(
            Part::Log,
            format!(
                "the log ends at index {last}, but {} was committed",
                applied.index.0.max(commit)
            ),
        ),
        Ok(applied) if applied.index.0 < first => damage(
            Part::Store,
            format!(
                "the store ends at index {}, but the log begins after {first}",
                applied.index
            ),
        ),
        Ok(_) => Ok(None),
        Err(storage::Error::Corrupt(reason)) => damage(Part::Store, reason),
        Err(error) => Err(error).at(store),
    }
}

/// Returns the term and the index of the last entry.
pub(crate) fn last_entry(log: &Recovered) -> (u64, u64) {
    let last = log.entries.last().map(|entry| (entry.term, entry.index));
    last.unwrap_or((log.marker.term, log.marker.index))
}

/// Returns whether a store has entries that were written after the end of the log.
pub(crate) fn is_ahead(applied: &ConsistentIndex, log: &Recovered) -> bool {
    let (term, index) = last_entry(log);
    applied.index.0 > index || applied.term.0 > term
}

/// Describes the damage of a log that has lost so much of its end that the member would not wait for the lost entries.
/// `alone_until` is that of [`History`].
#[seeded_bug(StartBug::CutLogLooksRestored, term <= 1 => false)]
#[seeded_bug(StartBug::CutLogLooksAlone, commit.max(..) < alone_until => false)]
pub(crate) fn lost_history(
    dir: &dyn wal::Dir,
    log: &Recovered,
    alone_until: u64,
) -> Result<Option<String>, wal::Error> {
    let (term, _) = last_entry(log);
    let commit = HardState::decode(log.hard_state.clone()).map_or(0, |state| state.commit);
    let looks_restored = term <= 1;
    let looks_alone = commit.max(log.marker.index) < alone_until;
    if !(looks_restored || looks_alone) {
        return Ok(None);
    }
    let lost = Wal::inspect_lost_tail(dir)?.filter(|lost| lost.last.0 > 1);
    Ok(lost.map(|lost| match looks_restored {
        true => format!("the log has lost all entries up to index {}", lost.last.1),
        false => format!(
            "the log has lost all entries that add other voters, up to index {}",
            lost.last.1
        ),
    }))
}

/// Returns the contents of the log, or a description of its damage.
pub(crate) fn read_log(files: &MemberFiles) -> Result<Result<Recovered, String>> {
    match Wal::inspect(&*files.log) {
        Ok(Some(inspection)) => Ok(Ok(inspection.recovered)),
        Ok(None) => Err(Error::Local(format!(
            "there is no raft log in {}; check --wal-dir and its mount",
            files.log.path()
        ))),
        Err(wal::Error::Corrupt { file, offset, reason }) => {
            Ok(Err(format!("{file} at offset {offset}: {reason}")))
        }
        Err(error) => Err(error).at(files.log.path()),
    }
}

/// Returns the position of a store. With `verify`, compares all its checksums first.
pub(crate) fn read_store(files: &MemberFiles, dir: &Path, verify: bool) -> storage::Result<ConsistentIndex> {
    let store = (files.open_store)(dir)?;
    if verify {
        files
            .remove(member_dir::VERIFYING)
            .map_err(|error| storage::Error::Engine(error.to_string()))?;
        if store.verify(&files.path(member_dir::VERIFYING), Pace::UNLIMITED)? == Verified::Interrupted {
            return Err(storage::Error::Engine(
                "the verification was interrupted".to_owned(),
            ));
        }
    }
    ConsistentIndex::load(&*store.snapshot()?).map_err(|error| match error {
        state_machine::Error::Storage(error) => error,
        error => storage::Error::Corrupt(error.to_string()),
    })
}
