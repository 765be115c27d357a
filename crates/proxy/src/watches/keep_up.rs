//! Moves quiet upstream watches along with the cluster's revision, so that they can resume after a compaction.
//!
//! One watch at a time asks for progress. Only if that shows a new revision do the others ask too.

use super::{PROGRESS_SPACING, Watches};
use rpc_client::ProgressCheck;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Requests that are sent together, and then share their packets and wake-ups.
const BATCH: u32 = 100;
/// Time for the response that shows the cluster's revision. A later one counts in the next round.
const RESPONSE_TIME: Duration = Duration::from_millis(200);

/// Runs until the watches are dropped.
pub(super) async fn run(watches: Weak<Watches>) -> Option<()> {
    let mut scout = 0;
    loop {
        sleep(ProgressCheck::INTERVAL - RESPONSE_TIME).await;
        let watches = watches.upgrade()?;
        let Some(next) = watches.update(|hub| hub.upstream_after(scout)) else {
            continue;
        };
        scout = next;
        watches.state.lock().request_progress(scout);
        sleep(RESPONSE_TIME).await;
        let outdated = watches.update(|hub| hub.outdated_upstream_watches());
        for (number, batch) in outdated.chunks(BATCH as usize).enumerate() {
            if number > 0 {
                sleep(PROGRESS_SPACING * BATCH).await;
            }
            let state = watches.state.lock();
            batch.iter().for_each(|id| state.request_progress(*id));
        }
    }
}
