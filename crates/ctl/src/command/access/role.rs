//! `role`

use crate::command::args::{none, single};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Report;
use bytes::Bytes;
use clap::{Args, Subcommand};
use rpc_client::kv::prefix_end;
use rpc_client::pb::authpb::Permission;
use rpc_client::pb::authpb::permission::Type;
use rpc_client::pb::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleListRequest, AuthRoleRevokePermissionRequest,
};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "role add",
        args: &[("ROLE", "Role name")],
        examples: &[("Add a role", "quoratectl role add reader")],
    },
    Page {
        path: "role delete",
        args: &[("ROLE", "Role name")],
        examples: &[("Delete a role", "quoratectl role delete reader")],
    },
    Page {
        path: "role get",
        args: &[("ROLE", "Role name")],
        examples: &[("Show a role's permissions", "quoratectl role get reader")],
    },
    Page {
        path: "role list",
        args: &[],
        examples: &[("List all roles", "quoratectl role list")],
    },
    Page {
        path: "role grant-permission",
        args: &[
            ("ROLE", "Role name"),
            ("TYPE", "read, write or readwrite"),
            ("KEY", "Key, or first key of a range"),
            ("[RANGE_END]", "End of the range (exclusive)"),
        ],
        examples: &[(
            "Allow a role to read all keys under config/",
            "quoratectl role grant-permission --prefix reader read config/",
        )],
    },
    Page {
        path: "role revoke-permission",
        args: &[
            ("ROLE", "Role name"),
            ("KEY", "Key or range exactly as it was granted"),
            ("[RANGE_END]", "End of the range"),
        ],
        examples: &[(
            "Revoke access to all keys under config/",
            "quoratectl role revoke-permission --prefix reader config/",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Add a role
    Add { args: Vec<String> },
    /// Delete a role
    Delete { args: Vec<String> },
    /// Show a role's permissions
    Get { args: Vec<String> },
    /// List all roles
    List {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Grant a role access to a key or a range of keys
    GrantPermission(Range),
    /// Revoke a role's access to a key or a range of keys
    RevokePermission(Range),
}

impl Command {
    pub(crate) fn is_write(&self) -> bool {
        !matches!(self, Command::Get { .. } | Command::List { .. })
    }
}

#[derive(Args, Debug)]
pub(crate) struct Range {
    args: Vec<String>,
    /// Apply to all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Apply to KEY and all keys after it
    #[arg(long)]
    from_key: bool,
    /// Apply to every key in the store, instead of KEY
    #[arg(long)]
    all: bool,
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    let connect = || context.client_without_timeout();
    match command {
        Command::Add { args } => {
            let role = single(&args, "role add command requires role name as its argument")?;
            let request = AuthRoleAddRequest { name: role.clone() };
            let response = connect().await?.role_add(request).await?;
            context.print(Report::RoleAdd(role, &response))
        }
        Command::Delete { args } => {
            let role = single(&args, "role delete command requires role name as its argument")?;
            let request = AuthRoleDeleteRequest { role: role.clone() };
            let response = connect().await?.role_delete(request).await?;
            context.print(Report::RoleDelete(role, &response))
        }
        Command::Get { args } => {
            let role = single(&args, "role get command requires role name as its argument")?;
            let request = AuthRoleGetRequest { role: role.clone() };
            let response = connect().await?.role_get(request).await?;
            context.print(Report::RoleGet(role, &response))
        }
        Command::List { args } => {
            none(&args, "role list command requires no arguments")?;
            let response = connect().await?.role_list(AuthRoleListRequest {}).await?;
            context.print(Report::RoleList(&response))
        }
        Command::GrantPermission(flags) => {
            let (role, kind, keys) = match &flags.args[..] {
                [role, kind, keys @ ..] if !keys.is_empty() || flags.all => (role, kind, keys),
                _ => return Err(Failure::arguments(GRANT_USAGE)),
            };
            if keys.first().is_some_and(String::is_empty) {
                return Err(Failure::arguments(
                    "the key is empty, as from an unset variable. To grant access to every key, use `--all` instead of a key",
                ));
            }
            let Some(kind) = Type::from_str_name(&kind.to_uppercase()) else {
                return Err(Failure::arguments(format!("invalid permission type: {kind}")));
            };
            let (key, range_end) = flags.range(keys)?;
            let request = AuthRoleGrantPermissionRequest {
                name: role.clone(),
                perm: Some(Permission {
                    perm_type: kind as i32,
                    key,
                    range_end,
                }),
            };
            let response = connect().await?.role_grant_permission(request).await?;
            context.print(Report::RoleGrantPermission(role, &response))
        }
        Command::RevokePermission(flags) => {
            let [role, keys @ ..] = &flags.args[..] else {
                return Err(Failure::arguments(REVOKE_USAGE));
            };
            let Some(shown) = keys.first().map(String::as_str).or(flags.all.then_some("")) else {
                return Err(Failure::arguments(REVOKE_USAGE));
            };
            let (key, range_end) = flags.range(keys)?;
            let request = AuthRoleRevokePermissionRequest {
                role: role.clone(),
                key,
                range_end: range_end.clone(),
            };
            let response = connect().await?.role_revoke_permission(request).await?;
            context.print(Report::RoleRevokePermission(role, shown, &range_end, &response))
        }
    }
}

const GRANT_USAGE: &str =
    "role grant command requires role name, permission type, and key [endkey] as its argument";
const REVOKE_USAGE: &str =
    "role revoke-permission command requires role name and key [endkey] as its argument";

impl Range {
    /// Returns key and range end for the last arguments and the flags. An empty key means the first possible key.
    fn range(&self, keys: &[String]) -> Result<(Bytes, Bytes)> {
        if self.prefix && self.from_key {
            return Err(Failure::arguments(
                "--from-key and --prefix flags are mutually exclusive",
            ));
        }
        let everything = Bytes::from_static(&[0]);
        let key = match keys.first() {
            Some(_) if self.all => {
                return Err(Failure::arguments(
                    "`--all` applies to every key, so it takes no key",
                ));
            }
            Some(key) => Bytes::from(key.clone()),
            None => return Ok((everything.clone(), everything)),
        };
        if key.is_empty() {
            let open = self.prefix || self.from_key;
            return Ok((everything.clone(), if open { everything } else { Bytes::new() }));
        }
        let unexpected = |flag: &str| {
            let message = format!("unexpected endkey argument with {flag} flag");
            Err(Failure::arguments(message))
        };
        let range_end = match keys.get(1) {
            Some(_) if self.prefix => return unexpected("--prefix"),
            Some(_) if self.from_key => return unexpected("--from-key"),
            Some(end) => end.clone().into(),
            None if self.prefix => prefix_end(&key),
            None if self.from_key => everything,
            None => Bytes::new(),
        };
        Ok((key, range_end))
    }
}
