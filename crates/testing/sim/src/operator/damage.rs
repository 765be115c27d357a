//! Damaged stores and logs in a run with an operator.

use super::steps::{HOSTS, Operator};
use crate::host::VOTERS;
use crate::oracle::{Violation, text};
use crate::world::bit_rot::{MET, ROTTEN};
use crate::world::time::SECOND;
use std::fs;

impl Operator<'_> {
    fn may_damage(&self, host: usize) -> bool {
        self.sim.hosts[host].serving().is_some() && self.sim.hosts.iter().all(|it| !it.volume.is_damaged())
    }

    pub(super) fn damage_store(&mut self, host: usize) -> Result<(), Violation> {
        let store = self.sim.hosts[host].volume.store_dir();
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
        let is_plain = self.checks.volume_changes == 0 && !self.sim.net.is_cut();
        if !(is_plain && self.may_damage(host) && (0..VOTERS).all(|other| self.is_working_voter(host, other)))
        {
            return Ok(());
        }
        self.stop(host);
        let path = startup::founding::file::path(&self.sim.hosts[host].volume.dir);
        match self.sim.rng.percent(50) {
            true => fs::remove_file(path).map_err(text)?,
            false => fs::write(path, "{").map_err(text)?,
        }
        self.start(host);
        self.expect("the start without a record of the founding", 15 * SECOND, |run| {
            run.sim.hosts[host].serving().is_some()
        })
    }

    /// A forced cluster grows to its size again, and the flag stays.
    pub(super) fn damage_forced_member(&mut self, host: usize) -> Result<(), Violation> {
        let is_whole = (0..VOTERS).all(|other| self.is_working_voter(host, other));
        let is_plain =
            self.checks.volume_changes == 0 && !self.sim.net.is_cut() && !self.sim.hosts[host].flags.replaces;
        if !(is_whole && is_plain && host < VOTERS) {
            return Ok(());
        }
        for other in (0..HOSTS).filter(|other| *other != host) {
            self.wipe(other)?;
        }
        self.begin_force(host);
        self.expect("the forced start", 15 * SECOND, |run| {
            run.is_working_voter(host, host)
        })?;
        self.sim.hosts.iter().for_each(|host| host.crashes.plan(None));
        for other in (0..VOTERS).filter(|other| *other != host) {
            self.add_member(host, other)?;
        }
        self.run_for(SECOND)?;
        self.damage_store(host)?;
        self.expect("the repair of a forced member", 30 * SECOND, |run| {
            run.is_working_voter(host, host)
        })
    }

    pub(super) fn damage_log(&mut self, host: usize) -> Result<(), Violation> {
        if !self.may_damage(host) {
            return Ok(());
        }
        if self.sim.rng.percent(50) {
            // Without writes, only the repair adds an entry after the lost ones.
            self.sim.quiet_until = self.sim.now + 5 * SECOND;
            self.run_for(SECOND / 2)?;
        }
        if !self.may_damage(host) {
            return Ok(());
        }
        let is_plain = self.checks.volume_changes == 0 && !self.sim.net.is_cut();
        let is_whole = is_plain && (0..VOTERS).all(|other| self.is_working_voter(host, other));
        let is_whole = is_whole
            && self.sim.hosts[host]
                .node()
                .is_some_and(|it| it.cluster().members().len() == VOTERS);
        self.stop(host);
        self.sim.note_damage(host, true)?;
        let files = fs::read_dir(&self.sim.hosts[host].volume.wal).map_err(text)?;
        let paths = files.flatten().map(|entry| entry.path());
        let segments = paths.filter(|path| path.file_name().is_some_and(|name| name.len() == 37));
        let last = segments.max().ok_or("no log")?;
        let mut bytes = fs::read(&last).map_err(text)?;
        let is_first = last
            .to_string_lossy()
            .ends_with("0000000000000000-0000000000000000.wal");
        if is_whole && is_first && self.sim.rng.percent(50) {
            // The entries of the first moments remain, when a cluster that has grown had one voter.
            bytes.truncate(self.sim.rng.within(100, 600) as usize);
        } else {
            // In the header, where no damage looks like a torn write.
            bytes[self.sim.rng.within(8, 40) as usize] ^= 4;
        }
        fs::write(last, bytes).map_err(text)?;
        self.start(host);
        self.run_for(2 * SECOND)?;
        self.expect("the repair of a log", 30 * SECOND, |run| {
            !is_whole || run.is_working_voter(host, host)
        })
    }
}
