//! Users and roles. All requests except Authenticate are proposals, whose permissions are checked when they are
//! applied.

use super::kv::unexpected_response;
use super::lists;
use crate::shared::Shared;
use crate::shared::attribution::{address_of, attribute_to};
use crate::shared::caller::is_status_login;
use crate::shared::quorum_loss::login_status;
use crate::status::status;
use admission::memory::ConnectionMemory;
use admission::saturation::Limit;
use api::etcdserverpb::auth_server;
use model::pb::etcdserverpb as pb;
use model::{Rejection, Request as Command};
use std::sync::Arc;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, async_trait};

/// Metadata in the response to `UserGet` for a user without a password. etcd's message has no field for that.
pub(crate) const NO_PASSWORD: &str = "quorate-no-password";

const EMPTY_PASSWORD: &str =
    "the password is empty, so anyone could log in. For a user without one, set no_password";
const EMPTY_NEW_PASSWORD: &str = "the new password is empty, so the user could no longer log in";

pub(crate) struct Auth(pub Arc<Shared>);

impl Auth {
    async fn propose<T>(
        &self,
        request: Request<T>,
        command: impl FnOnce(T) -> Command,
    ) -> Result<model::Response, Status> {
        let caller = self.0.caller(&request).await?;
        let memory = lists::memory_of(&request);
        let command = command(request.into_inner());
        let bytes = self.0.node.auth().response_bytes(&command);
        let _charge = lists::reserve(memory, bytes).await?;
        self.0.node.propose(command, &caller).await.map_err(status)
    }

    /// Rejects a new password for a user who can't have one. etcd reports success and drops the password. Applying the
    /// request has to stay that way, because all members of a mixed cluster must get the same result.
    async fn require_password_user(&self, name: &str) -> Result<(), Status> {
        // Another member may just have added the user.
        self.0.node.read_barrier().await.map_err(status)?;
        match self.0.node.auth().has_no_password(name) {
            false => Ok(()),
            true => Err(Status::invalid_argument(
                "this user was added without a password, and can only log in with a client certificate. \
                 Add another user with a password, and grant it the same roles",
            )),
        }
    }
}

/// Proposes a request as the command `$variant`, and returns the response of the same name.
macro_rules! respond {
    ($service:ident, $request:ident, $variant:ident) => {
        match $service.propose($request, Command::$variant).await? {
            model::Response::$variant(mut response) => {
                $service.0.fill(&mut response.header);
                Ok(Response::new(response))
            }
            _ => Err(unexpected_response()),
        }
    };
}

macro_rules! commands {
    ($($method:ident($request:ident) -> $response:ident is $variant:ident;)*) => {
        #[async_trait]
        impl auth_server::Auth for Auth {
            $(async fn $method(&self, request: Request<pb::$request>) -> Result<Response<pb::$response>, Status> {
                respond!(self, request, $variant)
            })*

            async fn authenticate(
                &self,
                request: Request<pb::AuthenticateRequest>,
            ) -> Result<Response<pb::AuthenticateResponse>, Status> {
                let memory = request.extensions().get::<Arc<ConnectionMemory>>();
                let client = memory.and_then(|memory| memory.client());
                let is_go_client = request.metadata().contains_key("client-api-version");
                if self.0.node.logins().are_congested() {
                    self.0.memory.saturation().reach(Limit::Logins);
                }
                let user = request.get_ref().name.clone();
                let address = address_of(&request).to_owned();
                let login = match is_status_login(request.metadata().as_ref()) {
                    true => self.0.node.logins().authenticate_for_status(request.into_inner(), client).await,
                    false => self.0.node.logins().authenticate(request.into_inner(), client).await,
                };
                if let Err(node::Error::Rejected(cause @ (Rejection::AuthFailed | Rejection::NoPasswordUser))) = &login {
                    self.0.record_login(&address, &user, *cause);
                }
                // Anyone can send a name, so a failed login counts for its address.
                attribute_to(if login.is_ok() { &user } else { "" });
                let mut response = login.map_err(|error| login_status(&self.0, error, is_go_client))?;
                self.0.fill(&mut response.header);
                Ok(Response::new(response))
            }

            async fn user_add(
                &self,
                mut request: Request<pb::AuthUserAddRequest>,
            ) -> Result<Response<pb::AuthUserAddResponse>, Status> {
                // Checked before hashing, because hashing passwords is an easy way to exhaust the CPU.
                self.0.root_caller(&request).await?;
                let user = request.get_mut();
                let password = std::mem::take(&mut user.password);
                if !user.options.is_some_and(|options| options.no_password) {
                    // An empty name has an error of its own.
                    if password.is_empty() && !user.name.is_empty() {
                        return Err(Status::invalid_argument(EMPTY_PASSWORD));
                    }
                    user.hashed_password = self.0.node.logins().hash_password(password).await.map_err(status)?;
                }
                respond!(self, request, AuthUserAdd)
            }

            async fn user_get(
                &self,
                request: Request<pb::AuthUserGetRequest>,
            ) -> Result<Response<pb::AuthUserGetResponse>, Status> {
                let name = request.get_ref().name.clone();
                let mut response = respond!(self, request, AuthUserGet)?;
                if self.0.node.auth().has_no_password(&name) {
                    response.metadata_mut().insert(NO_PASSWORD, MetadataValue::from_static("true"));
                }
                Ok(response)
            }

            async fn user_change_password(
                &self,
                mut request: Request<pb::AuthUserChangePasswordRequest>,
            ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
                // Checked before hashing, because hashing passwords is an easy way to exhaust the CPU.
                self.0.root_caller(&request).await?;
                let user = request.get_mut();
                self.require_password_user(&user.name).await?;
                let password = std::mem::take(&mut user.password);
                // An empty name has an error of its own.
                if password.is_empty() && user.hashed_password.is_empty() && !user.name.is_empty() {
                    return Err(Status::invalid_argument(EMPTY_NEW_PASSWORD));
                }
                if !password.is_empty() {
                    user.hashed_password = self.0.node.logins().hash_password(password).await.map_err(status)?;
                }
                respond!(self, request, AuthUserChangePassword)
            }
        }
    };
}

commands! {
    auth_enable(AuthEnableRequest) -> AuthEnableResponse is AuthEnable;
    auth_disable(AuthDisableRequest) -> AuthDisableResponse is AuthDisable;
    auth_status(AuthStatusRequest) -> AuthStatusResponse is AuthStatus;
    user_list(AuthUserListRequest) -> AuthUserListResponse is AuthUserList;
    user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse is AuthUserDelete;
    user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse is AuthUserGrantRole;
    user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse is AuthUserRevokeRole;
    role_add(AuthRoleAddRequest) -> AuthRoleAddResponse is AuthRoleAdd;
    role_get(AuthRoleGetRequest) -> AuthRoleGetResponse is AuthRoleGet;
    role_list(AuthRoleListRequest) -> AuthRoleListResponse is AuthRoleList;
    role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse is AuthRoleDelete;
    role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse is AuthRoleGrantPermission;
    role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse is AuthRoleRevokePermission;
}
