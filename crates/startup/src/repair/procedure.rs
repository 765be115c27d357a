//! Carries out the phases of a repair.

use crate::divergence::History;
use crate::repair::decide::{Alignment, align, state_after_loss};
use crate::repair::diagnose::{read_log, read_store};
use crate::repair::error::At;
use crate::repair::record::repair_of;
use crate::repair::{Damage, Error, MemberFiles, Part, Phase, Record, RepairBug, Result};
use raft_engine::consensus::HardState;
use state_machine::ConsistentIndex;
use std::path::PathBuf;
use support::member_dir::{self, FETCHED_STORE, store_number};
use support::seeded_bugs::seeded_bug;
use wal::{Metadata, Recovered, SnapshotMarker, Wal};

/// The store that a repair needs from another member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// Lowest applied index that it may have.
    pub index_min: u64,
    /// Whether it must contain an entry that the source proposes after this request.
    pub needs_new_entry: bool,
    /// Directory for its files. It does not exist. The files must be durable before [`Repair::accept`].
    pub dir: PathBuf,
}

/// A repair in progress. The member must not run until [`Repair::advance`] has returned `None`.
pub struct Repair {
    files: MemberFiles,
    record: Record,
    /// Index after which the log begins, once it was read.
    log_start: Option<u64>,
}

impl Repair {
    /// Records durably that `member` of `cluster` needs a repair. `now` is in seconds since 1970.
    pub fn begin(
        files: MemberFiles,
        (member, cluster): (u64, u64),
        damage: Damage,
        now: u64,
    ) -> Result<Repair> {
        let last = Record::load(&files.data_dir)?;
        let record = match last {
            Some(pending) if pending.is_pending() => pending,
            last => Record {
                member,
                cluster,
                damage,
                began: now,
                phase: Phase::Fetch,
                number: 0,
                store: 0,
                completed: last.map_or(0, |last| last.completed),
            },
        };
        files.save(&record)?;
        Ok(Repair {
            files,
            record,
            log_start: None,
        })
    }

    /// Returns the repair that was interrupted, if there is one.
    pub fn resume(files: MemberFiles) -> Result<Option<Repair>> {
        let Some(record) = Record::load(&files.data_dir)?.filter(Record::is_pending) else {
            return Ok(None);
        };
        // The process that wrote the record may have died before the sync.
        files.save(&record)?;
        Ok(Some(Repair {
            files,
            record,
            log_start: None,
        }))
    }

    /// Returns the state.
    pub(crate) fn record(&self) -> &Record {
        &self.record
    }

