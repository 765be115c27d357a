//! `alarm`

use crate::command::args::none;
use crate::context::Context;
use crate::exit::Result;
use crate::manual::Page;
use crate::print::Report;
use clap::Subcommand;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::alarm_request::AlarmAction;
use rpc_client::pb::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "alarm list",
        args: &[],
        examples: &[("Find out why the cluster rejects writes", "quoratectl alarm list")],
    },
    Page {
        path: "alarm disarm",
        args: &[],
        examples: &[(
            "Allow writes again after compacting and defragmenting a full store",
            "quoratectl defrag --cluster\nquoratectl alarm disarm",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Clear all alarms. Fix their cause first
    Disarm {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// List active alarms
    List {
        #[arg(hide = true)]
        args: Vec<String>,
    },
}

impl Command {
    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::List { .. })
    }
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    let response = match command {
        Command::Disarm { args } => {
            none(&args, "alarm disarm command accepts no arguments")?;
            disarm(&context.client().await?).await?
        }
        Command::List { args } => {
            none(&args, "alarm list command accepts no arguments")?;
            list(&context.client().await?).await?
        }
    };
    context.print(Report::Alarm(&response))
}

pub(crate) async fn list(client: &Client) -> rpc_client::Result<AlarmResponse> {
    client.alarm(AlarmRequest::default()).await
}

/// Clears each active alarm. The response lists all that were cleared.
async fn disarm(client: &Client) -> rpc_client::Result<AlarmResponse> {
    let mut cleared = AlarmResponse::default();
    for AlarmMember { member_id, alarm } in list(client).await?.alarms {
        let request = AlarmRequest {
            action: AlarmAction::Deactivate as i32,
            member_id,
            alarm,
        };
        cleared.alarms.extend(client.alarm(request).await?.alarms);
    }
    Ok(cleared)
}
