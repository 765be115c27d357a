//! Every member loses the synced end of its log, and with it writes that clients have seen.
//!
//! The cluster must not serve until the operator accepts that, and must then continue above all revisions of the lost
//! history. This happens twice, and the consent to the first loss stays in the flags.

use super::Run;
use crate::host::volume::end_of;
use crate::oracle::{Check, Violation, text};
use crate::world::disk::Disk;
use crate::world::time::{MILLI, SECOND};
use mvcc::Read;
use std::sync::Arc;
use wal::Wal;

impl Run<'_> {
    pub(super) fn lose_acknowledged_writes(&mut self) -> Check {
        for consent in [1_000_000, 1_000_001] {
            let seen = self.cut_all_logs()?;
            (0..self.sim.hosts.len()).for_each(|host| self.sim.start_in(host, 0));
            self.run_for(12 * self.sim.config.election)?;
            if let Some(host) = self.sim.hosts.iter().position(|host| host.serving().is_some()) {
                return Err(format!(
                    "h{host} serves after a loss that the operator has not accepted"
                ));
            }
            for host in 0..self.sim.hosts.len() {
                self.sim.crash(host, false);
                self.sim.hosts[host].flags.accepted_log_loss = consent;
                self.sim.start_in(host, 0);
            }
            self.expect("the start after the loss", 30 * self.sim.config.election, |run| {
                run.sim.hosts.iter().all(|host| host.serving().is_some())
            })?;
            for (number, host) in self.sim.hosts.iter().enumerate() {
                let revision = host.serving().map_or(i64::MAX, |node| node.view().revision().0);
                if revision <= seen {
                    return Err(format!(
                        "h{number} serves revision {revision}, but clients have seen {}",
                        seen
                    ));
                }
            }
            self.sim.histories.last = self.sim.history_of(0);
            self.sim.shared().endpoints = Vec::from_iter(0..self.sim.hosts.len());
            self.run_for(2 * SECOND)?;
            let shared = self.sim.shared();
            if let Some((reused, _)) = shared.checker.kv_model.written.range(..=seen).next() {
                return Err(format!("revision {reused} has a second meaning"));
            }
            drop(shared);
            self.sim.count("accepted losses");
        }
        Ok(())
    }

    /// Stops all members, and takes their files back to an earlier time. A minority may not know that it has lost anything,
    /// as if it had only been behind, and the best log may be among those. Returns the last revision before that.
    fn cut_all_logs(&mut self) -> Result<i64, Violation> {
        let members = self.sim.hosts.len();
        let mut copies = Vec::new();
        for host in 0..members {
            let volume = &self.sim.hosts[host].volume;
            copies.push((volume.disk.files().crash(0), volume.stores.crashed(0)));
            self.run_for(200 * MILLI)?;
        }
        let revision = |run: &Run| run.sim.shared().checker.kv_model.revision;
        let copied = revision(self);
        self.expect("a write after the copies", 60 * SECOND, |run| {
            revision(run) > copied + 1
        })?;
        // Until every member has synced it.
        self.run_for(SECOND)?;
        let last = revision(self);
        (0..members).for_each(|host| self.sim.crash(host, false));
        let knowing = self.sim.rng.within(members as u64 / 2 + 1, members as u64) as usize;
        let options = wal::Options {
            segment_bytes: self.sim.config.segment_bytes,
            background: false,
            fsync: true,
        };
        for (host, (log, stores)) in copies.into_iter().enumerate() {
            let volume = &mut self.sim.hosts[host].volume;
            let before = volume.log()?;
            if host < knowing {
                let (mut wal, _) = Wal::open_in(Arc::new(log.clone()), options.clone()).map_err(text)?;
                wal.record_lost_tail(end_of(&before), &before.hard_state)
                    .map_err(text)?;
            }
            volume.change_log(|disk| *disk = Disk::with_files(log))?;
            (volume.stores, volume.history, volume.is_cut) = (Arc::new(stores), None, true);
            let (_, end) = end_of(&volume.log()?);
            self.sim.record(&format!("h{host} has lost its log after {end}"));
        }
        let lost = self.sim.histories.last;
        self.sim.histories.all[lost].clients = None;
        self.sim.digests = Default::default();
        Ok(last)
    }
}
