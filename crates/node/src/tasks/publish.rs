//! Publishes the name and client URLs of this member through the log, once per start. The member then counts as
//! started.

use crate::state::inner::NodeInner;
use std::sync::Arc;
use std::time::Duration;

/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Interval between two looks at the log.
const LOG_INTERVAL: Duration = Duration::from_millis(5);

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find.
    pub enum ReadyBug {
        /// A member is ready before its own log has an entry of a leader.
        AheadOfLog,
    }
}

#[support::seeded_bugs::seeded_bug(ReadyBug::AheadOfLog, node.store.held.written(applied) => applied)]
pub(crate) async fn run(node: Arc<NodeInner>) {
    while !node.is_stopping() {
        match node.publish_attributes().await {
            Ok(_) => {
                // A ready member records that it has a history. A log without one would look replaced after a crash.
                let applied = node.applied_index.get().0;
                while node.store.held.written(applied) < applied {
                    if node.is_stopping() {
                        return;
                    }
                    tokio::time::sleep(LOG_INTERVAL).await;
                }
                node.notifiers.ready.set();
                return;
            }
            Err(error) => {
                tracing::warn!(%error, "failed to publish local member to cluster through raft; will retry")
            }
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
            () = node.stopping() => return,
        }
    }
}
