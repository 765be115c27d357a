//! Notes when revisions were written. While this member catches up, the time at which it applies them says nothing.

use super::TICK;
use crate::monitor::Monitor;
use crate::status;
use crate::system::time_ms;
use mvcc::Read;
use tokio::time::Instant;

/// Records until it is dropped.
pub(super) async fn observe(monitor: &Monitor) {
    let mut ticks = monitor.interval(TICK);
    let mut leader = monitor.node.leader_watch();
    loop {
        // `monitor` keeps the sender.
        let _ = leader.wait_for(Option::is_some).await;
        // After a start, a partition or a pause, only the leader can tell how far behind this member is.
        let mut checked = Instant::now();
        if !catch_up(monitor).await {
            ticks.tick().await;
            continue;
        }
        while checked.elapsed() < 2 * TICK && matches!(leader.has_changed(), Ok(false)) {
            checked = Instant::now();
            if status::is_current(monitor) {
                let revision = monitor.node.view().revision().0;
                monitor.recorded.lock().revisions.record(time_ms(), revision);
            }
            ticks.tick().await;
            if *monitor.node.lag_watch().borrow() {
                break;
            }
        }
    }
}

/// Records the last revisions before a stop, if the member was following the cluster until now.
pub(super) fn finish(monitor: &Monitor) {
    let (revision, now_ms, is_current) = (
        monitor.node.view().revision().0,
        time_ms(),
        status::is_current(monitor),
    );
    let times = &mut monitor.recorded.lock().revisions;
    if is_current
        && times
            .recorded_ms()
            .is_some_and(|last_ms| now_ms - last_ms < 2 * TICK.as_millis() as i64)
    {
        times.record(now_ms, revision);
    }
}

/// Passes a read barrier that stays out of the metrics and warnings about clients' reads.
pub(super) async fn catch_up(monitor: &Monitor) -> bool {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    monitor.node.raft().read_index(Box::new(move |result| {
        let _ = sender.send(result.is_ok());
    }));
    receiver.await.unwrap_or(false)
}
