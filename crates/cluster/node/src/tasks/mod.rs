//! Background work that waits for the network or for results of proposals: futures on the runtime of the caller, in
//! production as in the simulator.

mod auto_compaction;
pub(crate) mod leader_calls;
mod member_lists;
pub(crate) mod publish;
mod removal;
mod snapshot_receivers;
mod traces;
mod versions;
mod voter_quotas;

use crate::lifecycle::lost_writes;
use crate::state::inner::NodeInner;
use std::sync::Arc;

/// Starts all tasks. Must be called within a tokio runtime.
pub(crate) fn spawn_all(node: &Arc<NodeInner>) {
    tokio::spawn(publish::run(node.clone()));
    tokio::spawn(versions::run(node.clone()));
    tokio::spawn(auto_compaction::run(node.clone()));
    tokio::spawn(removal::run(node.clone()));
    tokio::spawn(snapshot_receivers::run(node.clone()));
    tokio::spawn(crate::space::enforcement::monitor(node.shared.clone()));
    tokio::spawn(voter_quotas::run(node.shared.clone()));
    tokio::spawn(crate::leases::checkpoints::run(node.clone()));
    tokio::spawn(crate::handle::pending_voters::run(node.clone()));
    tokio::spawn(member_lists::run(node.clone()));
    tokio::spawn(leader_calls::run(node.clone()));
    tokio::spawn(traces::run(node.clone()));
    tokio::spawn(crate::handle::sites::lag::run(node.clone()));
    tokio::spawn(lost_writes::hide_entries(node.clone()));
    if let Some(loss) = node.loss {
        tokio::spawn(lost_writes::run(node.clone(), loss));
    }
    tokio::spawn(crate::logins::overtaken_writes::run(node.clone()));
    tokio::spawn(crate::logins::token_exchange::run(node.clone()));
}
