//! Checks the permission that the table of methods demands, before a handler runs.
//!
//! Handlers and the node check as well, and more exactly. This check holds for a handler that forgets to.

use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::status::rejected;
use api::methods::{Permission, Rpc};
use http::request::Parts;
use state_machine::auth::Principal;
use tonic::Status;

/// Returns whether the callers of a method are checked here.
pub(super) fn is_checked(shared: &Shared, method: Rpc) -> bool {
    let is_checked = match method.rules().permission {
        Permission::Anyone | Permission::Keys => false,
        // etcd reports invalid URLs before a missing permission. The node then checks the caller.
        Permission::Root if method == Rpc::MemberAdd => false,
        Permission::User | Permission::Visible | Permission::Root => true,
    };
    is_checked && shared.node.auth().is_enabled()
}

/// Rejects a caller that is not a user, or not root if the method needs that.
pub(super) async fn authorize(shared: &Shared, method: Rpc, request: &Parts) -> Result<(), Status> {
    let credentials = Credentials::from_headers(&request.headers, &request.extensions);
    let result = check(shared, method, &credentials).await?;
    // The caller can have got its permission through another member a moment ago.
    let node = &shared.node;
    if result.is_err() && node.leader().is_some() && node.read_barrier().await.is_ok() {
        return check(shared, method, &credentials).await?;
    }
    result
}

/// Checks the permission against the state of this member. The outer error is that of invalid credentials.
async fn check(
    shared: &Shared,
    method: Rpc,
    credentials: &Credentials,
) -> Result<Result<(), Status>, Status> {
    let caller = shared.identify_for(method, credentials).await?;
    let auth = shared.node.auth();
    let require = |revision| {
        let user = &caller.username;
        match method.rules().permission {
            Permission::Root => auth.require_root(Principal { user, revision }),
            _ => auth.require_user(Principal { user, revision }),
        }
    };
    // The handler decides about the age of credentials. A rejected caller gets the same error here as there.
    let result = require(auth.revision()).or_else(|_| require(caller.auth_revision));
    Ok(result.map_err(rejected))
}