    /// Runs the steps that need no other member. Returns the store that is needed next, or `None` at the end.
    pub fn advance(&mut self) -> Result<Option<Request>> {
        loop {
            support::failpoint::point!("repairBeforePhase");
            let done = match self.record.phase {
                Phase::Fetch => return self.request().map(Some),
                Phase::SetAside => self.set_aside(),
                Phase::AlignLog => self.align_log(),
                Phase::Activate => self.activate(),
                Phase::Clean => self.clean(),
                Phase::Idle => return Ok(None),
            };
            match done {
                Ok(()) => self.enter(self.record.phase.next())?,
                Err(Error::Unusable(_)) => self.enter(Phase::Fetch)?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Verifies the store that was fetched for the last [`Request`]. After [`Error::Unusable`], fetch another one.
    #[seeded_bug(RepairBug::SourceNotVerified, self.read_fetched(true) => self.read_fetched(false))]
    pub fn accept(&mut self) -> Result<()> {
        if self.record.phase != Phase::Fetch {
            return Ok(());
        }
        let applied = self.read_fetched(true)?;
        self.check_lineage()?;
        if self.record.damage.part == Part::Store {
            self.alignment(&applied)?;
        }
        let log_names = self.files.log.list().at(self.files.log.path())?;
        let names = self.files.names()?;
        let next = |highest: Option<u64>| highest.unwrap_or(0).saturating_add(1);
        self.record.number = next(
            names
                .iter()
                .chain(&log_names)
                .filter_map(|name| repair_of(name))
                .max(),
        );
        // A new name, because engines lock by path and the old one may still be open.
        self.record.store = next(names.iter().filter_map(|name| store_number(name)).max());
        self.enter(Phase::SetAside)
    }

    /// Gives the repair up if it has changed nothing yet. Returns whether the member may start.
    pub fn cancel(&mut self) -> Result<bool> {
        if self.record.phase == Phase::Fetch {
            self.files.remove(FETCHED_STORE)?;
            self.enter(Phase::Idle)?;
        }
        Ok(!self.record.is_pending())
    }

    fn enter(&mut self, phase: Phase) -> Result<()> {
        let completed = self.record.completed + u64::from(self.record.phase == Phase::Clean);
        let record = Record {
            phase,
            completed,
            ..self.record.clone()
        };
        self.files.save(&record)?;
        self.record = record;
        Ok(())
    }

    #[seeded_bug(RepairBug::LastCopyDiscarded, self.files.remove(FETCHED_STORE)? => {
        _;
        self.stores()?.iter().try_for_each(|name| self.files.remove(name))?
    })]
    #[seeded_bug(RepairBug::NoNewEntry, self.record.damage.part == Part::Log => false)]
    fn request(&mut self) -> Result<Request> {
        self.files.remove(FETCHED_STORE)?;
        if self.log_start.is_none() {
            self.log_start = Some(self.intact_log()?.map_or(0, |(log, _)| log.marker.index));
        }
        Ok(Request {
            index_min: self.log_start.unwrap_or(0).max(1),
            needs_new_entry: self.record.damage.part == Part::Log,
            dir: self.files.path(FETCHED_STORE),
        })
    }

    /// Reads the log. If it is corrupt, makes it a part of the repair, which then needs another store.
    fn intact_log(&mut self) -> Result<Option<(Recovered, HardState)>> {
        let log = match read_log(&self.files)? {
            Ok(log) => log,
            Err(reason) => {
                self.record.damage = Damage {
                    part: Part::Log,
                    reason,
                };
                self.enter(Phase::Fetch)?;
                return Ok(None);
            }
        };
        let owner = Metadata::decode(&log.metadata).map(|owner| (owner.member, owner.cluster));
        let state = HardState::decode(log.hard_state.clone());
        match state.filter(|_| owner == Some((self.record.member, self.record.cluster))) {
            Some(state) => Ok(Some((log, state))),
            None => Err(Error::Local(format!(
                "the raft log in {} does not belong to member {:x}; check --data-dir and --wal-dir",
                self.files.log.path(),
                self.record.member
            ))),
        }
    }

    fn read_fetched(&self, verify: bool) -> Result<ConsistentIndex> {
        let dir = self.files.path(FETCHED_STORE);
        // The engine would create an empty store.
        let applied = match dir.is_dir().then(|| read_store(&self.files, &dir, verify)) {
            None => return Err(Error::Unusable("no files were received".to_owned())),
            Some(Err(storage::Error::Corrupt(reason))) => {
                return Err(Error::Unusable(format!(
                    "the received store is corrupt: {reason}"
                )));
            }
            Some(read) => read.map_err(|error| Error::Unusable(error.to_string()))?,
        };
        match applied.index.0 {
            0 => Err(Error::Unusable("the received store is empty".to_owned())),
            _ => Ok(applied),
        }
    }

