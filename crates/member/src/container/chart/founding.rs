//! Founds a cluster of one member, where nobody can reach it. Its data gets its final name only when it is complete.

use super::authentication;
use super::pod::{Pod, await_confirmation};
use super::progress::ROUND;
use super::rules::start::{EXISTING, Source};
use super::volume::{SCRATCH, SNAPSHOT};
use crate::container::variables::is_on;
use config::command_line::{CommandLineError, Request};
use model::Rejection;
use model::pb::etcdserverpb::AuthUserListRequest;
use rpc_client::{Client, Options};
use std::io::{self, BufRead, BufReader};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::info;

const LOOPBACK_URL: &str = "http://127.0.0.1:2379";

pub(super) fn source(pod: &Pod) -> Source {
    if is_on("RESTORE") {
        return Source::Snapshot;
    }
    match pod.parse(&pod.server_flags(SCRATCH, &[])) {
        // The restore waits for all voters of the backup, and the other pods would wait for this one.
        Ok(Request::Run(config)) if config.restore_on_start && pod.release.replicas == 1 => {
            Source::ContinuousBackup
        }
        _ => Source::Nothing,
    }
}

/// Gives the volume the first member of a new cluster, or returns what prevents that for now.
pub(super) async fn found(pod: &Pod) -> Result<Option<String>, String> {
    let restores = is_on("RESTORE");
    if restores && let Some(fault) = snapshot_fault(pod).await? {
        let path = pod.volume.path(SNAPSHOT);
        return Ok(Some(format!(
            "waiting for a complete snapshot in {}: {fault}",
            path.display()
        )));
    }
    // A new token gives a new cluster ID, so members of an earlier cluster cannot get mixed up with this one.
    let flags = [
        format!("--initial-cluster={}={}", pod.name, pod.peer_url()),
        format!("--initial-cluster-token={:032x}", rand::random::<u128>()),
    ];
    // An interrupted attempt to join or to found leaves files behind.
    pod.volume.forget_member()?;
    if restores {
        restore(pod, &flags).await?;
    }
    if is_on("AUTH") || !restores {
        run_privately(pod, &flags).await?;
    }
    info!("bootstrapping a new cluster");
    pod.volume.install()?;
    // After a rollback, an earlier version passes these flags on as they are.
    pod.volume.assign(&[&[EXISTING.into()], &flags[..]].concat())?;
    pod.volume.remove(SNAPSHOT)?;
    Ok(None)
}

/// Returns why the snapshot cannot be restored. It may still be on its way.
async fn snapshot_fault(pod: &Pod) -> Result<Option<String>, String> {
    if !pod.volume.has(SNAPSHOT)? {
        return Ok(Some("the file does not exist".into()));
    }
    let (reader, writer) = io::pipe().map_err(|error| format!("cannot check the snapshot: {error}"))?;
    let last_line = spawn_blocking(|| BufReader::new(reader).lines().map_while(Result::ok).last());
    let mut check = pod.command("quorateutl");
    check.args(["snapshot", "status"]).arg(pod.volume.path(SNAPSHOT));
    let status = pod.child.run(check.stderr(writer)).await?;
    // It keeps the pipe open.
    drop(check);
    let message = last_line.await.ok().flatten();
    Ok((!status.success()).then(|| message.unwrap_or_else(|| status.to_string())))
}

/// Restores the snapshot at a revision that no client has seen.
async fn restore(pod: &Pod, flags: &[String]) -> Result<(), String> {
    let snapshot = pod.volume.path(SNAPSHOT);
    info!("restoring {}", snapshot.display());
    let parsed = pod.parse(&pod.server_flags(SCRATCH, flags));
    let Ok(Request::Run(config)) = parsed.map_err(CommandLineError::report) else {
        return Err("cannot restore the snapshot, because the settings are invalid".into());
    };
    let mut command = pod.command("quorateutl");
    command
        .args(["member", "restore", "--alone"])
        .arg(&snapshot)
        .env("ETCD_NAME", &pod.name)
        .env("ETCD_DATA_DIR", pod.volume.path(SCRATCH))
        .env("ETCD_INITIAL_ADVERTISE_PEER_URLS", pod.peer_url())
        .env("ETCD_STORAGE_BACKEND", config.engine.name());
    let status = pod.child.run(&mut command).await?;
    if !status.success() {
        return Err(format!(
            "cannot restore the snapshot: quorateutl has failed ({status}), see its message above"
        ));
    }
    Ok(())
}

/// Lets the server create its data while it listens on the loopback interface only. Sets the root password and turns
/// authentication on meanwhile, so that the cluster is never reachable without a password.
async fn run_privately(pod: &Pod, flags: &[String]) -> Result<(), String> {
    let password = is_on("AUTH").then_some(pod.access.password.as_ref()).transpose();
    let password =
        password.map_err(|cause| format!("not bootstrapping the cluster: in the Secret of root, {cause}"))?;
    // The settings for TLS need a listener to which they apply.
    let client_urls = match &*pod.access.scheme {
        "https" => format!("{LOOPBACK_URL},https://127.0.0.1:2385"),
        _ => LOOPBACK_URL.into(),
    };
    let private = [
        "--initial-cluster-state=new".to_owned(),
        format!("--listen-client-urls={client_urls}"),
        format!("--advertise-client-urls={LOOPBACK_URL}"),
        format!("--listen-peer-urls={}://127.0.0.1:2380", pod.peer_scheme()),
        "--listen-metrics-urls=http://127.0.0.1:2381".into(),
    ];
    pod.start_server(&pod.server_flags(SCRATCH, &[flags, &private].concat()))?;
    let prepare = async {
        match password {
            Some(password) => create_root(password).await,
            None => {
                await_confirmation().await;
                Ok(())
            }
        }
    };
    tokio::select! {
        result = prepare => result.map_err(|error| format!("cannot enable authentication: {error}"))?,
        status = pod.child.wait() => {
            return Err(format!("cannot bootstrap the cluster: the server has exited ({})", status?));
        }
    }
    pod.child.stop().await
}

async fn create_root(password: &str) -> rpc_client::Result<()> {
    let options = Options {
        endpoints: vec![LOOPBACK_URL.into()],
        ..Options::default()
    };
    let client = Client::connect(options).await?;
    loop {
        match client.user_list(AuthUserListRequest {}).await {
            Ok(list) => return authentication::enable(&client, &list.users, password).await,
            Err(error) if error.is(Rejection::UserEmpty) => {
                info!(
                    "the snapshot has authentication turned on; its root password must be the one in the Secret"
                );
                return Ok(());
            }
            Err(_) => sleep(ROUND / 5).await,
        }
    }
}
