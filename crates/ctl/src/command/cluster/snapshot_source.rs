//! Chooses the member that `snapshot save` asks, if there are several endpoints.

use super::endpoint::status_at;
use crate::context::Context;
use crate::exit::{Failure, Result};
use futures::future::try_join_all;
use rpc_client::pb::etcdserverpb::StatusResponse;
use std::collections::BTreeSet;

pub(super) async fn choose(context: &Context) -> Result<&str> {
    if let [only] = &context.endpoints[..] {
        return Ok(only);
    }
    let asked = context
        .endpoints
        .iter()
        .map(|endpoint| status_at(context, endpoint));
    let responses = context.endpoints.iter().zip(try_join_all(asked).await?);
    let found = responses.filter_map(|(endpoint, response)| Some((&**endpoint, response.ok()?.1)));
    let found: Vec<(&str, StatusResponse)> = found.collect();
    let cluster = |(_, status): &(&str, StatusResponse)| status.header.unwrap_or_default().cluster_id;
    let leader = |(_, status): &(&str, StatusResponse)| (status.raft_term, status.leader);
    let leaders = BTreeSet::from_iter(found.iter().map(leader).filter(|(_, leader)| *leader != 0));
    // Raft allows one leader in each term.
    let has_rivals = BTreeSet::from_iter(leaders.iter().map(|(term, _)| term)).len() < leaders.len();
    if has_rivals || BTreeSet::from_iter(found.iter().map(cluster)).len() > 1 {
        return Err(Failure::interrupted(format!(
            "snapshot must be requested to one selected node, because [{}] belong to different clusters",
            context.endpoints.join(" ")
        )));
    }
    // Without a quorum, members differ, and the newest log has the most acknowledged writes.
    let best = found.iter().max_by_key(|(_, status)| {
        (
            status.leader != 0,
            !status.is_learner,
            status.errors.is_empty(),
            status.raft_applied_index,
        )
    });
    match best {
        Some((endpoint, _)) => Ok(endpoint),
        // The download reports why, or works for a user who may not read the status.
        None => context
            .endpoints
            .first()
            .map(String::as_str)
            .ok_or_else(|| Failure::settings("no endpoint is given")),
    }
}
