//! Replicated users and roles, changed by applied commands.

use crate::auth::account_history::AccountHistory;
use crate::auth::grants::RolePermissions;
use crate::auth::rows::{self, Stored};
use crate::auth::{AuthSnapshot, Error, Row, Tokens};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{LogIndex, Rejection, Request, Response};
use std::sync::Arc;

/// Users, roles and whether authentication is enabled: the same on every member at the same applied index.
///
/// Tokens are not part of the replicated state. Each member keeps its own, and tells the others which are in use.
/// This type only creates and invalidates them.
#[derive(Debug)]
pub struct AuthStore {
    snapshot: Arc<AuthSnapshot>,
    tokens: Arc<Tokens>,
}

impl AuthStore {
    /// Creates a store without users, with authentication disabled and auth revision 1.
    pub fn new(tokens: Arc<Tokens>) -> AuthStore {
        AuthStore {
            snapshot: Arc::default(),
            tokens,
        }
    }

    /// Loads the rows (key, value) of the auth column family. Without rows the store is new.
    pub fn load(
        rows: impl IntoIterator<Item = (Bytes, Bytes)>,
        tokens: Arc<Tokens>,
    ) -> Result<AuthStore, Error> {
        let mut snapshot = AuthSnapshot::default();
        let mut users = Vec::new();
        for (key, value) in rows {
            match rows::decode(&key, &value)? {
                Stored::Enabled(enabled) => snapshot.enabled = enabled,
                Stored::Revision(revision) => snapshot.revision = revision,
                Stored::User(name, user) => users.push((name, user)),
                Stored::Role(name, role) => {
                    snapshot
                        .roles
                        .insert_mut(name, Arc::new(RolePermissions::new(role)));
                }
            }
        }
        for (name, user) in users {
            snapshot.set_user(&name, user);
        }
        snapshot.history = AccountHistory::loaded(snapshot.revision);
        Ok(AuthStore {
            snapshot: Arc::new(snapshot),
            tokens,
        })
    }

    /// Returns the current state. The caller publishes it after each command for which [`AuthStore::apply`] returned
    /// rows.
    pub fn snapshot(&self) -> &Arc<AuthSnapshot> {
        &self.snapshot
    }

    /// Invalidates the credentials that the commands between this state and `newer` would have ended. Call when a snapshot
    /// takes the place of these commands.
    pub fn skip_to(&self, newer: &AuthSnapshot) {
        self.tokens.passwords().clear();
        if let Some(tokens) = self.tokens.simple() {
            tokens.skip(self.snapshot.revision, newer.revision);
        }
        if !newer.enabled {
            self.tokens.invalidate_all(newer.revision);
        }
        for (name, old) in &self.snapshot.users {
            if newer
                .users
                .get(name)
                .is_none_or(|new| new.user.password != old.user.password)
            {
                self.tokens.invalidate_user(name, newer.revision);
            }
        }
    }

    /// Replaces this state with a `newer` one from a snapshot.
    pub fn restore(&mut self, mut newer: AuthStore) {
        self.skip_to(&newer.snapshot);
        newer.snapshot_mut().continue_history(&self.snapshot);
        *self = newer;
    }

    /// Returns the tokens of this member.
    pub fn tokens(&self) -> &Arc<Tokens> {
        &self.tokens
    }

    /// Applies an authorized command for users, roles or authentication; returns `None` for other requests. Adds the
    /// rows to write to `rows`, none if the command is rejected. `index` is the log index of the command, from which
    /// the number in a simple token is derived. Response headers are not set.
    pub fn apply(
        &mut self,
        request: &Request,
        index: LogIndex,
        rows: &mut Vec<Row>,
    ) -> Option<Result<Response, Rejection>> {
        macro_rules! done {
            ($result:expr, $variant:ident, $message:ident) => {
                $result.map(|()| Response::$variant(pb::$message::default()))
            };
        }
        Some(match request {
            Request::AuthEnable(_) => done!(self.enable(rows), AuthEnable, AuthEnableResponse),
            Request::AuthDisable(_) => done!(self.disable(rows), AuthDisable, AuthDisableResponse),
            Request::AuthStatus(_) => Ok(Response::AuthStatus(pb::AuthStatusResponse {
                header: None,
                enabled: self.snapshot.enabled,
                auth_revision: self.snapshot.revision,
            })),
            Request::Authenticate(request) => self
                .authenticate(request, index)
                .map(|token| Response::Authenticate(pb::AuthenticateResponse { header: None, token })),
            Request::AuthUserAdd(request) => {
                done!(self.user_add(request, rows), AuthUserAdd, AuthUserAddResponse)
            }
            Request::AuthUserDelete(request) => {
                done!(
                    self.user_delete(&request.name, rows),
                    AuthUserDelete,
                    AuthUserDeleteResponse
                )
            }
            Request::AuthUserChangePassword(request) => done!(
                self.user_change_password(request, rows),
                AuthUserChangePassword,
                AuthUserChangePasswordResponse
            ),
            Request::AuthUserGrantRole(request) => done!(
                self.user_grant_role(&request.user, &request.role, rows),
                AuthUserGrantRole,
                AuthUserGrantRoleResponse
            ),
            Request::AuthUserRevokeRole(request) => done!(
                self.user_revoke_role(&request.name, &request.role, rows),
                AuthUserRevokeRole,
                AuthUserRevokeRoleResponse
            ),
            Request::AuthUserGet(request) => self
                .user_roles(&request.name)
                .map(|roles| Response::AuthUserGet(pb::AuthUserGetResponse { header: None, roles })),
            Request::AuthUserList(_) => Ok(Response::AuthUserList(pb::AuthUserListResponse {
                header: None,
                users: self.snapshot.users.keys().cloned().collect(),
            })),
            Request::AuthRoleAdd(request) => {
                done!(
                    self.role_add(&request.name, rows),
                    AuthRoleAdd,
                    AuthRoleAddResponse
                )
            }
            Request::AuthRoleDelete(request) => {
                done!(
                    self.role_delete(&request.role, rows),
                    AuthRoleDelete,
                    AuthRoleDeleteResponse
                )
            }
            Request::AuthRoleGet(request) => self
                .role_permissions(&request.role)
                .map(|perm| Response::AuthRoleGet(pb::AuthRoleGetResponse { header: None, perm })),
            Request::AuthRoleList(_) => Ok(Response::AuthRoleList(pb::AuthRoleListResponse {
                header: None,
                roles: self.snapshot.roles.keys().cloned().collect(),
            })),
            Request::AuthRoleGrantPermission(request) => done!(
                self.role_grant_permission(request, rows),
                AuthRoleGrantPermission,
                AuthRoleGrantPermissionResponse
            ),
            Request::AuthRoleRevokePermission(request) => done!(
                self.role_revoke_permission(request, rows),
                AuthRoleRevokePermission,
                AuthRoleRevokePermissionResponse
            ),
            _ => return None,
        })
    }

    /// Returns the current state for modification. Readers keep the state that they have.
    pub(crate) fn snapshot_mut(&mut self) -> &mut AuthSnapshot {
        Arc::make_mut(&mut self.snapshot)
    }
}
