//! Finds a split brain whose sides have no contact. No member knows of it, but a client that reaches both sides can.

use super::endpoint::status_at;
use crate::context::Context;
use futures::future::join_all;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{MemberListRequest, StatusResponse};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// Limit for each step, because the warning must not hold up a command during an outage.
const TIMEOUT: Duration = Duration::from_secs(1);

/// An endpoint that has responded.
pub(super) struct Reached {
    pub(super) endpoint: String,
    pub(super) client: Client,
    pub(super) status: StatusResponse,
}

/// The IDs of a cluster and of its members, confirmed by a quorum.
type Side = (u64, BTreeSet<u64>);

/// Like [`warning`], for the endpoints of the command.
pub(super) async fn warning_for_endpoints(context: &Context) -> Option<String> {
    if context.endpoints.len() < 2 {
        return None;
    }
    let asked = context.endpoints.iter().cloned().map(|endpoint| async move {
        let (client, status) = timeout(TIMEOUT, status_at(context, &endpoint))
            .await
            .ok()?
            .ok()?
            .ok()?;
        Some(Reached {
            endpoint,
            client,
            status,
        })
    });
    warning(join_all(asked).await.into_iter().flatten().collect()).await
}

/// Describes two endpoints that belong to different quorums. Sends no request if all name the same leader.
pub(super) async fn warning(mut reached: Vec<Reached>) -> Option<String> {
    // Sides that have met report that themselves, and have another procedure.
    let mut errors = reached.iter().flat_map(|member| &member.status.errors);
    if errors.any(|error| model::sentences::reports_other_history(error)) {
        return None;
    }
    reached.retain(|member| member.status.leader != 0);
    let leaders: BTreeSet<(u64, u64, u64)> = reached
        .iter()
        .map(|Reached { status, .. }| {
            (
                status.header.unwrap_or_default().cluster_id,
                status.leader,
                status.raft_term,
            )
        })
        .collect();
    if leaders.len() < 2 {
        return None;
    }
    let ask = || join_all(reached.iter().map(|member| side(&member.client)));
    let first = ask().await;
    lasting_difference(&first, &first)?;
    let [one, other] = lasting_difference(&first, &ask().await)?.map(|index| &reached[index].endpoint);
    Some(format!(
        "{one} and {other} have separate quorums. If they should be one cluster, this is a split brain.\n  \
         Replace no member before you have saved its keys. See docs/recover/split-brain.md#the-sides-are-unaware-of-each-other"
    ))
}

async fn side(client: &Client) -> Option<Side> {
    let request = client.member_list(MemberListRequest { linearizable: true });
    let list = timeout(TIMEOUT, request).await.ok()?.ok()?;
    Some((
        list.header?.cluster_id,
        list.members.iter().map(|member| member.id).collect(),
    ))
}

/// Returns two endpoints that keep different responses. One round can differ because a member was just added.
fn lasting_difference(first: &[Option<Side>], second: &[Option<Side>]) -> Option<[usize; 2]> {
    let mut steady =
        (0..first.len()).filter(|&index| first[index].is_some() && first[index] == second[index]);
    let one = steady.next()?;
    Some([one, steady.find(|&other| first[other] != first[one])?])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round<const N: usize>(lists: [&[u64]; N]) -> [Option<Side>; N] {
        lists.map(|ids| (!ids.is_empty()).then(|| (7, ids.iter().copied().collect())))
    }

    #[test]
    fn a_forced_member_differs_from_the_others() {
        let sides = round([&[], &[1, 2, 3], &[1, 2, 3], &[3]]);
        assert_eq!(lasting_difference(&sides, &sides), Some([1, 3]));
    }

    #[test]
    fn a_change_of_the_members_or_a_missing_quorum_is_no_split_brain() {
        let (during, after) = (
            round([&[1, 2], &[1, 2, 3], &[]]),
            round([&[1, 2, 3], &[1, 2, 3], &[]]),
        );
        assert_eq!(lasting_difference(&during, &after), None);
        assert_eq!(lasting_difference(&after, &after), None);
    }
}
