//! The users and roles of the applications.
//!
//! The role `setup/NAME` marks a user as the setup's. It is created before the user and deleted after it, so the cluster
//! itself knows what an interrupted run has left, whichever copy of the setup continues.

use super::state::{Access, User};
use crate::setup::names::{self, ROOT};
use model::Rejection;
use rpc_client::Client;
use rpc_client::pb::authpb::{Permission, UserAddOptions};
use rpc_client::pb::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest, AuthRoleListRequest, AuthRoleRevokePermissionRequest, AuthStatusRequest,
    AuthUserAddRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest,
};
use std::collections::{BTreeMap, BTreeSet};

const ROLE_PREFIX: &str = "setup/";

pub(super) fn role(user: &str) -> String {
    format!("{ROLE_PREFIX}{user}")
}

fn unless<T>(result: rpc_client::Result<T>, rejection: Rejection) -> rpc_client::Result<Option<T>> {
    match result {
        Err(error) if error.is(rejection) => Ok(None),
        result => result.map(Some),
    }
}

/// A user and the setup's role for it, as far as they exist.
struct Found {
    roles: Option<Vec<String>>,
    permissions: Option<Vec<Permission>>,
    has_role: bool,
}

impl Found {
    async fn read(client: &Client, name: &str) -> rpc_client::Result<Found> {
        let user = client
            .user_get(AuthUserGetRequest {
                name: name.to_owned(),
            })
            .await;
        let roles = unless(user, Rejection::UserNotFound)?.map(|user| user.roles);
        let own = client.role_get(AuthRoleGetRequest { role: role(name) }).await;
        Ok(Found {
            has_role: roles.as_ref().is_some_and(|roles| roles.contains(&role(name))),
            permissions: unless(own, Rejection::RoleNotFound)?.map(|role| role.perm),
            roles,
        })
    }

    fn is_foreign(&self) -> bool {
        let is_unfinished = |roles: &Vec<String>| roles.is_empty() && self.permissions.is_some();
        !self.has_role && self.roles.as_ref().is_some_and(|roles| !is_unfinished(roles))
    }

    fn compare(&self, wanted: &[Permission]) -> User {
        let granted = self.permissions.as_deref().unwrap_or_default();
        let is_same =
            granted.iter().all(|one| wanted.contains(one)) && wanted.iter().all(|one| granted.contains(one));
        if self.is_foreign() {
            User::Foreign
        } else if self.has_role && is_same {
            User::Current
        } else {
            User::Outdated
        }
    }
}

pub(super) async fn observe(
    client: &Client,
    wanted: &BTreeMap<String, Vec<Permission>>,
) -> rpc_client::Result<Access> {
    let status = client.auth_status(AuthStatusRequest {}).await?;
    let roles = client.role_list(AuthRoleListRequest {}).await?.roles;
    let created = roles.iter().filter_map(|role| role.strip_prefix(ROLE_PREFIX));
    // The name becomes a path in the folder.
    let created = created.filter(|name| *name != ROOT && names::clients([*name]).is_ok());
    let mut applications = BTreeMap::new();
    for name in BTreeSet::from_iter(created.chain(wanted.keys().map(String::as_str))) {
        let found = Found::read(client, name).await?;
        let user = match wanted.get(name) {
            Some(permissions) => found.compare(permissions),
            None if found.is_foreign() => continue,
            None => User::Removed,
        };
        applications.insert(name.to_owned(), user);
    }
    Ok(Access {
        is_enabled: status.enabled,
        is_used: status.header.unwrap_or_default().revision > 1,
        applications,
    })
}

async fn add_user(client: &Client, name: &str, role: &str) -> rpc_client::Result<()> {
    let request = AuthUserAddRequest {
        name: name.to_owned(),
        options: Some(UserAddOptions { no_password: true }),
        ..AuthUserAddRequest::default()
    };
    unless(client.user_add(request).await, Rejection::UserExists)?;
    let request = AuthUserGrantRoleRequest {
        user: name.to_owned(),
        role: role.to_owned(),
    };
    client.user_grant_role(request).await.map(drop)
}

async fn add_role(client: &Client, name: &str) -> rpc_client::Result<()> {
    let added = client
        .role_add(AuthRoleAddRequest {
            name: name.to_owned(),
        })
        .await;
    unless(added, Rejection::RoleExists).map(drop)
}

pub(super) async fn enable(client: &Client) -> rpc_client::Result<()> {
    add_role(client, ROOT).await?;
    add_user(client, ROOT, ROOT).await?;
    client.auth_enable(AuthEnableRequest {}).await.map(drop)
}

/// Gives an application exactly these permissions. It has the new ones before it loses the old ones.
pub(super) async fn grant(client: &Client, name: &str, wanted: &[Permission]) -> rpc_client::Result<()> {
    let found = Found::read(client, name).await?;
    if found.is_foreign() {
        return Ok(());
    }
    add_role(client, &role(name)).await?;
    let granted = found.permissions.unwrap_or_default();
    for permission in wanted.iter().filter(|one| !granted.contains(one)) {
        let request = AuthRoleGrantPermissionRequest {
            name: role(name),
            perm: Some(permission.clone()),
        };
        client.role_grant_permission(request).await?;
    }
    // A grant has replaced the permission for the same keys.
    let is_kept = |old: &Permission| {
        wanted
            .iter()
            .any(|new| (&new.key, &new.range_end) == (&old.key, &old.range_end))
    };
    for permission in granted.into_iter().filter(|old| !is_kept(old)) {
        let request = AuthRoleRevokePermissionRequest {
            role: role(name),
            key: permission.key,
            range_end: permission.range_end,
        };
        client.role_revoke_permission(request).await?;
    }
    if !found.has_role {
        add_user(client, name, &role(name)).await?;
    }
    Ok(())
}

pub(super) async fn dismiss(client: &Client, name: &str) -> rpc_client::Result<()> {
    if !Found::read(client, name).await?.is_foreign() {
        let deleted = client
            .user_delete(AuthUserDeleteRequest {
                name: name.to_owned(),
            })
            .await;
        unless(deleted, Rejection::UserNotFound)?;
    }
    let deleted = client
        .role_delete(AuthRoleDeleteRequest { role: role(name) })
        .await;
    unless(deleted, Rejection::RoleNotFound).map(drop)
}
