//! The first process of a pod. It gives an empty volume a member, and runs the server.

use super::child::Child;
use super::cluster::{self, Access, Cluster};
use super::flags::Flags;
use super::progress::{Progress, ROUND};
use super::rules::release::Release;
use super::rules::reply::{Answer, Lookup, State, VolumeProbe};
use super::rules::start::{self, AfterExit, EXISTING, EmptyPod, Exit, FOUNDER, Step};
use super::volume::{DATA, LEARNER, PROMOTING, Volume};
use super::{authentication, founding, network};
use crate::container::variables::{CONVERT_STORE, is_on, optional, required};
use crate::signal::Signals;
use config::command_line::{self, CommandLineError, Request};
use model::pb::etcdserverpb::{MemberAddRequest, MemberPromoteRequest};
use std::cell::Cell;
use std::convert::Infallible;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use storage_engines::Engines;
use tokio::time::sleep;
use tracing::{info, warn};

/// File that exists once the cluster has confirmed the member of this pod.
const SERVED: &str = "served";
/// File with which the pre-stop hook tells the first process that the pod is being deleted.
pub(super) const TERMINATING: &str = "terminating";
/// Time for which a removed member passes its clients on. The Service sends them until the readiness probe has failed.
const FORWARDING_TIME: Duration = Duration::from_secs(60);
/// Set if TLS between members is only meant for a new cluster.
const KEEP_PLAIN_PEERS: &str = "KEEP_PLAIN_PEERS";
const SEE_README: &str = "See \"A pod waits\" in the chart's README";

pub(super) struct Pod {
    pub(crate) release: Release,
    number: u32,
    flags: Flags,
    engines: Engines,
    /// A directory that survives a restart of the container, and is deleted with the pod.
    dir: Volume,
    /// The scheme of the peer URLs that the manifest asks for.
    peer_scheme: String,
    /// Whether the manifest's TLS between members does not apply, because the cluster is older than it.
    keeps_plain_peers: Cell<bool>,
    pub(crate) name: String,
    pub(crate) access: Access,
    pub(crate) volume: Volume,
    pub(crate) child: Child,
}

/// Runs until the pod is stopped or the server fails. `settings` are flags for the server.
pub(super) async fn run(settings: &[String], engines: Engines) -> Result<ExitCode, String> {
    let mut signals = Signals::catch().map_err(|error| format!("cannot catch signals: {error}"))?;
    let pod = Pod::from_environment(settings, engines)?;
    // The hook also runs before a failed liveness probe restarts the container.
    pod.dir.remove(TERMINATING)?;
    let result = tokio::select! {
        biased;
        _ = signals.next() => Ok(ExitCode::SUCCESS),
        result = pod.live() => result,
        never = pod.report_deletion() => match never {},
    };
    let host = pod.host();
    tokio::select! {
        biased;
        stopped = pod.child.stop() => stopped.and(result),
        never = network::report(&host, State::Terminating) => match never {},
    }
}

fn variables() -> Vec<(String, String)> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

impl Pod {
    fn from_environment(settings: &[String], engines: Engines) -> Result<Pod, String> {
        let release = cluster::release()?;
        let number = cluster::own_pod(&release)?;
        let mut flags = Flags::new(settings, &variables(), optional("MEMORY_REQUEST")?);
        if release.is_replica(number) {
            flags.settings.push("--replica".into());
        }
        Ok(Pod {
            name: release.name(number),
            peer_scheme: required("PEER_SCHEME")?,
            keeps_plain_peers: Cell::new(false),
            access: Access::from_environment()?,
            volume: Volume(required("VOLUME")?),
            dir: Volume(required("POD_DIR")?),
            child: Child::default(),
            release,
            number,
            flags,
            engines,
        })
    }

    fn host(&self) -> String {
        self.release.host(self.number)
    }

    pub(super) fn peer_scheme(&self) -> &str {
        if self.keeps_plain_peers.get() {
            "http"
        } else {
            &self.peer_scheme
        }
    }

