//! Publishes the name and client URLs of this member through the log, once per start. The member then counts as
//! started.

use crate::state::inner::NodeInner;
use std::sync::Arc;
use std::time::Duration;

/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(node: Arc<NodeInner>) {
    while !node.is_stopping() {
        match node.publish_attributes().await {
            Ok(_) => {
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
