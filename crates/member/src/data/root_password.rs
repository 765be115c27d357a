//! Carries out the request of `quorateutl passwd`.

use anyhow::ensure;
use model::pb::etcdserverpb::AuthUserChangePasswordRequest;
use model::{Rejection, Request};
use node::Handle;
use std::path::PathBuf;
use std::time::SystemTime;

const ROOT: &str = "root";

/// Sets the requested password, if any. Call once the member has a quorum.
pub(crate) async fn reset(data_dir: PathBuf, node: &Handle) {
    if let Err(error) = try_reset(data_dir, node).await {
        tracing::error!(%error, "failed to reset the password of root; run `quorateutl passwd` again");
    }
}

async fn try_reset(data_dir: PathBuf, node: &Handle) -> anyhow::Result<()> {
    #[expect(
        clippy::disallowed_methods,
        reason = "another process has noted the time of day"
    )]
    let now_ms = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64;
    let take = move || startup::data_dir::take_root_password(&data_dir, now_ms);
    let Some(hashed_password) = tokio::task::spawn_blocking(take).await?? else {
        return Ok(());
    };
    ensure!(
        !node.is_learner(),
        "this member does not vote; use the data directory of a voter"
    );
    ensure!(
        !matches!(node.auth().credentials(ROOT), Err(Rejection::NoPasswordUser)),
        "root was created with --no-password; issue a client certificate for it instead"
    );
    let request = AuthUserChangePasswordRequest {
        name: ROOT.to_owned(),
        hashed_password,
        ..Default::default()
    };
    node.propose(Request::AuthUserChangePassword(request), &node.root())
        .await?;
    tracing::warn!("reset the password of root, as `quorateutl passwd` has requested");
    Ok(())
}
