//! Damaged stores and logs in a run with an operator, and the rules of their repair:
//!
//! 1. The damaged store exists until the member runs with an intact one, and only the files of the last repair are kept.
//! 2. An intact log keeps its vote, and every entry that the new store does not replace.
//! 3. A new log begins after everything that the damaged one had.

use super::error::text;
use super::host::VOTERS;
use super::host::volume::BeforeRepair;
use super::site::{HOSTS, OldStore, Site};
use crate::oracle::Violation;
use crate::world::bit_rot::{MET, ROTTEN};
use crate::world::time::SECOND;
use raft_engine::consensus::HardState;
use startup::repair::{Record, Request};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Origin of the damage of a store that was intact at its source.
const IN_TRANSIT: &str = "in transit";

/// The way in which a store arrives for a repair.
#[derive(Clone)]
pub enum Delivery {
    Intact,
    Damaged,
    Outdated(PathBuf),
}

impl Delivery {
    pub fn copy(&self, store: &Path, to: &Path) -> std::io::Result<()> {
        match self {
            Delivery::Intact => crate::world::machine::copy(store, to),
            Delivery::Damaged => {
                crate::world::machine::copy(store, to).and_then(|()| fs::write(to.join(ROTTEN), IN_TRANSIT))
            }
            Delivery::Outdated(old) => crate::world::machine::copy(old, to),
        }
    }
}

fn store_id(store: &Path) -> Option<String> {
    fs::read_to_string(store.join(crate::world::store::NAME)).ok()
}

/// Returns the term and the index of the last entry.
pub fn end_of(log: &wal::Recovered) -> (u64, u64) {
    let last = log.entries.last().map(|entry| (entry.term, entry.index));
    last.unwrap_or((log.marker.term, log.marker.index))
}

impl Site {
    pub(super) fn keep_old_store(&mut self, host: usize) -> Result<(), Violation> {
        if let Some(founding) = self.hosts[host].serving().map(node::Handle::founding) {
            let path = self.new_path();
            self.hosts[host]
                .volume
                .current_store()?
                .checkpoint(&path)
                .map_err(text)?;
            self.old_store = Some(OldStore { founding, path });
        }
        Ok(())
    }

    pub(super) fn delivery(&mut self, source: usize, request: &Request) -> Delivery {
        let founding = self.hosts[source].node().and_then(node::Handle::founding);
        let old = self.old_store.as_ref().filter(|old| old.founding == founding);
        // Only the source can tell whether a store has a new entry.
        match (self.rng.below(5), old.filter(|_| !request.needs_new_entry)) {
            (0, _) => Delivery::Damaged,
            (1, Some(old)) => Delivery::Outdated(old.path.clone()),
            _ => Delivery::Intact,
        }
    }

    fn may_damage(&self, host: usize) -> bool {
        self.hosts[host].serving().is_some() && self.hosts.iter().all(|it| !it.volume.is_damaged())
    }

    pub(super) fn damage_store(&mut self, host: usize) -> Result<(), Violation> {
        let store = self.hosts[host].volume.store_dir();
        if self.may_damage(host) {
            [ROTTEN, MET]
                .iter()
                .try_for_each(|name| fs::write(store.join(name), "0"))
                .map_err(text)?;
            self.run_for(2 * SECOND)?;
        }
        Ok(())
    }

    /// The record of the founding is deleted or cut. The member must rebuild it.
    pub(super) fn damage_founding(&mut self, host: usize) -> Result<(), Violation> {
        let is_plain = self.checks.volume_changes == 0 && self.cut == 0;
        if !(is_plain && self.may_damage(host) && (0..VOTERS).all(|other| self.is_working_voter(host, other)))
        {
            return Ok(());
        }
        self.stop(host);
        let path = startup::founding::file::path(&self.hosts[host].volume.dir);
        match self.rng.percent(50) {
            true => fs::remove_file(path).map_err(text)?,
            false => fs::write(path, "{").map_err(text)?,
        }
        self.start(host);
        self.expect(
            "the start without a record of the founding",
            15 * SECOND,
            |site| site.hosts[host].serving().is_some(),
        )
    }

    /// A forced cluster grows to its size again, and the flag stays.
    pub(super) fn damage_forced_member(&mut self, host: usize) -> Result<(), Violation> {
        let is_whole = (0..VOTERS).all(|other| self.is_working_voter(host, other));
        let is_plain = self.checks.volume_changes == 0 && self.cut == 0 && !self.hosts[host].flags.replaces;
        if !(is_whole && is_plain && host < VOTERS) {
            return Ok(());
        }
        for other in (0..HOSTS).filter(|other| *other != host) {
            self.wipe(other)?;
        }
        self.begin_force(host);
        self.expect("the forced start", 15 * SECOND, |site| {
            site.is_working_voter(host, host)
        })?;
        // A second crash of this member, before the others respond, would force it again.
        self.hosts.iter().for_each(|host| host.crashes.plan(None));
        for other in (0..VOTERS).filter(|other| *other != host) {
            self.add_member(host, other)?;
        }
        self.run_for(SECOND)?;
        self.damage_store(host)?;
        self.expect("the repair of a forced member", 30 * SECOND, |site| {
            site.is_working_voter(host, host)
        })
    }

