//! `downgrade`

use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Report;
use clap::Subcommand;
use rpc_client::pb::etcdserverpb::DowngradeRequest;
use rpc_client::pb::etcdserverpb::downgrade_request::DowngradeAction;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "downgrade validate",
        args: &[("VERSION", "Target version, such as 3.6")],
        examples: &[(
            "Check whether a downgrade to 3.6 is possible",
            "quoratectl downgrade validate 3.6",
        )],
    },
    Page {
        path: "downgrade enable",
        args: &[("VERSION", "Target version, such as 3.6")],
        examples: &[(
            "Prepare all members for version 3.6",
            "quoratectl downgrade enable 3.6",
        )],
    },
    Page {
        path: "downgrade cancel",
        args: &[],
        examples: &[("Stay at the current version", "quoratectl downgrade cancel")],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Check whether the cluster can be downgraded to a version
    Validate { args: Vec<String> },
    /// Start a downgrade to a version
    Enable { args: Vec<String> },
    /// Cancel a downgrade
    Cancel {
        #[arg(hide = true)]
        args: Vec<String>,
    },
}

impl Command {
    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::Validate { .. })
    }
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    let (action, version) = match &command {
        Command::Validate { args } => (DowngradeAction::Validate, target(args)?),
        Command::Enable { args } => (DowngradeAction::Enable, target(args)?),
        Command::Cancel { .. } => (DowngradeAction::Cancel, String::new()),
    };
    let request = DowngradeRequest {
        action: action as i32,
        version,
    };
    let response = context.client().await?.downgrade(request).await?;
    context.print(match command {
        Command::Validate { .. } => Report::DowngradeValidate(&response),
        Command::Enable { .. } => Report::DowngradeEnable(&response),
        Command::Cancel { .. } => Report::DowngradeCancel(&response),
    })
}

fn target(args: &[String]) -> Result<String> {
    match args {
        [] => Err(Failure::arguments("TARGET_VERSION not provided")),
        [version] if version.is_empty() => Err(Failure::arguments("target version not provided")),
        [version] => Ok(version.clone()),
        _ => Err(Failure::arguments("too many arguments")),
    }
}
