//! Asks the receiver of each snapshot for its storage engine. An earlier answer would not do: its store may have been
//! converted since.

use super::Integrity;
use model::MemberId;
use std::sync::Arc;
use std::time::Duration;

/// Enough for a new TLS connection with round trips of a second.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(integrity: Arc<Integrity>) {
    let node = &integrity.node;
    loop {
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = integrity.has_unasked.notified() => {}
        }
        for snapshot in integrity.take_unasked_snapshots() {
            let (node, integrity) = (node.clone(), integrity.clone());
            tokio::spawn(async move {
                let request = node.resources.peers.store_engine(MemberId(snapshot.to));
                tokio::select! {
                    biased;
                    () = node.stopping() => {}
                    engine = tokio::time::timeout(PEER_TIMEOUT, request) => {
                        integrity.queue_snapshot(snapshot, engine.ok().flatten().as_deref());
                    }
                }
            });
        }
    }
}