    pub(super) fn damage_log(&mut self, host: usize) -> Result<(), Violation> {
        if !self.may_damage(host) {
            return Ok(());
        }
        if self.rng.percent(50) {
            // Without writes, only the repair adds an entry after the lost ones.
            self.checks.quiet_until = self.now + 5 * SECOND;
            self.run_for(SECOND / 2)?;
        }
        if !self.may_damage(host) {
            return Ok(());
        }
        let is_plain = self.checks.volume_changes == 0 && self.cut == 0;
        let is_whole = is_plain && (0..VOTERS).all(|other| self.is_working_voter(host, other));
        let is_whole = is_whole
            && self.hosts[host]
                .node()
                .is_some_and(|it| it.cluster().members().len() == VOTERS);
        self.stop(host);
        self.note_damage(host, true)?;
        let files = fs::read_dir(&self.hosts[host].volume.wal).map_err(text)?;
        let paths = files.flatten().map(|entry| entry.path());
        let segments = paths.filter(|path| path.file_name().is_some_and(|name| name.len() == 37));
        let last = segments.max().ok_or("no log")?;
        let mut bytes = fs::read(&last).map_err(text)?;
        let is_first = last
            .to_string_lossy()
            .ends_with("0000000000000000-0000000000000000.wal");
        if is_whole && is_first && self.rng.percent(50) {
            // The entries of the first moments remain, when a cluster that has grown had one voter.
            bytes.truncate(self.rng.within(100, 600) as usize);
        } else {
            // In the header, where no damage looks like a torn write.
            bytes[self.rng.within(8, 40) as usize] ^= 4;
        }
        fs::write(last, bytes).map_err(text)?;
        self.start(host);
        self.run_for(2 * SECOND)?;
        self.expect("the repair of a log", 30 * SECOND, |site| {
            !is_whole || site.is_working_voter(host, host)
        })
    }

    /// Remembers the state of a stopped member for the checks of its repair.
    pub(super) fn note_damage(&mut self, host: usize, is_log_damaged: bool) -> Result<(), Violation> {
        let volume = &mut self.hosts[host].volume;
        if volume.before_repair.is_none() {
            let record = Record::load(&volume.dir).map_err(text)?;
            volume.before_repair = Some(BeforeRepair {
                store: store_id(&volume.store_path()?).ok_or("no store")?,
                log: volume.log()?,
                is_log_damaged,
                completed_repairs: record.map_or(0, |record| record.completed),
            });
        }
        Ok(())
    }

    /// Checks that a repair has not discarded the member's own store.
    pub(super) fn check_store_is_kept(&self, host: usize) -> Result<(), Violation> {
        let volume = &self.hosts[host].volume;
        let Some(before) = &volume.before_repair else {
            return Ok(());
        };
        let mut entries = fs::read_dir(volume.dir.join("member")).map_err(text)?.flatten();
        match entries.any(|entry| store_id(&entry.path()).as_ref() == Some(&before.store)) {
            true => Ok(()),
            false => Err(format!("the repair of h{host} has discarded its store")),
        }
    }

    /// Checks a directory on which a node is about to start. Returns the state before a damage of the log that no repair
    /// has followed.
    pub(super) fn check_repair(&mut self, host: usize) -> Result<Option<BeforeRepair>, Violation> {
        self.check_store_is_kept(host)?;
        let volume = &mut self.hosts[host].volume;
        let Some(before) = volume.before_repair.take() else {
            return Ok(None);
        };
        let record = Record::load(&volume.dir).map_err(text)?;
        // `--force-new-cluster` cancels a repair.
        if record.is_none_or(|record| record.completed == before.completed_repairs) {
            return Ok(Some(before).filter(|it| it.is_log_damaged));
        }
        let entries = fs::read_dir(volume.dir.join("member")).map_err(text)?.flatten();
        let names: Vec<String> = entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect();
        let kept = names
            .iter()
            .filter_map(|name| name.strip_prefix("damaged.")?.split('.').next());
        let (old, new) = (&before.log, &volume.log()?);
        let state = |log: &wal::Recovered| HardState::decode(log.hard_state.clone()).ok_or("no hard state");
        let (old_state, new_state) = (state(old)?, state(new)?);
        let start = (new.marker.term, new.marker.index);
        let is_within_old = start == (old.marker.term, old.marker.index)
            || old.entries.iter().any(|entry| (entry.term, entry.index) == start);
        let fault = if volume.store_path()?.join(ROTTEN).exists() {
            "installed a damaged store"
        } else if kept.collect::<BTreeSet<&str>>().len() > 1 {
            "kept the files of an earlier repair"
        } else if before.is_log_damaged {
            // An old copy can have led the cluster back.
            match start > end_of(old) || !self.checks.rolled_back.is_empty() {
                true => "",
                false => "begun a log before the end of the damaged one",
            }
        } else if is_within_old && end_of(new) != end_of(old) {
            "dropped entries of an intact log"
        } else if new_state.term < old_state.term
            || (new_state.term == old_state.term && new_state.vote != old_state.vote)
        {
            "forgotten its vote"
        } else {
            ""
        };
        self.count(if before.is_log_damaged {
            "repairs of a log"
        } else {
            "repairs of a store"
        });
        match fault {
            "" => Ok(None),
            fault => Err(format!("the repair of h{host} has {fault}")),
        }
    }
}
