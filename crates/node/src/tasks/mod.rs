//! Background work that waits for the network or for results of proposals: futures on the runtime of the caller, in
//! production as in the simulator.

mod auto_compaction;
pub(crate) mod leader_calls;
mod member_lists;
pub(crate) mod publish;
mod removal;
mod traces;
mod versions;
mod voter_quotas;

use crate::lifecycle::lost_writes;
use crate::maintenance::integrity;
use crate::state::inner::NodeInner;
use crate::{leases, logins, members};
use std::sync::Arc;

/// Starts all tasks. Must be called within a tokio runtime.
pub(crate) fn spawn_all(node: &Arc<NodeInner>) {
    let (core, parts) = (&node.core, &node.parts);
    tokio::spawn(publish::run(node.clone()));
    tokio::spawn(versions::run(node.clone()));
    tokio::spawn(auto_compaction::run(node.clone()));
    tokio::spawn(removal::run(node.clone()));
    tokio::spawn(integrity::receivers::run(parts.maintenance.integrity().clone()));
    tokio::spawn(crate::space::enforcement::monitor(node.shared.clone()));
    tokio::spawn(voter_quotas::run(node.shared.clone()));
    tokio::spawn(leases::checkpoints::run(core.clone(), parts.leases.clone()));
    tokio::spawn(members::pending_voters::run(core.clone(), parts.members.clone()));
    tokio::spawn(member_lists::run(node.clone()));
    tokio::spawn(leader_calls::run(node.clone()));
    tokio::spawn(traces::run(node.clone()));
    tokio::spawn(members::sites::lag::run(core.clone(), parts.members.clone()));
    tokio::spawn(lost_writes::hide_entries(node.clone()));
    if let Some(loss) = node.loss {
        tokio::spawn(lost_writes::run(node.clone(), loss));
    }
    tokio::spawn(logins::overtaken_writes::run(core.clone(), parts.logins.clone()));
    tokio::spawn(logins::token_exchange::run(core.clone(), parts.logins.clone()));
}
