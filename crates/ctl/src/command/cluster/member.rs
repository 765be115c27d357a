//! `member`

use crate::command::args::{is_serializable, single};
use crate::command::member_names::resolve;
use crate::completion::words;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::manual::Page;
use crate::print::{Format, Report};
use clap::Subcommand;
use rpc_client::pb::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest,
};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "member add",
        args: &[("NAME", "Name of the new member")],
        examples: &[(
            "Add a member without risking the quorum, and promote it once it has caught up",
            "quoratectl member add node4 --learner --peer-urls=http://10.0.0.4:2380\nquoratectl member promote node4",
        )],
    },
    Page {
        path: "member remove",
        args: &[("MEMBER", "Member name or ID")],
        examples: &[("Remove a member permanently", "quoratectl member remove node3")],
    },
    Page {
        path: "member update",
        args: &[("MEMBER", "Member name or ID")],
        examples: &[(
            "Change a member's address",
            "quoratectl member update node3 --peer-urls=http://10.0.0.7:2380",
        )],
    },
    Page {
        path: "member list",
        args: &[],
        examples: &[("List the members in a table", "quoratectl member list -w table")],
    },
    Page {
        path: "member promote",
        args: &[("MEMBER", "Member name or ID")],
        examples: &[(
            "Make a learner a voting member",
            "quoratectl member promote node4",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Add a member
    Add {
        args: Vec<String>,
        /// Comma-separated peer URLs of the new member
        #[arg(value_name = "URLS", long, default_value = "", hide_default_value = true)]
        peer_urls: String,
        /// Add it as a learner, which receives all data but does not vote
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member
    Remove { args: Vec<String> },
    /// Change the peer URLs of a member
    Update {
        args: Vec<String>,
        /// Comma-separated list of new peer URLs
        #[arg(value_name = "URLS", long, default_value = "", hide_default_value = true)]
        peer_urls: String,
    },
    /// List members: ID, status, name, peer URLs, client URLs, whether it is a learner
    List {
        #[arg(hide = true)]
        args: Vec<String>,
        /// Consistency: l (linearizable) or s (serializable: faster, but may be stale)
        #[arg(long, default_value = "l", add = words(&["l", "s"]))]
        consistency: String,
    },
    /// Promote a learner to a voting member
    Promote { args: Vec<String> },
}

impl Command {
    pub(crate) fn formats(&self) -> &'static [Format] {
        match self {
            Command::List { .. } => Format::ALL,
            _ => Format::WITHOUT_FIELDS,
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::List { .. })
    }
}

const NO_ID: &str = "member ID is not provided";

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Add {
            args,
            peer_urls,
            learner,
        } => add(context, &args, &peer_urls, learner).await,
        Command::Remove { args } => {
            let id = resolve(context, single(&args, NO_ID)?).await?;
            let response = context
                .client()
                .await?
                .member_remove(MemberRemoveRequest { id })
                .await?;
            context.print(Report::MemberRemove(id, &response))
        }
        Command::Update { args, peer_urls } => {
            let id = resolve(context, single(&args, NO_ID)?).await?;
            let request = MemberUpdateRequest {
                id,
                peer_urls: urls(&peer_urls)?,
            };
            let response = context.client().await?.member_update(request).await?;
            context.print(Report::MemberUpdate(id, &response))
        }
        Command::List { consistency, .. } => {
            let request = MemberListRequest {
                linearizable: !is_serializable(&consistency)?,
            };
            let client = context.status_client().await?;
            let response = client.member_list(request).await?;
            context.print(Report::MemberList(&response))?;
            super::replica_lags::print(context, &client, &response.members).await;
            Ok(())
        }
        Command::Promote { args } => {
            let id = resolve(context, single(&args, NO_ID)?).await?;
            let client = context.client().await?;
            super::replica_lags::warn_of_promotion(context, &client, id).await;
            let response = client.member_promote(MemberPromoteRequest { id }).await?;
            context.print(Report::MemberPromote(id, &response))
        }
    }
}

fn urls(flag: &str) -> Result<Vec<String>> {
    match flag {
        "" => Err(Failure::arguments("member peer urls not provided")),
        urls => Ok(urls.split(',').map(str::to_owned).collect()),
    }
}

async fn add(context: &Context, args: &[String], peer_urls: &str, is_learner: bool) -> Result {
    let name = match args {
        [] => return Err(Failure::arguments("member name not provided")),
        [name] => name,
        _ => {
            let urls = args.iter().filter(|arg| arg.to_lowercase().starts_with("http"));
            let hint: String = urls
                .map(|url| format!(", did you mean --peer-urls={url}"))
                .collect();
            return Err(Failure::arguments(format!("too many arguments{hint}")));
        }
    };
    let request = MemberAddRequest {
        peer_urls: urls(peer_urls)?,
        is_learner,
    };
    let response = context.client().await?.member_add(request).await?;
    context.print(Report::MemberAdd(&response))?;
    if context.printer.format == Format::Simple {
        context.say(format!("\nETCD_NAME={}", quote(name.as_bytes())))?;
        context.say(format!(
            "ETCD_INITIAL_CLUSTER={}",
            quote(initial_cluster(name, &response).as_bytes())
        ))?;
        context.say(format!(
            "ETCD_INITIAL_ADVERTISE_PEER_URLS={}",
            quote(peer_urls.as_bytes())
        ))?;
        context.say("ETCD_INITIAL_CLUSTER_STATE=\"existing\"")?;
    }
    Ok(())
}

/// Returns the value of `--initial-cluster` for the new member.
fn initial_cluster(name: &str, response: &MemberAddResponse) -> String {
    let new = response.member.as_ref().map_or(0, |member| member.id);
    let mut parts = Vec::new();
    for member in &response.members {
        let name = match &*member.name {
            _ if member.id == new => name.to_owned(),
            // A member gets its name at its first start. Any name will do here, because members are matched by their URLs.
            "" => format!("{:x}", member.id),
            known => known.to_owned(),
        };
        parts.extend(member.peer_urls.iter().map(|url| format!("{name}={url}")));
    }
    parts.join(",")
}
