//! The rules of a repair:
//!
//! 1. The damaged store exists until the member runs with an intact one, and only the files of the last repair are kept.
//! 2. An intact log keeps its vote, and every entry that the new store does not replace.
//! 3. A new log begins after everything that the damaged one had.

use crate::host::volume::{BeforeRepair, end_of};
use crate::oracle::{Violation, text};
use crate::simulation::Simulation;
use crate::world::bit_rot::{ARRIVED, ROTTEN};
use raft_engine::consensus::HardState;
use startup::repair::{Record, Request};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Origin of the damage of a store that was intact at its source.
const IN_TRANSIT: &str = "in transit";

/// The way in which a store arrives for a repair.
#[derive(Clone)]
pub(crate) enum Delivery {
    Intact,
    Damaged,
    Outdated(PathBuf),
}

impl Delivery {
    pub(crate) fn copy(&self, store: &Path, to: &Path) -> std::io::Result<()> {
        if store.join(ROTTEN).exists() {
            fs::write(to.with_file_name("..").join(ARRIVED), "")?;
        }
        match self {
            Delivery::Intact => crate::world::process::copy(store, to),
            Delivery::Damaged => {
                crate::world::process::copy(store, to).and_then(|()| fs::write(to.join(ROTTEN), IN_TRANSIT))
            }
            Delivery::Outdated(old) => crate::world::process::copy(old, to),
        }
    }
}

fn store_id(store: &Path) -> Option<String> {
    fs::read_to_string(store.join(crate::world::store::NAME)).ok()
}

impl Simulation {
    pub(crate) fn keep_old_store(&mut self, host: usize) -> Result<(), Violation> {
        if self.hosts[host].serving().is_some() {
            let (path, history) = (self.new_path(), self.history_of(host));
            self.hosts[host]
                .volume
                .current_store()?
                .checkpoint(&path)
                .map_err(text)?;
            self.histories.all[history].old_store = Some(path);
        }
        Ok(())
    }

    pub(crate) fn delivery(&mut self, source: usize, request: &Request) -> Delivery {
        let history = self.history_of(source);
        let old = self.histories.all[history].old_store.clone();
        // Only the source can tell whether a store has a new entry.
        match (self.rng.below(5), old.filter(|_| !request.needs_new_entry)) {
            _ if self.healed => Delivery::Intact,
            (0, _) => Delivery::Damaged,
            (1, Some(old)) => Delivery::Outdated(old),
            _ => Delivery::Intact,
        }
    }

    /// Remembers the state of a stopped member for the checks of its repair.
    pub(crate) fn note_damage(&mut self, host: usize, is_log_damaged: bool) -> Result<(), Violation> {
        let history = self.history_of(host);
        let nodes = self
            .hosts_of(history)
            .filter_map(|other| self.hosts[other].node());
        let committed = nodes.map(|node| node.raft().committed()).max().unwrap_or(0);
        let volume = &mut self.hosts[host].volume;
        if volume.before_repair.is_none() {
            let record = Record::load(&volume.dir).map_err(text)?;
            volume.before_repair = Some(BeforeRepair {
                store: store_id(&volume.store_path()?).ok_or("no store")?,
                log: volume.log().ok(),
                committed,
                is_log_damaged: is_log_damaged || volume.is_cut || volume.flipped.is_some(),
                completed_repairs: record.map_or(0, |record| record.completed),
            });
        }
        Ok(())
    }

    /// Checks that a repair has not discarded the member's own store.
    pub(crate) fn check_store_is_kept(&self, host: usize) -> Result<(), Violation> {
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
    pub(crate) fn check_repair(&mut self, host: usize) -> Result<Option<BeforeRepair>, Violation> {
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
        (volume.flipped, volume.is_cut) = (None, false);
        let new = &volume.log()?;
        let old = before.log.as_ref().unwrap_or(new);
        let state = |log: &wal::Recovered| HardState::decode(log.hard_state.clone()).unwrap_or_default();
        let (old_state, new_state) = (state(old), state(new));
        let start = (new.marker.term, new.marker.index);
        let is_within_old = start == (old.marker.term, old.marker.index)
            || old.entries.iter().any(|entry| (entry.term, entry.index) == start);
        let fault = if volume.store_path()?.join(ROTTEN).exists() {
            "installed a damaged store"
        } else if kept.collect::<BTreeSet<&str>>().len() > 1 {
            "kept the files of an earlier repair"
        } else if before.is_log_damaged {
            // An old copy can have led the cluster back.
            match (Some(start) > before.log.as_ref().map(end_of) && start.1 > before.committed)
                || volume.is_split
            {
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
        if let Some(history) = volume.history.filter(|_| before.is_log_damaged) {
            // The member has forgotten the terms and votes that can have no effect any more.
            self.histories.all[history]
                .durability
                .forget(self.hosts[host].member_id);
        }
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
