//! `move-leader`

use super::endpoint::status_at;
use crate::command::args::single;
use crate::command::member_names::resolve;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Report;
use clap::Args;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rpc_client::pb::etcdserverpb::MoveLeaderRequest;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "move-leader",
    args: &[("MEMBER", "Name or ID of the new leader")],
    examples: &[(
        "Transfer leadership before maintenance. The endpoints must include the leader",
        "quoratectl --endpoints=10.0.0.1:2379,10.0.0.2:2379 move-leader node2",
    )],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<String>,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let target = single(&flags.args, "move-leader command needs 1 argument")?;
    let target_id = resolve(context, target).await?;
    let ask = |endpoint| status_at(context, endpoint);
    let mut statuses: FuturesUnordered<_> = context.endpoints.iter().map(String::as_str).map(ask).collect();
    let mut failure = None;
    while let Some(status) = statuses.next().await {
        match status? {
            Ok((client, status))
                if status
                    .header
                    .is_some_and(|header| header.member_id == status.leader) =>
            {
                context.set_last_client(&client);
                let response = client.move_leader(MoveLeaderRequest { target_id }).await?;
                return context.print(Report::MoveLeader(status.leader, target_id, &response));
            }
            Ok(_) => {}
            Err(error) => failure = Some(error),
        }
    }
    // The leader may be the endpoint that has failed.
    if let Some(error) = failure {
        return Err(error.into());
    }
    Err(Failure::arguments(format!(
        "no leader endpoint given at [{}]",
        context.endpoints.join(" ")
    )))
}
