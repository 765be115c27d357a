//! The hooks that run before a pod stops, and before a release shrinks.

use super::cluster::{self, Access};
use super::network;
use super::pod::TERMINATING;
use super::progress::{Progress, ROUND};
use super::rules::release::Release;
use super::rules::reply::Lookup;
use super::rules::scale_down::{ScaleDown, Step};
use super::rules::stop::{Metrics, Stop, THIRD_POD, View};
use super::volume::Volume;
use crate::container::variables::required;
use futures::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Time in which every node learns that the Service must not send connections to a deleted pod.
const DRAIN_TIME: Duration = Duration::from_secs(5);
/// Rounds without a leader after which there is no quorum left to protect. An election takes fewer.
const LEADERLESS_ROUNDS: u32 = 5;
/// Time that a scale-down waits for a quorum. Outlasts old addresses in a DNS cache.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(35);
/// Time that a scale-down may take once it has found a quorum.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns when the member of this pod may stop. The manifest limits the time.
pub(super) async fn pre_stop() -> Result<(), String> {
    let release = cluster::release()?;
    let pod = cluster::own_pod(&release)?;
    let access = Access::from_environment()?;
    if let Err(error) = Volume(required("POD_DIR")?).write(TERMINATING, "") {
        warn!(error, "cannot tell the other pods that this one is being deleted");
    }
    sleep(DRAIN_TIME).await;
    let mut progress = Progress::default();
    let mut leaderless = 0;
    let (start, mut stop) = (Instant::now(), Stop::default());
    while leaderless < LEADERLESS_ROUNDS {
        match Metrics::parse(&network::get_own("/metrics").await) {
            Some(metrics) if metrics.is_learner => break,
            Some(metrics) if metrics.has_leader => {
                let now = start.elapsed();
                let decide = |view: &View| stop.may_stop(now, view);
                if look(&release, pod, &access, &metrics, decide).await || is_uninstalled(&release).await {
                    break;
                }
                leaderless = 0;
                progress.log(format!(
                    "delaying the stop, because the others have no quorum without this member; \
                     to stop it now, run: kubectl exec {} -- sh -c 'kill 1'",
                    release.name(pod)
                ));
            }
            _ => leaderless += 1,
        }
        sleep(ROUND).await;
    }
    info!("stopping the member");
    Ok(())
}

/// Asks the other pods, and returns what `decide` makes of their answers.
async fn look(
    release: &Release,
    pod: u32,
    access: &Access,
    metrics: &Metrics,
    decide: impl FnOnce(&View) -> bool,
) -> bool {
    let cluster = access.ask(release, pod).await.ok().flatten();
    let third_pod = network::look_up(release, &release.host(THIRD_POD)).await;
    // The release may have grown since this pod has started.
    let count = release.replicas.max(metrics.known.len() as u32);
    let others = network::pods(release, count).await.filter(|other| *other != pod);
    let probes = join_all(others.map(|other| network::probe_peer(release.host(other)))).await;
    decide(&View {
        release,
        pod,
        metrics,
        members: cluster.as_ref().map(|cluster| &cluster.members[..]),
        probes: &probes,
        third_pod,
    })
}

/// The headless Service has a name as long as it exists and has a pod.
async fn is_uninstalled(release: &Release) -> bool {
    network::look_up(release, &release.domain).await == Lookup::Missing
        && network::knows_kubernetes(release).await
}

/// Removes the members whose pods a scale-down is about to delete. An error makes Helm abort the change.
pub(super) async fn scale_down() -> Result<(), String> {
    let release = cluster::release()?;
    let mut access = Access::from_environment()?;
    // This hook runs before the upgrade that creates a Secret. Without it, the members still run without TLS.
    let trusted_ca = access
        .options
        .tls
        .as_ref()
        .and_then(|tls| tls.trusted_ca.as_ref());
    if trusted_ca.is_some_and(|file| !file.exists()) {
        access.scheme = "http".into();
        access.options.tls = None;
    }
    let start = Instant::now();
    let mut patience = QUORUM_TIMEOUT;
    let mut progress = Progress::default();
    let mut scale_down = ScaleDown::default();
    let mut awaits_dns = false;
    while start.elapsed() < patience || awaits_dns {
        let now = start.elapsed();
        let cluster = access.find(&release, None).await;
        let members = cluster.as_ref().ok().map(|cluster| &cluster.members[..]);
        let mut probes = Vec::new();
        if members.is_none() {
            probes = network::probe_volumes(&release).await;
        }
        let step = scale_down.step(now, &release, members, &probes);
        awaits_dns = step == Step::WaitForDns;
        let obstacle = match (step, cluster) {
            (Step::Proceed, _) => {
                info!("the cluster has no member beyond the first {}", release.replicas);
                return Ok(());
            }
            (Step::ProceedWithoutQuorum, _) => {
                info!(
                    "no member answers with a quorum; continuing, because no running member is scaled away"
                );
                return Ok(());
            }
            (Step::WaitForDns, cluster) => Some(format!(
                "{}; waiting for half a minute, in case a DNS cache hides a pod",
                cluster.err().unwrap_or_default()
            )),
            (Step::Remove { pod, id }, Ok(cluster)) => {
                patience = REMOVAL_TIMEOUT;
                info!("removing member {id:x} of {}", release.name(pod));
                cluster.remove(id).await.err()
            }
            (Step::Remove { pod, .. } | Step::WaitFor(pod), cluster) => Some(format!(
                "{}, and {} may have a running member",
                cluster.err().unwrap_or_default(),
                release.name(pod)
            )),
        };
        if let Some(obstacle) = obstacle {
            progress.log(obstacle);
            sleep(ROUND).await;
        }
    }
    Err("not scaling down: the members that would stop could not be removed from the cluster first. Check the DNS, or \
         repair the cluster with an upgrade that keeps replicaCount. If the surplus pods have never joined, use --no-hooks"
        .into())
}
