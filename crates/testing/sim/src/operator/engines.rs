//! Members that change their storage engine. From then on, all snapshots and repairs exchange rows instead of files.
//!
//! After each step of a conversion and each crash, the member's store has the same rows, and its log is unchanged.

use super::steps::Operator;
use crate::host::crashes::CRASH;
use crate::host::volume::Volume;
use crate::host::volume::end_of;
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::time::SECOND;
use startup::data_dir::{DataDir, Options};
use std::sync::atomic::Ordering;

/// Returns the applied index, the hashes of the state and of its history, and the end of the log. A conversion keeps them.
fn state_of(volume: &Volume) -> Result<impl PartialEq + std::fmt::Debug + use<>, Violation> {
    let store = volume.current_store()?;
    let applied = state_machine::ConsistentIndex::load(&*store.snapshot().map_err(text)?).map_err(text)?;
    let (keys, _) = mvcc::Store::open(store, mvcc::Options::default()).map_err(text)?;
    let hashes = (
        keys.hash().map_err(text)?,
        keys.view().hash_kv().map_err(text)?.hash,
    );
    Ok((applied.index, hashes, end_of(&volume.log()?)))
}

impl Operator<'_> {
    /// Converts a member, which meanwhile falls behind. Sometimes it then needs a repair.
    pub(super) fn change_engine(&mut self, host: usize) -> Result<(), Violation> {
        if self.sim.hosts[host].serving().is_none() || self.sim.hosts[host].volume.is_damaged() {
            return Ok(());
        }
        self.sim.outbox.engines_differ.store(true, Ordering::Relaxed);
        self.stop(host);
        if !self.convert(host)? && self.sim.rng.percent(50) {
            self.convert(host)?;
        }
        self.run_for(2 * SECOND)?;
        self.start(host);
        if self.sim.config.crash.is_none() && self.sim.rng.percent(30) {
            self.run_for(2 * SECOND)?;
            self.damage_store(host)?;
        }
        Ok(())
    }

    /// Does the work of `quorateutl convert` on a stopped host. Returns whether that has succeeded.
    fn convert(&mut self, number: usize) -> Result<bool, Violation> {
        self.sim.record(&format!("h{number} is converted"));
        let host = &self.sim.hosts[number];
        let before = state_of(&host.volume)?;
        host.crashes.follow(&host.volume.root).map_err(text)?;
        let options = Options {
            data_dir: &host.volume.dir,
            wal_dir: Some(&host.volume.wal),
            open_store: host.volume.opener(),
            disk: host.crashes.disk(),
        };
        let convert = |dir: DataDir| dir.convert("other", &host.volume.opener(), |_| Box::new(|_, _| {}));
        let result = DataDir::open(options).and_then(convert).map_err(text);
        // The power can also fail after the last operation.
        let _ = host.crashes.step(None);
        host.volume.stores.crash(0);
        if host.crashes.has_struck() {
            self.sim.after_crash(number)?;
        }
        let volume = &self.sim.hosts[number].volume;
        volume.check_operators_files()?;
        let after = state_of(volume).map_err(|error| format!("h{number} after its conversion: {error}"))?;
        if after != before {
            return Err(format!(
                "the conversion has changed h{number} from {before:?} to {after:?}"
            ));
        }
        match result {
            Ok(_) => self.sim.count("conversions"),
            Err(error) if error.contains(CRASH) || error.contains("its present engine") => return Ok(false),
            Err(error) => return Err(format!("h{number} cannot be converted: {error}")),
        }
        Ok(true)
    }
}
