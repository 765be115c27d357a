//! Splits the size in use into the newest versions of live keys, and history.
//!
//! No row holds this split, because earlier versions would not keep it up to date. The keys are read once on request, and
//! the writer counts what changes.

use crate::{Result, Sizes, Store};
use model::KeyRange;
use std::ops::ControlFlow;

impl Store {
    /// Returns the part of [`Sizes::in_use`] that no compaction can free, and the rest. `None` until
    /// [`Store::measure_live_size`] has finished, and again after the backend is replaced.
    pub fn live_and_history_size(&self) -> Option<(u64, u64)> {
        self.shared.split.get()
    }

    /// Reads all keys for [`Store::live_and_history_size`], unless that is known. Gives up once `is_stopping` is true.
    pub fn measure_live_size(&self, is_stopping: &dyn Fn() -> bool) -> Result<()> {
        if self.live_and_history_size().is_some() {
            return Ok(());
        }
        let state = self.shared.state.lock();
        let (view, epoch, change) = (self.view(), state.epoch, state.live.change);
        drop(state);
        let (mut bytes, mut is_complete) = (0, true);
        view.visit(&KeyRange::all(), 0, &mut |found| {
            bytes += Sizes::of_version(found.bytes() as u64) as i64;
            is_complete = !is_stopping();
            Ok(match is_complete {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            })
        })?;
        let mut state = self.shared.state.lock();
        if is_complete && state.epoch == epoch {
            state.live.initial = Some(bytes - change);
            self.shared.update_stats(&state);
        }
        Ok(())
    }
}
