//! A cluster comes back from copies of its files, which were read at different times while it ran.
//!
//! One copy has every write that clients have seen. So the checks of every run apply: once the operator has accepted the
//! loss, the cluster must serve again, and must lose none of those writes.

use super::Run;
use crate::host::volume::end_of;
use crate::oracle::{Check, Violation, text};
use crate::world::disk::Disk;
use crate::world::store::Stores;
use crate::world::time::{MILLI, SECOND};
use std::sync::Arc;
use wal::{Dir, MemoryDir, Record, Wal};

const PERSIST_RECORD: &str = "synced.tmp";

/// The files of a member at an earlier time.
struct EarlyCopy {
    log: MemoryDir,
    stores: Stores,
}

impl Run<'_> {
    pub(super) fn return_with_old_store(&mut self) -> Check {
        let volume = &self.sim.hosts[0].volume;
        let (stores, (_, copied_at)) = (volume.stores.crashed(0), end_of(&volume.log()?));
        self.run_for(8 * SECOND)?;
        self.sim.crash(0, false);
        self.sim.hosts[0].volume.stores = Arc::new(stores);
        if copied_at < self.sim.hosts[0].volume.log()?.marker.index {
            self.sim.count("stores that end before their logs begin");
        }
        self.start_copies(&[0], 0)
    }

    pub(super) fn return_from_copies(&mut self) -> Check {
        let (mut hosts, mut copies, mut ends) =
            (Vec::from_iter(0..self.sim.hosts.len()), Vec::new(), Vec::new());
        for host in hosts.clone() {
            let log = self.sim.hosts[host].volume.disk.files().crash(0);
            if self.sim.rng.percent(70) {
                self.run_for(400 * MILLI)?;
                self.sim.hosts[host]
                    .volume
                    .current_store()?
                    .flush()
                    .map_err(text)?;
            }
            let stores = self.sim.hosts[host].volume.stores.crashed(0);
            copies.push(EarlyCopy { log, stores });
            self.run_for(400 * MILLI)?;
        }
        for host in hosts.clone() {
            self.sim.crash(host, false);
            ends.push((
                end_of(&self.sim.hosts[host].volume.log()?),
                self.sim.rng.below(100),
                host,
            ));
        }
        let ((_, last_index), _, best) = ends.into_iter().max().ok_or("no members")?;
        for (host, copy) in copies.into_iter().enumerate() {
            if self.sim.rng.percent(85) {
                self.restore(host, (host != best).then_some(copy))?;
            }
        }
        hosts.sort_by_key(|host| *host != best);
        if self.sim.rng.percent(33) {
            // The other machines are lost.
            self.start_copies(&hosts[..=hosts.len() / 2], last_index + 1)?;
        } else {
            // The operator's consent is left over from an earlier loss.
            self.start_copies(&hosts[1..], 1)?;
            self.run_for(8 * self.sim.config.election)?;
            self.start_copies(&[best], 1)?;
            self.run_for(8 * self.sim.config.election)?;
            hosts.iter().for_each(|host| self.sim.crash(*host, false));
            self.start_copies(&hosts, last_index + 1)?;
        }
        self.expect(
            "the election among copies",
            30 * self.sim.config.election,
            |run| run.sim.leader().is_some(),
        )?;
        self.start_copies(&hosts, 0)
    }

    /// Replaces the files of a stopped member by `early`. Its store or its persist record was copied later than its segments.
    fn restore(&mut self, host: usize, early: Option<EarlyCopy>) -> Check {
        let volume = &mut self.sim.hosts[host].volume;
        let record = later_record(
            &volume.disk.files(),
            end_of(&volume.log()?),
            self.sim.config.segment_bytes,
        )?;
        if let Some(early) = early {
            volume.change_log(|disk| *disk = Disk::with_files(early.log))?;
            volume.stores = Arc::new(early.stores);
        }
        let (_, end) = end_of(&volume.log()?);
        volume.is_cut = volume.stores.state().is_some_and(|(applied, _)| applied > end);
        if !volume.is_cut || self.sim.rng.percent(20) {
            volume.change_log(|disk| disk.files().write(PERSIST_RECORD, record))?;
        }
        self.sim
            .totals
            .count("logs that end before their stores", volume.is_cut.into());
        // The only voter stops until the operator has accepted its loss.
        self.sim.hosts[host].volume.is_cut |= self.sim.config.members == 1;
        self.sim.record(&format!("h{host} is a copy that ends at {end}"));
        Ok(())
    }

    fn start_copies(&mut self, hosts: &[usize], accepted_loss: u64) -> Check {
        for host in hosts {
            self.sim.hosts[*host].flags.accepted_log_loss = accepted_loss;
            self.sim.start_in(*host, 0);
        }
        self.expect("the start of the copies", 30 * SECOND, |run| {
            // The only voter stops until the operator has accepted its loss.
            run.sim.hosts.len() == 1 || hosts.iter().all(|host| run.sim.hosts[*host].process.is_some())
        })
    }
}

/// Returns the persist record that a log would have after one more entry.
fn later_record(files: &MemoryDir, end: (u64, u64), segment_bytes: u64) -> Result<Vec<u8>, Violation> {
    let later = MemoryDir::new();
    for name in files.list().map_err(text)? {
        later.write(&name, files.read(&name).unwrap_or_default());
    }
    let options = wal::Options {
        segment_bytes,
        background: false,
        fsync: true,
    };
    let (term, index) = end;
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
