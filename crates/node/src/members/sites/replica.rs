//! What a replica knows about its distance from the voters. `state/role.rs` says which members are replicas.

use super::lag::Lag;
use crate::Members;
use parking_lot::Mutex;
use std::sync::{OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct ReplicaState {
    pub(super) lag: Mutex<Lag>,
    /// Whether it has no leader, although it has had the time to find one.
    pub(super) is_stranded: watch::Sender<bool>,
    /// Decides about a promotion.
    pub(super) supervisor: OnceLock<Weak<startup::Supervisor>>,
}

impl Members<'_> {
    /// Completes if this member is a replica that has had no leader for some time since its start. It should then serve
    /// like one that was cut off later, although it is not [ready](crate::Handle::ready), or it could not be promoted.
    pub async fn stranded(self) {
        // The sender lives as long as the node.
        let _ = self
            .state
            .replica
            .is_stranded
            .subscribe()
            .wait_for(|it| *it)
            .await;
    }

    /// Returns the time that a replica needs to catch up with the leader. It grows while the replica is cut off.
    pub fn replica_lag(self) -> Option<Duration> {
        self.node
            .is_replica()
            .then(|| self.state.replica.lag.lock().at(self.node.clock.now()))
    }
}
