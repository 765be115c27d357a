//! Asks the members that a promotion would remove. The command, like clients, may reach them although the replicas do not.

use super::status_of;
use crate::context::Context;
use crate::exit::{Failure, Result};
use rpc_client::pb::etcdserverpb::Member;

/// Fails if a voter among `members` has a leader. Lists those that do not respond.
pub(super) async fn check(context: &Context, members: &[&Member], force: bool) -> Result {
    let statuses = futures::future::join_all(members.iter().map(|member| status_of(context, member))).await;
    let mut serving = Vec::new();
    for (member, status) in members.iter().zip(statuses) {
        let place = format!("{} at {}", member.name, member.client_urls.join(","));
        match status {
            // A learner that runs etcd keeps naming a leader that is gone.
            Ok(status) if status.leader != 0 && !status.is_learner => serving.push(place),
            Ok(_) => context.say(format!("{place} responds, but not as a voter with a leader."))?,
            Err(reason) => context.say(format!("Did not reach {place}: {reason}"))?,
        }
    }
    if serving.is_empty() {
        return Ok(());
    }
    let found = format!(
        "the voters still have a quorum (responding to this command: {})",
        serving.join(", ")
    );
    if !force {
        return Err(Failure::error(format!(
            "{found}. Stop them first, or repair the link between the sites. With --force, both sites accept writes until they \
             meet, and those of the old site are lost"
        )));
    }
    print_error!("Warning: {found}.");
    Ok(())
}
