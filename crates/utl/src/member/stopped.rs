//! The newest state of a stopped member: its store, and the entries that only its log has.
//!
//! As with `--force-new-cluster`, all entries count. The stored commit index lags, so any of them may have been acknowledged.

use super::machine::at;
use super::swap::Dirs;
use crate::engine::Engine;
use crate::{Result, progress, shadow};
use ctl::Failure;
use model::{ClusterId, LogIndex, MemberId, Term};
use snapshot::BboltReader;
use state_machine::membership::{Change, ChangeKind, Raise, SiteChange};
use state_machine::{Client, StateMachine};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage_engines::Engines;
use tempfile::TempDir;

/// A temporary stand-in for the data of a member. The member's own files stay unchanged.
pub(super) struct Stopped {
    pub(crate) state: StateMachine,
    /// Declared after the store, which must be closed first.
    _dir: TempDir,
}

/// Returns whether a directory has a store, or a database of etcd.
pub(super) fn has_data(dirs: &Dirs) -> bool {
    !matches!(startup::data_dir::current_store(&dirs.data), Ok(None))
        || !matches!(snapshot::etcd_database(&dirs.data), Ok(None))
}

pub(super) fn read_log(dirs: &Dirs) -> Result<wal::Recovered> {
    let log = wal::Wal::read(&dirs.wal).map_err(Failure::error)?;
    log.ok_or_else(|| Failure::error(format!("{} has no raft log", dirs.wal.display())))
}

impl Stopped {
    /// Opens the store, or imports etcd's database, with temporary files in `work`.
    pub(crate) fn open(dirs: &Dirs, work: &Path, engines: Engines) -> Result<Stopped> {
        let dir = tempfile::tempdir_in(work).map_err(at(work))?;
        let backend = if let Some(path) = snapshot::etcd_database(&dirs.data).map_err(at(&dirs.data))? {
            let backend = Engine::temporary(engines)
                .open(dir.path())
                .map_err(Failure::error)?;
            let database = BboltReader::open(&path).map_err(Failure::error)?;
            let database = database.with_progress(progress::bar("loading"));
            database
                .import_data_dir(backend.clone())
                .map_err(Failure::error)?;
            backend
        } else {
            let store = startup::data_dir::current_store(&dirs.data).map_err(Failure::error)?;
            let store = store.ok_or_else(|| Failure::error(format!("{dirs} has no data")))?;
            let engine = Engine::of(&store, engines).map_err(Failure::error)?;
            shadow::fill(&store, dir.path(), engine).map_err(at(&store))?;
            engine.open(dir.path()).map_err(Failure::error)?
        };
        let options = state_machine::Options {
            cluster: ClusterId(0),
            quota_bytes: None,
            mvcc: mvcc::Options::default(),
            lease: Default::default(),
            tokens: Arc::new(state_machine::auth::Tokens::open("", Duration::ZERO).map_err(Failure::error)?),
            learners_max: usize::MAX,
        };
        let state = StateMachine::open(backend, options)
            .map_err(Failure::error)?
            .with_bounded_memory();
        Ok(Stopped { state, _dir: dir })
    }

    /// Applies the entries that the store lacks.
    pub(crate) fn catch_up(&mut self, log: &wal::Recovered) -> Result {
        let (applied, term) = (self.state.applied().index.0, self.state.applied().term.0);
        if log.marker.index > applied {
            return Err(Failure::error(format!(
                "the store ends at entry {applied}, but the log continues after entry {}; start and stop the member, or use \
                 another one",
                log.marker.index
            )));
        }
        // Entries of an older term are left over if the member was killed while it installed a snapshot.
        for entry in log
            .entries
            .iter()
            .filter(|entry| entry.index > applied && entry.term >= term)
        {
            let failed = |error| Failure::error(format!("entry {} of the raft log: {error}", entry.index));
            self.apply(entry).map_err(failed)?;
        }
        self.state.commit().map(drop).map_err(Failure::error)
    }

    fn apply(&mut self, entry: &wal::Entry) -> Result<(), Box<dyn std::error::Error>> {
        let (state, index, term) = (&mut self.state, LogIndex(entry.index), Term(entry.term));
        if entry.is_normal() {
            let data = Some(entry.data.clone()).filter(|data| !data.is_empty());
            match data
                .map(|data| state_machine::decode_entry(index, data))
                .transpose()?
                .flatten()
            {
                Some(command) => drop(state.apply(index, term, &command, Client::None)?),
                None => state.skip(index, term)?,
            }
            if state.is_full() {
                state.commit()?;
            }
            return Ok(());
        }
        let change = raft_engine::ConfChange::decode(entry.kind, entry.data.clone())?;
        let Some(step) = change.steps.first() else {
            return Ok(state.skip(index, term)?);
        };
        let kind = match step.kind {
            raft_engine::ChangeKind::AddVoter => ChangeKind::AddVoter,
            raft_engine::ChangeKind::AddLearner => ChangeKind::AddLearner,
            raft_engine::ChangeKind::Remove => ChangeKind::Remove,
            raft_engine::ChangeKind::Update => ChangeKind::Update,
        };
        // A restore replaces Raft's configuration, so it need not be current.
        let (id, configuration) = (MemberId(step.member), state.applied().configuration.clone());
        // A change that raises the revision must be alone in its batch. A rejection is a result, as on the member.
        state.commit()?;
        if let Some(raise) = Raise::decode(&change.context) {
            state.raise_revision(index, term, raise)?;
            state.commit()?;
            return Ok(());
        }
        let _result = match SiteChange::decode(kind, id, &change.context) {
            Some(change) => state.change_site(index, term, change, configuration)?,
            None => state.change_members(
                index,
                term,
                &Change::decode(kind, id, &change.context)?,
                configuration,
            )?,
        };
        state.commit()?;
        Ok(())
    }
}
