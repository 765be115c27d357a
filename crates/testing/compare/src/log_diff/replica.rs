//! Our state machine, fed from an etcd's log.

use crate::log_diff::etcd_log;
use bytes::Bytes;
use model::{ClusterId, LogIndex, MemberId, Request, Revision, Term};
use mvcc::{HashKv, Progress};
use raft_engine::{ConfChange, Configuration};
use state_machine::auth::Tokens;
use state_machine::membership::{Change, ChangeKind};
use state_machine::{Client, StateMachine};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;

/// Entries that are applied in one batch.
const BATCH: u64 = 64;
/// Election timeout of the etcd, from which it derives the minimum TTL.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(100);

/// State machine in memory, with the settings of the etcd.
pub struct Replica {
    machine: StateMachine,
    configuration: Configuration,
    rejected: u64,
}

impl Replica {
    /// Creates a state machine without data.
    pub fn new() -> anyhow::Result<Replica> {
        let options = state_machine::Options {
            cluster: ClusterId(1),
            quota_bytes: None,
            mvcc: mvcc::Options::default(),
            lease: lease::Options {
                ttl_min: lease::ttl_min(ELECTION_TIMEOUT),
                ..lease::Options::default()
            },
            tokens: Arc::new(Tokens::open("simple", Duration::from_secs(300))?),
            learners_max: 1,
        };
        Ok(Replica {
            machine: StateMachine::open(Arc::new(MemoryBackend::new()), options)?,
            configuration: Configuration::default(),
            rejected: 0,
        })
    }

    /// Applies the entries of a log that were not applied yet, up to `last`.
    pub fn apply_log(&mut self, wal: &Path, last: u64) -> anyhow::Result<()> {
        for entry in etcd_log::read(wal, self.machine.applied().index.0)? {
            if entry.index <= last {
                self.apply(&entry)?;
            }
        }
        self.commit()
    }

    /// Applies an entry.
    pub fn apply(&mut self, entry: &wal::Entry) -> anyhow::Result<()> {
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        if entry.kind != 0 {
            self.change(index, term, entry)?;
        } else if entry.data.is_empty() {
            self.machine.skip(index, term)?;
        } else if let Some(command) = state_machine::decode_entry(index, entry.data.clone())? {
            let applied = self.machine.apply(index, term, &command, Client::None)?;
            self.rejected += u64::from(applied.result.is_err());
            // The generator needs to know users and roles.
            if command.request.changes_permissions() || matches!(command.request, Request::Alarm(_)) {
                self.commit()?;
            }
        } else {
            self.machine.skip(index, term)?;
        }
        if entry.index.is_multiple_of(BATCH) {
            self.commit()?;
        }
        Ok(())
    }

    fn change(&mut self, index: LogIndex, term: Term, entry: &wal::Entry) -> anyhow::Result<()> {
        let change = ConfChange::decode(entry.kind, entry.data.clone()).map_err(anyhow::Error::msg)?;
        let step = change.steps[0];
        let kind = match step.kind {
            raft_engine::ChangeKind::AddVoter => ChangeKind::AddVoter,
            raft_engine::ChangeKind::AddLearner => ChangeKind::AddLearner,
            raft_engine::ChangeKind::Remove => ChangeKind::Remove,
            raft_engine::ChangeKind::Update => ChangeKind::Update,
        };
        let configuration = self.configuration.changed(&change)?;
        let member = Change::decode(kind, MemberId(step.member), &change.context)?;
        let encoded = Bytes::from(configuration.encode());
        match self.machine.change_members(index, term, &member, encoded)? {
            Ok(()) => self.configuration = configuration,
            Err(_) => self.rejected += 1,
        }
        self.commit()
    }

    /// Makes the applied entries visible.
    pub fn commit(&mut self) -> anyhow::Result<()> {
        self.machine.commit()?;
        Ok(())
    }

    /// Returns the state machine.
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// Returns the number of entries that had no effect because they were rejected.
    pub fn rejected(&self) -> u64 {
        self.rejected
    }

    /// Returns the revision and the compacted revision.
    pub fn revisions(&self) -> (Revision, Revision) {
        let view = self.machine.applied_state().store.view();
        (mvcc::Read::revision(&*view), mvcc::Read::compacted(&*view))
    }

    /// Removes the compacted versions, as etcd has done.
    pub fn compact(&self) -> anyhow::Result<()> {
        let store = &self.machine.applied_state().store;
        while store.compaction_step(usize::MAX)? != Progress::Idle {}
        Ok(())
    }

    /// Returns the hash of the history up to a revision.
    pub fn hash_kv(&self, revision: Revision) -> anyhow::Result<HashKv> {
        Ok(self.machine.applied_state().store.hash_kv(revision)?)
    }

    /// Writes the state as an etcd database.
    pub fn back_up(&self, path: &Path) -> anyhow::Result<()> {
        let view = self.machine.applied_state().store.view();
        let applied = self.machine.applied();
        let source = snapshot::Source {
            view: &view,
            applied: (applied.index, applied.term),
            configuration: &applied.configuration,
            version: "",
        };
        let layout = snapshot::compute_layout(&source)?;
        let mut file = BufWriter::new(File::create(path)?);
        snapshot::write(&source, layout, &mut file)?;
        file.flush()?;
        Ok(())
    }
}
