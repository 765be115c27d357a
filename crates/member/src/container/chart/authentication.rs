//! Turns authentication on, with the root password of the release's Secret.

use super::cluster::Access;
use model::Rejection;
use model::pb::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest, AuthUserAddRequest, AuthUserDeleteRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest,
};
use rpc_client::{Client, Options};
use tracing::info;

const ROOT: &str = "root";

/// Closes a cluster that has run without a password, through the member at `host`. The error is for the log.
pub(super) async fn require(access: &Access, host: &str) -> Result<(), String> {
    let obstacle =
        |error: rpc_client::Error| format!("cannot make sure yet that clients need a password: {error}");
    let options = Options {
        endpoints: vec![access.url(host)],
        credentials: None,
        ..access.options.clone()
    };
    let client = Client::connect(options).await.map_err(obstacle)?;
    if client
        .auth_status(AuthStatusRequest {})
        .await
        .map_err(obstacle)?
        .enabled
    {
        return Ok(());
    }
    let password = access.password.as_ref();
    let password =
        password.map_err(|cause| format!("cannot enable authentication: in the Secret of root, {cause}"))?;
    let users = client
        .user_list(AuthUserListRequest {})
        .await
        .map_err(obstacle)?
        .users;
    enable(&client, &users, password).await.map_err(obstacle)?;
    info!("enabled authentication; clients must log in from now on");
    Ok(())
}

/// Enables authentication in a cluster that has `users`. Can be repeated after a failure.
pub(super) async fn enable(client: &Client, users: &[String], password: &str) -> rpc_client::Result<()> {
    if users.iter().any(|user| user == ROOT) {
        // A user that was added without a password cannot get one.
        client
            .user_delete(AuthUserDeleteRequest { name: ROOT.into() })
            .await?;
    }
    let request = AuthUserAddRequest {
        name: ROOT.into(),
        password: password.into(),
        options: Some(Default::default()),
        ..Default::default()
    };
    client.user_add(request).await?;
    match client.role_add(AuthRoleAddRequest { name: ROOT.into() }).await {
        Err(error) if !error.is(Rejection::RoleExists) => return Err(error),
        _ => {}
    }
    let grant = AuthUserGrantRoleRequest {
        user: ROOT.into(),
        role: ROOT.into(),
    };
    client.user_grant_role(grant).await?;
    client.auth_enable(AuthEnableRequest {}).await.map(drop)
}