    /// Rejects a fetched store of another history. It would replace the only copy of this member's writes.
    fn check_lineage(&self) -> Result<()> {
        let Some(own) = History::load(&self.files.layout)? else {
            return Ok(());
        };
        let unusable = |error: &dyn std::fmt::Display| Error::Unusable(error.to_string());
        let store =
            (self.files.open_store)(&self.files.path(FETCHED_STORE)).map_err(|error| unusable(&error))?;
        let rows = store.snapshot().map_err(|error| unusable(&error))?;
        let fetched = state_machine::load_lineage(&*rows).map_err(|error| unusable(&error))?;
        match state_machine::lineage::compare(&fetched, &own.lineage) {
            state_machine::lineage::Relation::Diverged => {
                Err(unusable(&"the received store has diverged from this member"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the state with which the intact log must be reset; `None` if it continues from the store.
    fn alignment(&mut self, applied: &ConsistentIndex) -> Result<Option<HardState>> {
        let Some((log, state)) = self.intact_log()? else {
            return Err(Error::Unusable("this member's log is corrupt too".to_owned()));
        };
        match align(&log, state, (applied.index.0, applied.term.0)) {
            Alignment::Keep => Ok(None),
            Alignment::Reset(state) => Ok(Some(state)),
            Alignment::Impossible(reason) => Err(Error::Unusable(format!(
                "the received store does not fit: {reason}"
            ))),
        }
    }

    /// Returns the names of the stores that may be the member's current one. Its next start removes all others.
    fn stores(&self) -> Result<Vec<String>> {
        let mut names = self.files.names()?;
        match support::links::read_pointer(&self.files.path(member_dir::STORE)) {
            Ok(Some(target)) => {
                names.retain(|name| store_number(name).is_some() && target.as_os_str() == name.as_str())
            }
            Ok(None) | Err(_) => names.retain(|name| member_dir::is_store(name)),
        }
        Ok(names)
    }

    /// Leaves the link `store` dangling, so that no version starts before the repair is complete.
    fn set_aside(&self) -> Result<()> {
        let prefix = self.record.prefix();
        for name in self.stores()? {
            self.files.rename(&name, &format!("{prefix}{name}"))?;
        }
        if self.record.damage.part == Part::Store {
            return Ok(());
        }
        let log = &*self.files.log;
        let mut segments = log.list().at(log.path())?;
        segments.retain(|name| wal::is_segment_name(name));
        segments.sort();
        for name in segments {
            log.rename(&name, &format!("{prefix}{name}.broken"))
                .at(log.path())?;
        }
        log.sync().at(log.path())
    }

    fn align_log(&mut self) -> Result<()> {
        let applied = self.read_fetched(false)?;
        let (log, path) = (self.files.log.clone(), self.files.log.path());
        let options = self.files.log_options.clone();
        let Record { member, cluster, .. } = self.record;
        let is_lost = self.record.damage.part == Part::Log;
        if is_lost && !Wal::exists_in(&*log).at(&path)? {
            let metadata = Metadata { member, cluster }.encode();
            drop(Wal::create_in(log.clone(), &metadata, options.clone()).at(&path)?);
        }
        let reset = self.alignment(&applied)?;
        // Also makes the work of a process durable that has died in this phase.
        let (mut wal, _) = Wal::open_in(log, options).at(&path)?;
        let Some(mut state) = reset else { return Ok(()) };
        let (index, term) = (applied.index.0, applied.term.0);
        if is_lost {
            state = state_after_loss(member, (index, term));
        }
        let marker = SnapshotMarker {
            index,
            term,
            conf_state: applied.configuration,
        };
        wal.reset_to_snapshot(marker, &state.encode()).at(&path)
    }

    fn activate(&self) -> Result<()> {
        let name = member_dir::numbered_store(self.record.store);
        if self.files.path(FETCHED_STORE).exists() {
            self.files.rename(FETCHED_STORE, &name)?;
        }
        if !self.files.path(&name).is_dir() {
            return Err(Error::Unusable("the fetched store is gone".to_owned()));
        }
        self.files.link_store(&name)
    }

    #[seeded_bug(RepairBug::CopiesAccumulate, number != self.record.number => false)]
    fn clean(&self) -> Result<()> {
        let is_older = |name: &&String| repair_of(name).is_some_and(|number| number != self.record.number);
        let log = &*self.files.log;
        for name in log.list().at(log.path())?.iter().filter(is_older) {
            // The log may share its directory with the stores.
            if name.ends_with(".broken") {
                log.remove(name).at(log.path())?;
            }
        }
        log.sync().at(log.path())?;
        let names = self.files.names()?;
        names
            .iter()
            .filter(is_older)
            .try_for_each(|name| self.files.remove(name))
    }
}
