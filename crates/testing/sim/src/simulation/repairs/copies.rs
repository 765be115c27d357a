//! A cluster comes back from copies of its files, which were read at different times while it ran.
//!
//! One copy has every write that clients have seen. So the checks of every run apply: the cluster must serve again, and
//! must lose none of those writes.

use super::overlaps::without_faults;
use super::{DamagedMember, RepairReport, Run, run, text};
use crate::config::SimConfig;
use crate::oracle::Violation;
use crate::world::disk::Disk;
use crate::world::store::Stores;
use crate::world::time::{MILLI, SECOND};
use startup::repair::ShortLog;
use std::sync::Arc;
use wal::{Dir, MemoryDir, Record, Wal};

const PERSIST_RECORD: &str = "synced.tmp";

/// The files of a member at an earlier time.
struct EarlyCopy {
    log: MemoryDir,
    stores: Stores,
}

/// Runs a seed in which all members stop, and some or all of them start from copies. The report counts the logs that have
/// begun again after their stores.
pub fn run_with_copies(seed: u64) -> Result<RepairReport, Violation> {
    let config = SimConfig {
        // A persist record that is two segments ahead shows no loss.
        segment_bytes: 64 << 10,
        pre_vote: seed % 7 != 6,
        ..without_faults(seed, [3, 5, 2, 3, 1][seed as usize % 5])
    };
    run(seed, config, |run| run.return_from_copies(seed % 3 == 1))
}

/// Runs a seed in which a member starts with a store that was copied long before its log. The report counts the stores
/// that end before the snapshot marker.
pub fn run_with_old_stores(seed: u64) -> Result<RepairReport, Violation> {
    let config = SimConfig {
        // No segment is released meanwhile, and no follower needs a snapshot.
        segment_bytes: 4 << 20,
        // The marker moves often.
        snapshot_count: 20,
        catch_up_entries: 5,
        flush_age: SECOND,
        ..without_faults(seed, 1)
    };
    run(seed, config, Run::return_with_old_stores)
}

impl Run {
    fn return_with_old_stores(&mut self) -> Result<(), Violation> {
        let ids = Vec::from_iter(self.simulation.machines.keys().copied());
        for id in ids {
            self.run_for(3 * SECOND)?;
            let machine = &self.simulation.machines[&id];
            let (stores, (_, copied_at)) = (machine.stores.crashed(0), last_entry(&machine.disk.files())?);
            self.run_for(8 * SECOND)?;
            self.simulation.crash(id, false);
            let machine = self.simulation.machines.get_mut(&id).ok_or("no machine")?;
            machine.stores = Arc::new(stores);
            let log = Wal::inspect(&machine.disk.files())
                .map_err(text)?
                .ok_or("no log")?;
            self.report.stores += u64::from(copied_at < log.recovered.marker.index);
            self.start_copies(&[id], 0)?;
        }
        Ok(())
    }

    fn return_from_copies(&mut self, loses_machines: bool) -> Result<(), Violation> {
        let mut ids = Vec::from_iter(self.simulation.machines.keys().copied());
        let mut copies = Vec::new();
        self.run_for(3 * SECOND)?;
        for id in &ids {
            let log = self.simulation.machines[id].disk.files().crash(0);
            if self.rng.percent(70) {
                self.run_for(400 * MILLI)?;
                let store = self.simulation.machines[id].stores.open(&self.store(*id));
                store.and_then(|store| store.flush()).map_err(text)?;
            }
            let stores = self.simulation.machines[id].stores.crashed(0);
            copies.push(EarlyCopy { log, stores });
            self.run_for(400 * MILLI)?;
        }
        let mut ends = Vec::new();
        for id in &ids {
            self.simulation.crash(*id, false);
            self.allow_start(*id, false);
            ends.push((
                last_entry(&self.simulation.machines[id].disk.files())?,
                self.rng.below(100),
                *id,
            ));
        }
        let ((_, last_index), _, best) = ends.into_iter().max().ok_or("no members")?;
        for (id, copy) in ids.iter().zip(copies) {
            if self.rng.percent(85) {
                self.restore(*id, (*id != best).then_some(copy))?;
            }
        }
        ids.sort_by_key(|id| *id != best);
        if loses_machines {
            self.start_copies(&ids[..=ids.len() / 2], last_index + 1)?;
        } else {
            // The operator's consent is left over from an earlier loss.
            self.start_copies(&ids[1..], 1)?;
            self.run_for(8 * self.simulation.config.election)?;
            self.start_copies(&[best], 1)?;
        }
        let limit = self.simulation.now + 30 * self.simulation.config.election;
        while self.simulation.leader().is_none() {
            if self.simulation.now > limit {
                return Err("the copies elect no leader".to_owned());
            }
            self.step()?;
        }
        self.start_copies(&ids, 0)
    }

    /// Replaces the files of a stopped member by `early`. Its store or its persist record was copied later than its segments.
    fn restore(&mut self, id: u64, early: Option<EarlyCopy>) -> Result<(), Violation> {
        let machine = self.simulation.machines.get_mut(&id).ok_or("no machine")?;
        let record = later_record(&machine.disk.files(), self.simulation.config.segment_bytes)?;
        if let Some(early) = early {
            machine.disk = Disk::with_files(early.log);
            machine.stores = Arc::new(early.stores);
        }
        let files = machine.disk.files();
        let short_log = ShortLog::find(&self.site(id, &DamagedMember::default())).map_err(text)?;
        if short_log.is_none() || self.rng.percent(20) {
            files.write(PERSIST_RECORD, record);
        }
        self.simulation.record(&format!(
            "m{id:x} is a copy that ends at {:?}",
            last_entry(&files)?
        ));
        self.report.logs += u64::from(short_log.is_some());
        short_log
            .map_or(Ok(()), ShortLog::continue_from_store)
            .map_err(text)
    }

    fn start_copies(&mut self, ids: &[u64], accepted_loss: u64) -> Result<(), Violation> {
        for id in ids {
            self.allow_start(*id, true);
            self.step()?;
            let process = self.simulation.machines[id].process.as_ref();
            process
                .ok_or("a copy does not start")?
                .node
                .raft()
                .accept_log_loss(accepted_loss);
        }
        Ok(())
    }
}

/// Returns the term and the index of the last entry.
fn last_entry(files: &MemoryDir) -> Result<(u64, u64), Violation> {
    let log = Wal::inspect(files).map_err(text)?.ok_or("no log")?.recovered;
    Ok(log
        .entries
        .last()
        .map_or((log.marker.term, log.marker.index), |last| {
            (last.term, last.index)
        }))
}

/// Returns the persist record that a log would have after one more entry.
fn later_record(files: &MemoryDir, segment_bytes: u64) -> Result<Vec<u8>, Violation> {
    let later = MemoryDir::new();
    for name in files.list().map_err(text)? {
        later.write(&name, files.read(&name).unwrap_or_default());
    }
    let options = wal::Options {
        segment_bytes,
        background: false,
        fsync: true,
    };
    let (term, index) = last_entry(files)?;
    let (mut wal, _) = Wal::open_in(Arc::new(later.clone()), options).map_err(text)?;
    let entry = Record::Entry {
        kind: 0,
        index: index + 1,
        term,
        data: &[],
    };
    wal.append(&[entry]).and_then(|()| wal.sync()).map_err(text)?;
    Ok(later.read(PERSIST_RECORD).ok_or("no persist record")?)
}
