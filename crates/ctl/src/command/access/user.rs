//! `user`

use super::application::{self, Access};
use crate::command::args::{none, single};
use crate::context::{Context, ask_password};
use crate::exit::{Failure, Result, report};
use crate::manual::Page;
use crate::print::{Format, Printer, Report, counted};
use clap::{ArgAction, Subcommand};
use rpc_client::pb::authpb::UserAddOptions;
use rpc_client::pb::etcdserverpb::{
    AuthRoleGetRequest, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest,
    AuthUserGetRequest, AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest,
};
use std::time::Duration;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "user add",
        args: &[(
            "USER",
            "User name, or NAME:PASSWORD. Prompts for the password if none is given",
        )],
        examples: &[
            ("Add a user", "quoratectl user add alice"),
            (
                "Add an application that authenticates with a TLS certificate, and can use only its own keys",
                "quoratectl user add shop --no-password --prefix=shop/",
            ),
        ],
    },
    Page {
        path: "user delete",
        args: &[("USER", "User name")],
        examples: &[("Delete a user", "quoratectl user delete alice")],
    },
    Page {
        path: "user get",
        args: &[("USER", "User name")],
        examples: &[("Show what a user may do", "quoratectl user get --detail alice")],
    },
    Page {
        path: "user list",
        args: &[],
        examples: &[("List all users", "quoratectl user list")],
    },
    Page {
        path: "user passwd",
        args: &[("USER", "User name")],
        examples: &[("Change a password", "quoratectl user passwd alice")],
    },
    Page {
        path: "user grant-role",
        args: &[("USER", "User name"), ("ROLE", "Role name")],
        examples: &[(
            "Grant a role to a user",
            "quoratectl user grant-role alice reader",
        )],
    },
    Page {
        path: "user revoke-role",
        args: &[("USER", "User name"), ("ROLE", "Role name")],
        examples: &[(
            "Revoke a role from a user",
            "quoratectl user revoke-role alice reader",
        )],
    },
];

const EMPTY_PASSWORD: &str = "empty password, with which anyone could log in. Choose one, or add a user who logs in only \
    with a certificate with `user add --no-password`";

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Add a user
    Add {
        args: Vec<String>,
        /// Prompt for the password instead of reading it from standard input
        #[arg(value_name = "BOOL", hide_possible_values = true, long, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
        interactive: bool,
        /// The user's password
        #[arg(value_name = "PASSWORD", long, default_value = "", hide_default_value = true)]
        new_user_password: String,
        /// Create the user without a password, to authenticate with a TLS certificate
        #[arg(long)]
        no_password: bool,
        #[command(flatten)]
        access: Access,
    },
    /// Delete a user
    Delete { args: Vec<String> },
    /// Show a user's roles
    Get {
        args: Vec<String>,
        /// Also show each role's permissions
        #[arg(long)]
        detail: bool,
    },
    /// List all users
    List {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Set a user's password
    Passwd {
        args: Vec<String>,
        /// Prompt for the password instead of reading it from standard input
        #[arg(value_name = "BOOL", hide_possible_values = true, long, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
        interactive: bool,
    },
    /// Grant a role to a user
    GrantRole { args: Vec<String> },
    /// Revoke a role from a user
    RevokeRole { args: Vec<String> },
}

impl Command {
    pub(crate) fn formats(&self) -> &'static [Format] {
        match self {
            Command::Get { detail: false, .. } | Command::List { .. } => Format::WITHOUT_FIELDS,
            _ => Format::OF_RESPONSE,
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::Get { .. } | Command::List { .. })
    }
}