    pub(super) fn peer_url(&self) -> String {
        format!("{}://{}:2380", self.peer_scheme(), self.host())
    }

    /// Members with and without TLS cannot reach each other, and a chart that is rendered without access to Kubernetes cannot
    /// know which kind a release has.
    fn follow_peers(&self, are_plain: bool) {
        self.keeps_plain_peers.set(are_plain && is_on(KEEP_PLAIN_PEERS));
    }

    async fn report_deletion(&self) -> Infallible {
        let host = self.host();
        let deletion = async {
            while self.dir.has(TERMINATING) != Ok(true) {
                sleep(ROUND / 2).await;
            }
        };
        tokio::select! {
            () = deletion => network::report(&host, State::Terminating).await,
            never = network::report(&host, State::Staying) => never,
        }
    }

    async fn live(&self) -> Result<ExitCode, String> {
        loop {
            if let Some(state) = self.volume.contents()?.vacancy() {
                let host = self.host();
                tokio::select! {
                    result = self.get_member(state) => result?,
                    never = network::report(&host, state) => match never {},
                }
            }
            let status = self.serve().await?;
            match start::after_exit(Exit {
                is_removed: status.success(),
                has_served: self.dir.has(SERVED)?,
                is_unconfirmed: self.volume.has(LEARNER)?,
            }) {
                AfterExit::Rejoin => {
                    info!(
                        "the member of an earlier pod was removed from the cluster; joining as a new member"
                    );
                    self.volume.forget_member()?;
                }
                AfterExit::Idle => {
                    info!(
                        "this member was removed from the cluster; delete the pod to let it join again as a new member"
                    );
                    self.forward_clients().await?;
                    return std::future::pending().await;
                }
                AfterExit::ForgetAndFail => {
                    info!("the server failed before it had joined; it will join again as a new member");
                    self.volume.forget_member()?;
                    return Ok(exit_code(status));
                }
                AfterExit::Fail => return Ok(exit_code(status)),
            }
        }
    }

    /// Joins or founds the cluster.
    async fn get_member(&self, state: State) -> Result<(), String> {
        let own = EmptyPod {
            number: self.number,
            is_emptied: state == State::Emptied,
            source: founding::source(self),
        };
        if own.is_emptied {
            warn!("this volume has had a member, whose data is gone; looking for the cluster");
        } else {
            info!("the volume is empty; looking for the cluster");
        }
        // It describes a member that is gone, and would allow the deletion of data that an operator copies here.
        self.volume.remove(LEARNER)?;
        let mut progress = Progress::default();
        loop {
            let cluster = self.access.find(&self.release, Some(self.number)).await;
            let members = cluster.as_ref().ok().map(|cluster| &cluster.members[..]);
            self.follow_peers(cluster.as_ref().is_ok_and(|cluster| cluster.has_plain_peers));
            let mut probes = Vec::new();
            if members.is_none() && self.number == FOUNDER {
                probes = network::probe_volumes(&self.release).await;
            }
            // Asking the others takes seconds, in which an operator may have copied a data directory to the volume.
            if self.volume.has_data()? {
                return Ok(());
            }
            let obstacle = match (start::step(&self.release, own, members, &probes), cluster) {
                (Step::Replace(id), Ok(cluster)) => {
                    progress.log(format!(
                        "this volume is empty, but the cluster has member {id:x} for this pod"
                    ));
                    let Err(obstacle) = cluster.remove(id).await else {
                        continue;
                    };
                    Some(obstacle)
                }
                (Step::Join, Ok(cluster)) => self.join(&cluster).await?,
                (Step::Found, _) => founding::found(self).await?,
                (Step::WaitFor(pod), Err(cause)) => {
                    let name = self.release.name(pod);
                    let is_failed = |probe: &VolumeProbe| probe.pod == pod && probe.lookup == Lookup::Failed;
                    Some(if probes.iter().any(is_failed) {
                        format!("{cause}; waiting for the DNS to tell whether {name} exists. {SEE_README}")
                    } else {
                        format!(
                            "{cause}; waiting for {name} to answer or to report an empty volume. {SEE_README}"
                        )
                    })
                }
                (Step::WaitForOperator(pod), _) => Some(format!(
                    "no pod has data, but the volume of {} has had a member, so this pod does not bootstrap an empty cluster. \
                     Restore a backup, or delete the release's claims and pods to start empty. {SEE_README}",
                    self.release.name(pod)
                )),
                (_, cluster) => Some(format!(
                    "{}; waiting for {} to bootstrap the cluster, or for its quorum to return. {SEE_README}",
                    cluster.err().unwrap_or_default(),
                    self.release.name(FOUNDER)
                )),
            };
            let Some(obstacle) = obstacle else {
                return Ok(());
            };
            progress.log(obstacle);
            sleep(ROUND).await;
        }
    }

