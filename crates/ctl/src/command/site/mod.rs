//! `site`: moves a cluster to a standby site of replicas.

mod old_site;
mod promote;
mod switch;
mod writes;

use crate::advice::plain;
use crate::context::{Context, Purpose};
use crate::exit::{Failure, Result};
use crate::manual::Page;
use clap::Subcommand;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{Member, StatusResponse};
use rpc_client::pb::quorate::sites::v1::{StateRequest, StateResponse};

/// Documentation of the commands.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "site switch",
        args: &[(
            "MEMBER...",
            "Names or IDs of the members that will become the only voters",
        )],
        examples: &[(
            "Move the voters and the leader to three replicas, without losing a write",
            "quoratectl site switch b1 b2 b3 --dry-run\nquoratectl site switch b1 b2 b3",
        )],
    },
    Page {
        path: "site promote",
        args: &[],
        examples: &[(
            "Fail over after losing the voters. List all of the standby site's replicas as endpoints",
            "quoratectl --endpoints=b1:2379,b2:2379,b3:2379 site promote --dry-run",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Make these members the voters, and turn the current voters into replicas
    Switch {
        args: Vec<String>,
        /// Run the checks and print the steps, but change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Fail over to the replicas in --endpoints after losing the voters
    Promote {
        /// Run the checks and print what would happen and what may be lost
        #[arg(long)]
        dry_run: bool,
        /// Promote even if the voters still have a quorum
        #[arg(long)]
        force: bool,
    },
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Switch { args, dry_run } => switch::run(context, &args, dry_run).await,
        Command::Promote { dry_run, force } => promote::run(context, dry_run, force).await,
    }
}

/// Returns the name of a member, or its ID if it has none.
fn name(members: &[Member], id: u64) -> String {
    let named = members.iter().find(|it| it.id == id && !it.name.is_empty());
    named.map_or_else(|| format!("{id:x}"), |it| it.name.clone())
}

fn names(members: &[Member], ids: impl IntoIterator<Item = u64>) -> String {
    let mut names: Vec<String> = ids.into_iter().map(|id| name(members, id)).collect();
    names.sort();
    names.join(", ")
}

/// Returns the error of a request to `member`, without gRPC's codes.
fn reason(error: &rpc_client::Error, member: &str) -> String {
    match error.is_unimplemented() {
        true => format!("{member} runs etcd or an earlier version"),
        false => plain(error),
    }
}

/// Returns the failure of a request to `member`, with the words of [`reason`].
fn failure(error: rpc_client::Error, member: &str) -> Failure {
    Failure::error(reason(&error, member)).because(error)
}

/// Returns the status of a member, or the reason why there is none.
async fn status_of(context: &Context, member: &Member) -> std::result::Result<StatusResponse, String> {
    let found = crate::advertised::find(&context.options(), member.id, &member.client_urls).await;
    found.map(|(_, status)| status)
}

/// Connects to one member, and returns its state. Needs no quorum.
async fn state_at(context: &Context, endpoint: &str) -> Result<(Client, StateResponse)> {
    let failed = |error: rpc_client::Error| {
        let is_silent = error.is_transient() || matches!(error, rpc_client::Error::Unreachable(_));
        let advice = "It may have the newest data. If it is lost, leave it out of --endpoints.";
        let reason = reason(&error, "it");
        Failure::error(format!("cannot get the state of {endpoint}: {reason}"))
            .because(error)
            .with_line(is_silent.then_some(advice))
    };
    let client = context
        .client_at(endpoint, Purpose::Status)
        .await?
        .map_err(failed)?;
    let state = client.state(StateRequest::default()).await.map_err(failed)?;
    Ok((client, state))
}
