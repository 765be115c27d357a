//! Notes when revisions were written. While this member catches up, the time at which it applies them says nothing.

use super::recorder::{TICK, interval};
use super::status;
use crate::shared::Shared;
use crate::shared::recorded::time_ms;
use mvcc::Read;
use tokio::time::Instant;

/// Records until it is dropped.
pub(super) async fn observe(shared: &Shared) {
    let mut ticks = interval(shared, TICK);
    let mut leader = shared.node.leader_watch();
    loop {
        // `shared` keeps the sender.
        let _ = leader.wait_for(Option::is_some).await;
        // After a start, a partition or a pause, only the leader can tell how far behind this member is.
        let mut checked = Instant::now();
        if !catch_up(shared).await {
            ticks.tick().await;
            continue;
        }
        while checked.elapsed() < 2 * TICK && matches!(leader.has_changed(), Ok(false)) {
            checked = Instant::now();
            if status::is_current(shared) {
                let revision = shared.node.view().revision().0;
                shared.recorder.0.lock().revisions.record(time_ms(), revision);
            }
            ticks.tick().await;
            if *shared.node.lag_watch().borrow() {
                break;
            }
        }
    }
}

/// Records the last revisions before a stop, if the member was following the cluster until now.
pub(super) fn finish(shared: &Shared) {
    let (revision, now_ms, is_current) = (
        shared.node.view().revision().0,
        time_ms(),
        status::is_current(shared),
    );
    let times = &mut shared.recorder.0.lock().revisions;
    if is_current
        && times
            .recorded_ms()
            .is_some_and(|last_ms| now_ms - last_ms < 2 * TICK.as_millis() as i64)
    {
        times.record(now_ms, revision);
    }
}

/// Passes a read barrier that stays out of the metrics and warnings about clients' reads.
pub(super) async fn catch_up(shared: &Shared) -> bool {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    shared.node.raft().read_index(Box::new(move |result| {
        let _ = sender.send(result.is_ok());
    }));
    receiver.await.unwrap_or(false)
}
