//! The size of old revisions. Measuring it reads all changes since the last compaction, so that happens only near the quota,
//! and only while someone looks.

use parking_lot::Mutex;
use std::ops::ControlFlow;
use std::sync::Arc;
use tokio::time::Instant;

/// The pause after a measurement, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 20;

#[derive(Default)]
pub(super) struct HistorySize(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_running: bool,
    last: Option<Measurement>,
}

#[derive(Clone, Copy)]
struct Measurement {
    bytes: Option<i64>,
    revision: i64,
    in_use: i64,
    next: Instant,
}

impl HistorySize {
    /// Returns the last result if the store is about as large as then. Starts another measurement if one is due.
    pub(crate) fn get(
        &self,
        node: &node::Handle,
        is_stopping: impl Fn() -> bool + Send + 'static,
    ) -> Option<i64> {
        let status = node.maintenance().status(&node.root()).ok()?;
        let (in_use, quota, revision) = (
            status.db_size_in_use,
            status.db_size_quota,
            status.header?.revision,
        );
        if quota == 0 || in_use < quota / 4 * 3 {
            return None;
        }
        if let Some(live) = node.maintenance().live_size() {
            return Some((in_use - live as i64).max(0));
        }
        let (mut state, begin) = (self.0.lock(), Instant::now());
        let is_outdated =
            |last: Measurement| (last.revision != revision || last.in_use != in_use) && begin >= last.next;
        if !state.is_running && state.last.is_none_or(is_outdated) {
            state.is_running = true;
            let (state, view) = (Arc::clone(&self.0), node.view());
            tokio::task::spawn_blocking(move || {
                let mut bytes = 0;
                let read = view.visit_history_sizes(&mut |_, size| {
                    bytes += size as i64;
                    if is_stopping() {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                });
                let next = Instant::now() + begin.elapsed() * PAUSE_FACTOR;
                let last = Some(Measurement {
                    bytes: read.is_ok().then_some(bytes),
                    revision,
                    in_use,
                    next,
                });
                *state.lock() = State {
                    is_running: false,
                    last,
                };
            });
        }
        state
            .last
            .filter(|last| (last.in_use - in_use).abs() < quota / 20)?
            .bytes
    }
}
