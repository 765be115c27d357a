//! Lets a leader catch up with the writes that its followers have acknowledged before it.
//!
//! In etcd, the leader is the first to commit. Clients rely on that in requests that have no read barrier. These must also
//! work without a quorum, so the wait is limited.
//!
//! Hashes, snapshots, lease listings, new watches and transactions with only comparisons wait for up to an election
//! timeout. A status request waits for up to two heartbeat intervals.

use super::Handle;
use crate::state::core::Core;
use raft_engine::DelayBug;
use support::seeded_bugs::seeded_bug;

impl Core {
    #[seeded_bug(DelayBug::LeaderStaysBehind, return false)]
    pub(crate) fn is_behind_followers(&self) -> bool {
        self.engine.granted() > self.applied_index.get().0
    }

    pub(crate) async fn catch_up_with_followers(&self) -> bool {
        if !self.is_behind_followers() {
            return true;
        }
        let applied = self.wait_applied(self.engine.granted());
        matches!(
            tokio::time::timeout(self.options.election_timeout, applied).await,
            Ok(Ok(()))
        )
    }
}

impl Handle {
    /// Returns whether this member leads, and a follower may have acknowledged a write that is not applied here.
    pub fn is_behind_followers(&self) -> bool {
        self.node.is_behind_followers()
    }

    /// Waits until a leader has applied what its followers may have acknowledged, which takes up to one round trip. Returns
    /// false if that has not happened within an election timeout.
    pub async fn catch_up_with_followers(&self) -> bool {
        self.node.catch_up_with_followers().await
    }

    /// Like [`Handle::catch_up_with_followers`], but gives up after two heartbeat intervals. For the status, by which
    /// clients judge whether a member responds.
    pub async fn wait_for_early_commits(&self) {
        let _ = tokio::time::timeout(2 * self.node.options.heartbeat, self.catch_up_with_followers()).await;
    }
}
