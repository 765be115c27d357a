//! Stops a node in order.

use crate::error::fault;
use crate::state::inner::NodeInner;
use model::{MemberId, Rejection};
use std::sync::Arc;

impl NodeInner {
    /// Shuts the node down gracefully. With `transfer_leadership` it first tries to hand over leadership.
    pub(crate) async fn shut_down(self: &Arc<Self>, transfer_leadership: bool) {
        if transfer_leadership {
            self.transfer_leadership().await;
        }
        self.stop_background();
        let node = self.clone();
        let ended = self.blocking(move || {
            node.engine.stop();
            node.requests.fail_all();
            node.applied_index.fail_all();
            let threads = std::mem::take(&mut *node.threads.lock());
            for thread in threads {
                // The panic of a thread has been reported already.
                let _ = thread.join();
            }
            // Streams may have been opened since the background work was stopped.
            node.hub.close();
            node.save_lease_times();
            node.store.flush(node.applied_index.get())
        });
        let result = match ended.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(fault("store")(error)),
            Err(error) => Err(error),
        };
        self.finish(result);
    }

    /// Transfers leadership to the fittest voter, or else the one connected longest, so that the cluster need not wait for
    /// an election timeout. Best effort: shutdown continues if it fails.
    async fn transfer_leadership(&self) {
        if !self.leads() {
            return;
        }
        let cluster = self.state.cluster();
        let transferee = cluster
            .voters()
            .filter(|voter| voter.id != self.member)
            .filter_map(|voter| Some((self.options.peers.connected_for(voter.id)?, voter.id)))
            .max();
        let fittest = self.engine.health().successor.map(MemberId);
        let fittest = fittest.filter(|id| self.options.peers.connected_for(*id).is_some());
        let Some(transferee) = fittest.or(transferee.map(|(_, id)| id)) else {
            return;
        };
        let term = self.engine.term();
        let result = tokio::select! {
            biased;
            result = self.transfer_leader(transferee) => result,
            // Members that stop together would wait for each other.
            () = self.disconnection(transferee) => Err(Rejection::LeaderTransferTimeout),
        };
        match result {
            Ok(()) => {
                tracing::info!(to = %transferee, "transferred leadership before shutdown");
                self.hand_over_leases(term, transferee).await;
            }
            Err(_) => tracing::warn!(to = %transferee, "leadership transfer failed; continuing shutdown"),
        }
    }

    /// Resolves when `member` is no longer connected.
    async fn disconnection(&self, member: MemberId) {
        while self.options.peers.connected_for(member).is_some() {
            tokio::time::sleep(self.options.heartbeat / 4).await;
        }
    }
}