/// Returns `None` if the server does not know who holds its leases.
async fn count_leases(client: &rpc_client::Client, user: &str) -> Option<usize> {
    let listed = client.lease_leases(Default::default()).await.ok()?;
    let ids: Vec<i64> = listed.leases.iter().map(|lease| lease.id).collect();
    let known = crate::command::attribution::owners(client, &ids, &[])
        .await
        .ok()??;
    let owners = known.leases.iter().filter_map(|lease| lease.owner.as_ref());
    Some(owners.filter(|owner| owner.user == user).count())
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    let connect = || context.client_without_timeout();
    match command {
        Command::Add {
            args,
            interactive,
            new_user_password,
            no_password,
            access,
        } => {
            let user = single(&args, "user add command requires user name as its argument")?;
            let (name, password) = match user.split_once(':') {
                _ if no_password => (user.as_str(), String::new()),
                _ if !new_user_password.is_empty() => (user.as_str(), new_user_password),
                Some(("", _)) => return Err(Failure::arguments("empty user name is not allowed")),
                Some((_, "")) => return Err(Failure::arguments(EMPTY_PASSWORD)),
                Some((name, password)) => (name, password.to_owned()),
                None => (user.as_str(), new_password(&context.printer, user, interactive)?),
            };
            let request = AuthUserAddRequest {
                name: name.to_owned(),
                password,
                options: Some(UserAddOptions { no_password }),
                ..Default::default()
            };
            let permissions = access.permissions(name)?;
            let client = connect().await?;
            if !permissions.is_empty() {
                application::prepare_role(&client, name, &permissions).await?;
            }
            let response = client.user_add(request).await?;
            if !permissions.is_empty() {
                application::grant_role(&client, name).await?;
            }
            context.print(Report::UserAdd(name, &response))
        }
        Command::Delete { args } => {
            let name = single(&args, "user delete command requires user name as its argument")?;
            let request = AuthUserDeleteRequest { name: name.clone() };
            let response = connect().await?.user_delete(request).await?;
            context.print(Report::UserDelete(name, &response))
        }
        Command::Get { args, detail } => {
            let name = single(&args, "user get command requires user name as its argument")?;
            get(context, name, detail).await
        }
        Command::List { args } => {
            none(&args, "user list command requires no arguments")?;
            let response = connect().await?.user_list(AuthUserListRequest {}).await?;
            context.print(Report::UserList(&response))
        }
        Command::Passwd { args, interactive } => {
            let name = single(&args, "user passwd command requires user name as its argument")?;
            let request = AuthUserChangePasswordRequest {
                name: name.clone(),
                password: new_password(&context.printer, name, interactive)?,
                ..Default::default()
            };
            let client = connect().await?;
            // Counted first, because the change may log out this very client. Revoking a password must not wait for long.
            let leases = tokio::time::timeout(Duration::from_secs(2), count_leases(&client, name)).await;
            let response = client.user_change_password(request).await?;
            if let Ok(Some(leases @ 1..)) = leases {
                let leases = counted(leases, "lease");
                print_error!(
                    "Warning: {name} holds {leases}. Clients that still use the old password will lose their \
                     registrations and locks. See docs/operate/users.md#rotate-a-password"
                );
            }
            context.print(Report::UserChangePassword(&response))
        }
        Command::GrantRole { args } => {
            let usage = "user grant command requires user name and role name as its argument";
            let [user, role] = user_and_role(args, usage)?;
            let request = AuthUserGrantRoleRequest {
                user: user.clone(),
                role: role.clone(),
            };
            let response = connect().await?.user_grant_role(request).await?;
            context.print(Report::UserGrantRole(&user, &role, &response))
        }
        Command::RevokeRole { args } => {
            let usage = "user revoke-role requires user name and role name as its argument";
            let [user, role] = user_and_role(args, usage)?;
            let request = AuthUserRevokeRoleRequest {
                name: user.clone(),
                role: role.clone(),
            };
            let response = connect().await?.user_revoke_role(request).await?;
            context.print(Report::UserRevokeRole(&user, &role, &response))
        }
    }
}

async fn get(context: &Context, name: &str, detail: bool) -> Result {
    let client = context.client_without_timeout().await?;
    let request = AuthUserGetRequest {
        name: name.to_owned(),
    };
    let response = client.user_get(request).await?;
    if !detail {
        return context.print(Report::UserGet(name, &response));
    }
    let mut roles = Vec::new();
    for role in &response.roles {
        roles.push(client.role_get(AuthRoleGetRequest { role: role.clone() }).await?);
    }
    context.print(Report::UserDetail(name, &response, &roles))
}

fn user_and_role(args: Vec<String>, usage: &str) -> Result<[String; 2]> {
    args.try_into().map_err(|_| Failure::arguments(usage))
}

/// Prompts for a password twice on the terminal, or reads a line from standard input.
pub fn new_password(printer: &Printer, name: &str, interactive: bool) -> Result<String, report::Failure> {
    if !interactive {
        let mut line = String::new();
        std::io::stdin()
            .read_line(&mut line)
            .map_err(report::Failure::io)?;
        return match piped_password(&line) {
            "" => Err(report::Failure::arguments(EMPTY_PASSWORD)),
            password => Ok(password.to_owned()),
        };
    }
    let password = ask_password(printer, &format!("Password of {name}: "))?;
    if password.is_empty() {
        return Err(report::Failure::arguments(EMPTY_PASSWORD));
    }
    let again = ask_password(
        printer,
        &format!("Type password of {name} again for confirmation: "),
    )?;
    match password == again {
        true => Ok(password),
        false => Err(report::Failure::arguments("given passwords are different")),
    }
}

/// Returns the password in a line. As in etcdctl, it has no white space around it. etcdctl also cuts it at a space.
fn piped_password(line: &str) -> &str {
    line.trim_start_matches('\u{feff}').trim()
}

#[cfg(test)]
mod tests {
    /// Fault: only the first word of a passphrase protects the account.
    #[test]
    fn a_piped_password_is_the_whole_line() {
        for line in ["a b\tc", "a b\tc\n", "\u{feff}a b\tc\r\n", " a b\tc \n"] {
            assert_eq!(super::piped_password(line), "a b\tc");
        }
    }
}
