//! Stops a node in order.

use super::Stop;
use crate::error::fault;
use crate::leases::handover;
use crate::logins::token_file;
use crate::state::inner::NodeInner;
use model::{MemberId, Rejection};
use std::sync::Arc;
use std::time::Duration;

/// Time for the backlog, from the beginning of a stop. The backup and the offline tools see only applied entries.
const BACKLOG_TIME: Duration = Duration::from_millis(500);
/// The same, from the end of a slow transfer of leadership.
const BACKLOG_TIME_MIN: Duration = Duration::from_millis(100);
/// Further time for a large entry or a job, if the process exits anyway. Both survive a crash at any point.
const EXIT_WAIT: Duration = Duration::from_millis(500);

impl NodeInner {
    /// Shuts the node down in order.
    pub(crate) async fn shut_down(self: &Arc<Self>, stop: Stop) {
        let began = self.clock.now();
        if stop != Stop::Halt {
            self.transfer_leadership().await;
        }
        let transferred = self.clock.now();
        let deadline = (began + BACKLOG_TIME).max(transferred + BACKLOG_TIME_MIN);
        self.notifiers.backlog.set_deadline(deadline);
        self.stop_background();
        let limit = (stop == Stop::BeforeExit).then(|| deadline + EXIT_WAIT);

        let has_engine_stopped = self.wait_for(limit, |node| node.engine.stop()).await;
        let engine_stopped = self.clock.now();
        self.requests.fail_all();
        self.applied_index.fail_all();
        self.wait_for(limit, NodeInner::join_jobs).await;
        let jobs_stopped = self.clock.now();
        // Streams may have been opened since the background work was stopped.
        self.hub.close();
        token_file::save_at_stop(self, &self.parts.logins).await;

        let is_applied = has_engine_stopped && !self.notifiers.backlog.is_left();
        let node = self.clone();
        let flushed = self.blocking(move || {
            // The remaining entries may revoke a lease, and grant its ID again.
            if is_applied {
                handover::save(&node);
            }
            node.store.flush(node.applied_index.get())
        });
        let result = flushed
            .await
            .map_err(startup::Fault::other)
            .and_then(|flushed| flushed.map_err(fault("store")));
        if !is_applied {
            tracing::warn!(
                "applied-index" = self.applied_index.get().0,
                "stopping before all committed entries are applied; the next start applies the rest"
            );
        }
        tracing::info!(
            transfer = ?transferred.saturating_sub(began),
            apply = ?engine_stopped.saturating_sub(transferred),
            jobs = ?jobs_stopped.saturating_sub(engine_stopped),
            flush = ?self.clock.now().saturating_sub(jobs_stopped),
            "stopped the node"
        );
        self.finish(result);
    }

    /// Runs blocking work. Returns whether it has finished by `limit`, a time of the node's clock.
    async fn wait_for(self: &Arc<Self>, limit: Option<Duration>, work: fn(&NodeInner)) -> bool {
        let node = self.clone();
        let finished = self.blocking(move || work(&node));
        match limit {
            Some(limit) => {
                let result = tokio::time::timeout(limit.saturating_sub(self.clock.now()), finished).await;
                matches!(result, Ok(Ok(())))
            }
            None => finished.await.is_ok(),
        }
    }

    fn join_jobs(&self) {
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            // The panic of a thread has been reported already.
            let _ = thread.join();
        }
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
            .filter_map(|voter| Some((self.resources.peers.connected_for(voter.id)?, voter.id)))
            .max();
        let fittest = self.engine.health().successor.map(MemberId);
        let fittest = fittest.filter(|id| self.resources.peers.connected_for(*id).is_some());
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
                handover::send(self, term, transferee).await;
            }
            Err(_) => tracing::warn!(to = %transferee, "leadership transfer failed; continuing shutdown"),
        }
    }

    /// Resolves when `member` is no longer connected.
    async fn disconnection(&self, member: MemberId) {
        while self.resources.peers.connected_for(member).is_some() {
            tokio::time::sleep(self.options.heartbeat / 4).await;
        }
    }
}
