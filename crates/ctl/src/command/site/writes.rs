//! Checks that a site accepts writes, without writing a key.

use super::status_of;
use crate::advice::plain;
use crate::context::Context;
use crate::exit::Failure;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{AlarmRequest, Member};

/// Returns why a cluster with these voters rejects writes, if it does.
pub(super) async fn obstacle(
    context: &Context,
    client: &Client,
    members: &[Member],
    voters: &[u64],
) -> Option<Failure> {
    // The request is committed and applied like a write.
    match client
        .alarm(AlarmRequest::default())
        .await
        .map(|listed| listed.alarms.into_iter().next())
    {
        Err(error) => Some(Failure::error(plain(&error)).because(error)),
        Ok(Some(alarm)) => Some(Failure::error(format!(
            "the alarm {} is active. Remove its cause, and run `alarm disarm`",
            alarm.alarm().as_str_name()
        ))),
        Ok(None) => exceeded_quota(
            context,
            members.iter().filter(|member| voters.contains(&member.id)),
        )
        .await
        .map(Failure::error),
    }
}

/// Warns before a change of the voters, if writes will fail after it. Needs no quorum.
pub(super) async fn warn_of_obstacles(context: &Context, members: &[Member], voters: &[u64]) {
    let mut voters = members.iter().filter(|member| voters.contains(&member.id));
    let mut reasons = Vec::from_iter(exceeded_quota(context, voters.clone()).await);
    if let Some(voter) = voters.next() {
        let errors = status_of(context, voter).await.unwrap_or_default().errors;
        reasons.extend(
            errors
                .into_iter()
                .filter(|error| model::sentences::reported_alarm(error).is_some()),
        );
    }
    for reason in reasons {
        print_error!("Warning: the new voters will reject writes: {}.", reason.trim());
    }
}

/// Names a member that would raise NOSPACE at the next write if it voted.
pub(super) async fn exceeded_quota(
    context: &Context,
    members: impl Iterator<Item = &Member>,
) -> Option<String> {
    let asked = members.map(|member| async move {
        let status = status_of(context, member).await.ok()?;
        let (name, quota) = (
            &member.name,
            Some(status.db_size_quota).filter(|quota| *quota > 0)?,
        );
        let advice = match quota <= status.db_size_in_use {
            true => "Restart it with a larger --quota-backend-bytes",
            false => "Run `defrag` there",
        };
        (quota <= status.db_size).then(|| {
            format!(
                "{name} has {} bytes of data, but a quota of {quota}. {advice}",
                status.db_size
            )
        })
    });
    futures::future::join_all(asked)
        .await
        .into_iter()
        .flatten()
        .next()
}
