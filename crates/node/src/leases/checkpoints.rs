//! Proposes the checkpoints of long leases on the leader. `lease/src/checkpoints.rs` has the rules.

use super::LeaseState;
use crate::state::core::Core;
use model::Request;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use support::seeded_bugs::seeded_bug;
use tokio::time::sleep;

/// Maximum leases in one entry.
const LEASES_MAX: usize = 1000;
/// The first pause of a leader is this fraction of the interval, so that time also counts if leaders change often.
const FIRST_PAUSE_DIVISOR: u32 = 8;

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find.
    pub enum LongLeaseBug {
        /// The leader proposes no checkpoints.
        NoCheckpoints,
        /// A renewal leaves the checkpoint of its lease in the log.
        CheckpointNotCleared,
    }
}

pub(crate) async fn run(node: Core, state: Arc<LeaseState>) {
    let interval = node.options.lease_checkpoint_interval;
    let mut pause = interval;
    loop {
        let is_primary = node.state.lessor.lock().is_primary();
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = state.checkpoint_wanted.notified() => pause = interval / FIRST_PAUSE_DIVISOR,
            () = sleep(pause), if is_primary => {
                pause = interval.min(2 * pause);
                // The time of a lease must not run while nobody can renew it.
                if state.is_closed_to_clients.load(Ordering::Relaxed) {
                    continue;
                }
            }
        }
        while !node.is_stopping() && propose(&node).await == Some(LEASES_MAX) {}
    }
}

/// Proposes the next checkpoint, if there is one. Returns the number of its leases once it is applied.
#[seeded_bug(LongLeaseBug::NoCheckpoints, return None)]
async fn propose(node: &Core) -> Option<usize> {
    let is_supported =
        state_machine::stores_checkpoints(&node.state.cluster()) && !node.resources.peers.has_etcd_members();
    let term = node.leadership.leading_term().filter(|_| is_supported)?;
    let applied = node.applied_index.get().0;
    let checkpoint = {
        let mut lessor = node.state.lessor.lock();
        lessor.primary_term().filter(|primary| *primary == term)?;
        lessor.next_checkpoint(applied, node.clock.now(), LEASES_MAX)?
    };
    // After a failure, the entry can still arrive. Only a success shows that no copy of it will follow.
    while node.leadership.leading_term() == Some(term) && !node.is_stopping() {
        let request = Request::LeaseCheckpoint(checkpoint.to_request());
        if node
            .as_voter()
            .ok()?
            .propose_as_leader(term, request)
            .await
            .is_ok()
        {
            node.state.lessor.lock().checkpoint_applied(&checkpoint);
            return Some(checkpoint.leases());
        }
        sleep(node.options.heartbeat).await;
    }
    None
}
