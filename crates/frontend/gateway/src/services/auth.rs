//! Users and roles. All requests except Authenticate are proposals, whose permissions are checked when they are
//! applied.

use super::kv::unexpected_response;
use super::lists;
use crate::shared::Shared;
use crate::shared::attribution::address_of;
use crate::shared::caller::is_status_login;
use crate::shared::quorum_loss::login_status;
use crate::status::status;
use admission::memory::ConnectionMemory;
use admission::saturation::Limit;
use api::etcdserverpb::auth_server;
use model::pb::etcdserverpb as pb;
use model::{Rejection, Request as Command};
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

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
                if self.0.node.are_logins_congested() {
                    self.0.memory.saturation().reach(Limit::Logins);
                }
                let user = request.get_ref().name.clone();
                let address = address_of(&request).to_owned();
                let login = match is_status_login(request.metadata().as_ref()) {
                    true => self.0.node.authenticate_for_status(request.into_inner(), client).await,
                    false => self.0.node.authenticate(request.into_inner(), client).await,
                };
                if let Err(node::Error::Rejected(cause @ (Rejection::AuthFailed | Rejection::NoPasswordUser))) = &login {
                    self.0.record_login(&address, &user, *cause);
                }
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
                    user.hashed_password = self.0.node.hash_password(password).await.map_err(status)?;
                }
                respond!(self, request, AuthUserAdd)
            }

            async fn user_change_password(
                &self,
                mut request: Request<pb::AuthUserChangePasswordRequest>,
            ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
                // Checked before hashing, because hashing passwords is an easy way to exhaust the CPU.
                self.0.root_caller(&request).await?;
                let user = request.get_mut();
                let password = std::mem::take(&mut user.password);
                if !password.is_empty() {
                    user.hashed_password = self.0.node.hash_password(password).await.map_err(status)?;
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
    user_get(AuthUserGetRequest) -> AuthUserGetResponse is AuthUserGet;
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