    /// Adds this pod as a learner, or returns what prevents that for now.
    async fn join(&self, cluster: &Cluster) -> Result<Option<String>, String> {
        let request = MemberAddRequest {
            peer_urls: vec![self.peer_url()],
            is_learner: true,
        };
        let added = match cluster.client.member_add(request).await {
            Ok(added) => added,
            Err(error) => return Ok(Some(format!("cannot join yet: {error}"))),
        };
        // The client may have reconnected, and reached another pod.
        let is_ours = self
            .release
            .members(added.header.as_ref(), &added.members)
            .is_some();
        let Some(id) = added.member.map(|member| member.id).filter(|_| is_ours) else {
            return Ok(Some(
                "cannot join yet: a member of another cluster has answered".into(),
            ));
        };
        info!("joining the cluster as the learner {id:x}");
        let entries = added.members.iter().flat_map(|member| {
            let name = if member.id == id { &self.name } else { &member.name };
            member.peer_urls.iter().map(move |url| format!("{name}={url}"))
        });
        self.volume.write(LEARNER, "")?;
        self.volume.assign(&[
            EXISTING.into(),
            format!("--initial-cluster={}", Vec::from_iter(entries).join(",")),
        ])?;
        Ok(None)
    }

    /// Returns a command with the variables of this pod, except for those that the chart ignores.
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        for variable in &self.flags.ignored_variables {
            command.env_remove(variable);
        }
        command
    }

    /// Returns the server's flags for a data directory of the volume. Later flags override earlier ones.
    pub(super) fn server_flags(&self, dir: &str, more: &[String]) -> Vec<String> {
        let own = [
            format!("--name={}", self.name),
            format!("--data-dir={}", self.volume.path(dir).display()),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
            format!("--advertise-client-urls={}", self.access.url(&self.host())),
        ];
        let settings = match self.keeps_plain_peers.get() {
            true => self.flags.with_plain_peers(),
            false => self.flags.settings.clone(),
        };
        [&settings, &own[..], more].concat()
    }

    /// Returns what a server would make of these flags.
    pub(super) fn parse(&self, flags: &[String]) -> Result<Request, CommandLineError> {
        let is_used = |name: &OsString| {
            !self
                .flags
                .ignored_variables
                .iter()
                .any(|ignored| **ignored == *name)
        };
        let variables = command_line::environment(std::env::vars_os().filter(|(name, _)| is_used(name)))?;
        command_line::parse(flags.to_vec(), variables, self.engines)
    }

    pub(super) fn start_server(&self, flags: &[String]) -> Result<(), String> {
        // That server would exit with 0, like one whose member was removed.
        if matches!(self.parse(flags), Ok(Request::Print(_))) {
            return Err("the settings ask for help or the version instead of a server".into());
        }
        let mut command = self.command("quorate");
        // A change of settings.storage-backend converts the store, and so does its rollback.
        if optional::<String>(CONVERT_STORE)?.is_none() {
            command.env(CONVERT_STORE, "true");
        }
        self.child.start(command.args(flags))
    }

    /// Runs the server until it exits.
    async fn serve(&self) -> Result<ExitStatus, String> {
        let contents = self.volume.contents()?;
        let mut are_plain = contents.has_plain_peers();
        // The data was copied to this volume.
        if are_plain.is_none() && is_on(KEEP_PLAIN_PEERS) {
            let cluster = self.access.find(&self.release, Some(self.number)).await;
            are_plain = cluster.ok().map(|cluster| cluster.has_plain_peers);
        }
        self.follow_peers(are_plain == Some(true));
        if self.keeps_plain_peers.get() {
            info!("this cluster was created without TLS between its members, and continues that way");
        }
        self.start_server(&self.server_flags(DATA, &contents.cluster_flags()))?;
        let finish = async {
            let mut progress = Progress::default();
            // A full volume must not stop a server that can still be read from.
            while let Err(cause) = self.finish_joining().await {
                progress.log(cause);
                sleep(ROUND).await;
            }
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            status = self.child.wait() => status,
            never = finish => match never {},
        }
    }

    /// Waits until the cluster confirms the member, and promotes it if it has joined as a learner.
    async fn finish_joining(&self) -> Result<(), String> {
        await_confirmation().await;
        self.volume.rename(LEARNER, PROMOTING)?;
        self.dir.write(SERVED, "")?;
        // The data was copied to this volume, or the founding was interrupted at its end.
        if self.volume.contents()?.first_flags.is_none() {
            self.volume.assign(&[EXISTING.into()])?;
        }
        if self.volume.has(PROMOTING)? && !self.release.is_replica(self.number) {
            self.promote().await?;
            self.volume.remove(PROMOTING)?;
        }
        // A rollout replaces this pod last, so the others already have the password that they need from then on.
        if is_on("AUTH") && self.number == FOUNDER {
            authentication::require(&self.access, &self.host()).await?;
        }
        Ok(())
    }

    async fn promote(&self) -> Result<(), String> {
        let obstacle = |cause: &dyn std::fmt::Display| format!("cannot promote this member yet: {cause}");
        let cluster = self.access.find(&self.release, Some(self.number)).await;
        let cluster = cluster.map_err(|cause| obstacle(&cause))?;
        let own = cluster
            .members
            .iter()
            .find(|member| member.pod == Some(self.number));
        let own = own.ok_or_else(|| obstacle(&"the cluster does not list it"))?;
        if own.is_learner {
            let promoted = cluster
                .client
                .member_promote(MemberPromoteRequest { id: own.id })
                .await;
            promoted.map_err(|error| obstacle(&error))?;
            info!("promoted member {:x} to a voter", own.id);
        }
        Ok(())
    }

    /// Passes clients on to other pods for a while. A scale-down removes the highest number first, and using only lower ones
    /// rules out a loop.
    async fn forward_clients(&self) -> Result<(), String> {
        let mut targets = Vec::new();
        for host in (0..self.number).map(|pod| self.release.host(pod)) {
            if network::look_up(&self.release, &host).await == Lookup::Found {
                targets.push(format!("{host}:2379"));
            }
        }
        if targets.is_empty() {
            return Ok(());
        }
        let mut gateway = self.command("quorate");
        gateway.args([
            "gateway",
            "start",
            "--listen-addr=0.0.0.0:2379",
            "--endpoints",
            &targets.join(","),
        ]);
        self.child.start(&mut gateway)?;
        sleep(FORWARDING_TIME).await;
        self.child.stop().await
    }
}

/// Waits until the cluster has confirmed the member that runs in this pod.
pub(super) async fn await_confirmation() {
    while !is_confirmation(&network::get_own("/readyz/linearizable_read").await) {
        sleep(ROUND / 2).await;
    }
}

/// Returns whether the cluster has confirmed the member; `/livez` answers before that. A learner rejects the read of the
/// check, but gives that reason only after it was confirmed.
fn is_confirmation(answer: &Answer) -> bool {
    let of_learner = model::Rejection::NotSupportedForLearner.bare_message();
    matches!(answer, Answer::Response { status, body } if *status == 200 || body.contains(of_learner))
}

/// Returns the status that a shell would report.
fn exit_code(status: ExitStatus) -> ExitCode {
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from)
}
