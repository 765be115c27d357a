//! `auth`

use crate::command::args::none;
use crate::context::Context;
use crate::exit::Result;
use crate::manual::Page;
use crate::print::{Format, Report, Summary};
use clap::Subcommand;
use model::Rejection;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest, AuthUserGrantRoleRequest,
};
use serde_json::json;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "auth enable",
        args: &[],
        examples: &[(
            "Create the root user and turn on authentication",
            "quoratectl user add root\nquoratectl auth enable",
        )],
    },
    Page {
        path: "auth disable",
        args: &[],
        examples: &[("Turn off authentication", "quoratectl --user=root auth disable")],
    },
    Page {
        path: "auth status",
        args: &[],
        examples: &[("Check whether clients have to log in", "quoratectl auth status")],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Enable authentication. The root user must exist
    Enable {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Disable authentication
    Disable {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Show whether authentication is enabled
    Status {
        #[arg(hide = true)]
        args: Vec<String>,
    },
}

impl Command {
    pub(crate) fn formats(&self) -> &'static [Format] {
        match self {
            Command::Status { .. } => Format::WITHOUT_FIELDS,
            Command::Enable { .. } | Command::Disable { .. } => Format::OF_SUMMARY,
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::Status { .. })
    }
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Enable { args } => {
            none(&args, "auth enable command does not accept any arguments")?;
            enable(&context.client().await?).await?;
            context.summarize(Summary::new("Authentication Enabled\n", json!({"enabled": true})))
        }
        Command::Disable { args } => {
            none(&args, "auth disable command does not accept any arguments")?;
            context
                .client()
                .await?
                .auth_disable(AuthDisableRequest {})
                .await?;
            context.summarize(Summary::new(
                "Authentication Disabled\n",
                json!({"enabled": false}),
            ))
        }
        Command::Status { args } => {
            none(&args, "auth status command does not accept any arguments")?;
            let response = context.client().await?.auth_status(AuthStatusRequest {}).await?;
            context.print(Report::AuthStatus(&response))
        }
    }
}

/// Enables authentication. Grants the role root to the user root if only that is missing.
async fn enable(client: &Client) -> rpc_client::Result<()> {
    match client.auth_enable(AuthEnableRequest {}).await {
        Err(error) if error.is(Rejection::RootRoleNotGranted) => {}
        other => return other.map(|_| ()),
    }
    let role = AuthRoleAddRequest { name: "root".into() };
    client.role_add(role).await?;
    let grant = AuthUserGrantRoleRequest {
        user: "root".into(),
        role: "root".into(),
    };
    client.user_grant_role(grant).await?;
    client.auth_enable(AuthEnableRequest {}).await.map(|_| ())
}
