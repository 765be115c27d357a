//! Asks the receiver of each snapshot for its storage engine. An earlier answer would not do: its store may have been
//! converted since.

use crate::state::inner::NodeInner;
use model::MemberId;
use std::sync::Arc;
use std::time::Duration;

/// Enough for a new TLS connection with round trips of a second.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(node: Arc<NodeInner>) {
    loop {
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = node.notifiers.snapshots.notified() => {}
        }
        for snapshot in node.take_unasked_snapshots() {
            let node = node.clone();
            tokio::spawn(async move {
                let request = node.resources.peers.store_engine(MemberId(snapshot.to));
                tokio::select! {
                    biased;
                    () = node.stopping() => {}
                    engine = tokio::time::timeout(PEER_TIMEOUT, request) => {
                        node.queue_snapshot(snapshot, engine.ok().flatten().as_deref());
                    }
                }
            });
        }
    }
}
