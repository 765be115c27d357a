//! Defragments the store: on request, and once after the start if enough space can be freed.

use super::job::{Job, NEVER};
use crate::state::shared::Shared;
use mvcc::PurgeProgress;
use std::sync::Arc;
use std::time::Duration;

/// A defragmentation waits this often for slow readers of compacted history. Then their space is freed later.
const WAITS_MAX: usize = 500;
const WAIT: Duration = Duration::from_millis(10);

/// Defragments after the start if at least `threshold` bytes can be freed. Readers and writers do not wait for it.
pub(crate) struct DefragmentAtStart {
    node: Arc<Shared>,
    threshold: u64,
    done: bool,
}

impl DefragmentAtStart {
    pub(crate) fn new(node: Arc<Shared>, threshold: u64) -> DefragmentAtStart {
        DefragmentAtStart {
            node,
            threshold,
            done: false,
        }
    }
}

impl Job for DefragmentAtStart {
    fn turn(&mut self, _now: Duration) -> Duration {
        if !std::mem::replace(&mut self.done, true) {
            defragment_if_worthwhile(&self.node, self.threshold);
        }
        NEVER
    }
}

fn defragment_if_worthwhile(node: &Shared, threshold: u64) {
    let sizes = node.state.store.sizes();
    let free = sizes.allocated.saturating_sub(sizes.in_use);
    if free < threshold {
        tracing::info!(
            "current-db-size-bytes" = sizes.allocated,
            "current-db-size-in-use-bytes" = sizes.in_use,
            "bootstrap-defrag-threshold-bytes" = threshold,
            "Skipping defragmentation"
        );
        return;
    }
    match defragment(node) {
        Ok(()) => tracing::info!(
            "freed-bytes" = free,
            "bootstrap-defrag-threshold-bytes" = threshold,
            "finished bootstrap defragmentation"
        ),
        Err(error) => tracing::warn!(%error, "bootstrap defragmentation failed"),
    }
}

/// Returns the free space to the file system. Blocks until the storage engine has finished.
pub(crate) fn defragment(node: &Shared) -> mvcc::Result<()> {
    let timer = node.metrics.defragment.start_timer();
    node.metrics.defragmenting.inc();
    let result = try_defragment(node);
    node.metrics.defragmenting.dec();
    timer.observe_duration();
    result
}

fn try_defragment(node: &Shared) -> mvcc::Result<()> {
    support::failpoint::point!("defragOpenFileError" => |text| return Err(storage::Error::Engine(text).into()));
    support::failpoint::point!("defragBeforeCopy");
    support::failpoint::point!("defragdbFail" => |text| return Err(storage::Error::Engine(text).into()));
    purge(node)?;
    node.store.backend().defragment()?;
    support::failpoint::point!("defragBeforeRename");
    node.state.store.reset_allocated_size()?;
    // No log entry would repeat that after a crash.
    Ok(node.store.flush(node.applied_index.get())?)
}

/// Removes all obsolete records from the engine's files.
#[expect(
    clippy::disallowed_methods,
    reason = "a reader does not signal that it has dropped its view"
)]
fn purge(node: &Shared) -> mvcc::Result<()> {
    node.state.store.request_purge();
    let mut waits = 0;
    while waits < WAITS_MAX && !node.is_stopping() {
        match node.state.store.purge_step()? {
            PurgeProgress::Idle => return Ok(()),
            PurgeProgress::More => continue,
            PurgeProgress::NeedsFlush { .. } => node.store.flush(node.applied_index.get())?,
            _ => {}
        }
        waits += 1;
        std::thread::sleep(WAIT);
    }
    tracing::warn!(
        "defragmentation leaves compacted history that is still being read; it is removed afterwards"
    );
    Ok(())
}
