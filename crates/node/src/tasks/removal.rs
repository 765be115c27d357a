//! Stops a member that was removed from the cluster.

use crate::lifecycle::Stop;
use crate::state::inner::NodeInner;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time for which a removed member keeps running, so that its response reaches the client that requested the removal.
const STOP_DELAY: Duration = Duration::from_secs(1);

pub(crate) async fn run(node: Arc<NodeInner>) {
    loop {
        if node.notifiers.removed.load(Ordering::Acquire) {
            break;
        }
        tokio::select! {
            biased;
            () = node.notifiers.removal.notified() => {}
            () = node.stopping() => return,
        }
    }
    tokio::select! {
        biased;
        () = tokio::time::sleep(STOP_DELAY) => {}
        () = node.stopping() => return,
    }
    node.shut_down(Stop::Halt).await;
}
