//! `user add --prefix`: a user, and a role of the same name with access to its keys.

use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::shell;
use bytes::Bytes;
use clap::Args;
use model::Rejection;
use rpc_client::Client;
use rpc_client::kv::prefix_end;
use rpc_client::pb::authpb::Permission;
use rpc_client::pb::authpb::permission::Type;
use rpc_client::pb::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest, AuthStatusRequest,
    AuthUserGetRequest, AuthUserGrantRoleRequest, AuthUserListRequest,
};

#[derive(Args, Debug)]
pub(crate) struct Access {
    /// Let the user read and write the keys under this prefix, through a role with the user's name. Can be repeated
    #[arg(long = "prefix", value_name = "PREFIX")]
    prefixes: Vec<String>,
    /// Like --prefix, but only for reading and watching
    #[arg(long = "read-prefix", value_name = "PREFIX")]
    read_prefixes: Vec<String>,
}

impl Access {
    /// Returns the permissions that the flags ask for.
    pub(super) fn permissions(&self, user: &str) -> Result<Vec<Permission>> {
        let permissions =
            prefix_permissions(&self.prefixes, &self.read_prefixes).map_err(Failure::arguments)?;
        if user == "root" && !permissions.is_empty() {
            return Err(Failure::arguments(
                "root has access to all keys, and takes no prefix",
            ));
        }
        Ok(permissions)
    }
}

/// Returns the permissions of an application, or why one of its prefixes is probably a mistake.
pub fn prefix_permissions(writable: &[String], readable: &[String]) -> Result<Vec<Permission>, String> {
    let readable = readable.iter().filter(|prefix| !writable.contains(prefix));
    let writable = writable.iter().map(|prefix| (prefix, Type::Readwrite));
    let mut permissions = Vec::new();
    for (prefix, kind) in writable.chain(readable.map(|prefix| (prefix, Type::Read))) {
        // An unset shell variable must not open all keys.
        if prefix.is_empty() {
            return Err(
                "the prefix is empty. To open every key, use `role grant-permission --all`".to_owned(),
            );
        }
        if prefix.ends_with(char::is_alphanumeric) {
            return Err(format!(
                "the prefix {prefix} has no final slash, so it would also open {prefix}-other/. You probably mean \
                 {prefix}/. If not, grant it with `role grant-permission --prefix`"
            ));
        }
        let key = Bytes::from(prefix.clone());
        permissions.push(Permission {
            perm_type: kind as i32,
            range_end: prefix_end(&key),
            key,
        });
    }
    Ok(permissions)
}

/// Gives the role `name` exactly these permissions. It precedes the user, so that an interrupted command can be repeated.
pub(super) async fn prepare_role(client: &Client, name: &str, wanted: &[Permission]) -> Result {
    let users = client.user_list(AuthUserListRequest {}).await?.users;
    if users.iter().any(|user| user == name) {
        return Err(Failure::error(format!(
            "{}\nNothing was changed. To extend its access, use `role grant-permission` and `user grant-role`.",
            Rejection::UserExists.message()
        )));
    }
    let role = AuthRoleGetRequest {
        role: name.to_owned(),
    };
    match client.role_get(role).await {
        Err(error) if error.is(Rejection::RoleNotFound) => {
            client
                .role_add(AuthRoleAddRequest {
                    name: name.to_owned(),
                })
                .await?;
        }
        Err(error) => return Err(error.into()),
        // Neither the new user nor those who have the role may get more than was asked for.
        Ok(role) => {
            let has_more = role.perm.iter().any(|permission| !wanted.contains(permission));
            let has_less = wanted.iter().any(|permission| !role.perm.contains(permission));
            if has_more || (has_less && is_granted(client, name, users).await?) {
                return Err(Failure::error(format!(
                    "the role {} exists already with other permissions. Nothing was changed. Choose another name, or \
                     leave out the prefix and use `user grant-role`",
                    quote(name.as_bytes())
                )));
            }
        }
    }
    for permission in wanted {
        let request = AuthRoleGrantPermissionRequest {
            name: name.to_owned(),
            perm: Some(permission.clone()),
        };
        client.role_grant_permission(request).await?;
    }
    Ok(())
}

async fn is_granted(client: &Client, role: &str, users: Vec<String>) -> Result<bool> {
    for name in users {
        let user = client.user_get(AuthUserGetRequest { name }).await?;
        if user.roles.iter().any(|granted| granted == role) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) async fn grant_role(client: &Client, name: &str) -> Result {
    let request = AuthUserGrantRoleRequest {
        user: name.to_owned(),
        role: name.to_owned(),
    };
    client.user_grant_role(request).await.map_err(|error| {
        let word = shell::quote(name.as_bytes());
        Failure::error(format!(
            "{error}\nThe user was created, but may have no access yet. Finish with `user grant-role {word} {word}`."
        )).because(error)
    })?;
    let status = client.auth_status(AuthStatusRequest {}).await;
    if status.is_ok_and(|status| !status.enabled) {
        print_error!(
            "Warning: authentication is disabled, so every client can still use all keys. See docs/operate/users.md"
        );
    }
    Ok(())
}
