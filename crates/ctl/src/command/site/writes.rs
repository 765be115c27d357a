//! Checks that a site accepts writes, without writing a key.

use super::status_of;
use crate::advice::plain;
use crate::context::Context;
use client::Client;
use client::pb::etcdserverpb::{AlarmRequest, Member};

/// Returns why a cluster with these voters rejects writes, if it does.
pub(super) async fn obstacle(
    context: &Context,
    client: &Client,
    members: &[Member],
    voters: &[u64],
) -> Option<String> {
    // The request is committed and applied like a write.
    match client
        .alarm(AlarmRequest::default())
        .await
        .map(|listed| listed.alarms.into_iter().next())
    {
        Err(error) => Some(plain(&error)),
        Ok(Some(alarm)) => Some(format!(
            "the alarm {} is active. Remove its cause, and run `alarm disarm`",
            alarm.alarm().as_str_name()
        )),
        Ok(None) => {
            exceeded_quota(
                context,
                members.iter().filter(|member| voters.contains(&member.id)),
            )
            .await
        }
    }
}

/// Names a member that would raise NOSPACE at the next write if it voted.
pub(super) async fn exceeded_quota(
    context: &Context,
    members: impl Iterator<Item = &Member>,
) -> Option<String> {
    let asked = members.map(|member| async move {
        let status = status_of(context, member).await.ok()?;
        let (size, quota) = (status.db_size_in_use, status.db_size_quota);
        (0 < quota && quota <= size).then(|| {
            format!("{} has {size} bytes of data, but a quota of {quota}. Restart it with a larger --quota-backend-bytes", member.name)
        })
    });
    futures::future::join_all(asked)
        .await
        .into_iter()
        .flatten()
        .next()
}
