//! Restores the backup, asks the other members, and carries out the decision.

use crate::{Decision, Peer, Proposal, decide};
use archive::{Key, Location, Reader, Target};
use data_dir::{Disk, NewMember, Staging, StoreOpener};
use futures::future::join_all;
use futures::stream::{BoxStream, StreamExt};
use membership::{Cluster, Member};
use model::{ClusterId, MemberId};
use peer::{Connector, IncomingConnection, members_of, nonce_of, serve_nonce};
use restore::{Context, Event, Request};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// Revisions that the restored cluster skips. Clients can have seen revisions that the backup lacks. At 10,000 writes
/// a second, this covers a day.
const REVISION_BUMP: u64 = 1_000_000_000;
/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(250);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Rounds after which a member that waits logs it again, and one that disagrees gives up.
const PATIENCE_ROUNDS: u32 = 120;

/// The member and its backup.
#[derive(Clone)]
pub struct Settings {
    /// Data directory.
    pub data_dir: PathBuf,
    /// Directory of the Raft log.
    pub log_dir: PathBuf,
    /// Opens stores of the configured engine.
    pub open_store: StoreOpener,
    /// Destination of the backup.
    pub location: Location,
    /// Key of an encrypted backup.
    pub key: Option<Key>,
    /// The initial members.
    pub initial: Cluster,
    /// This member.
    pub own: MemberId,
}

impl Settings {
    /// Returns a hash of the settings that a restored state depends on. After their correction, it is restored again.
    fn origin(&self) -> u64 {
        let location = self.location.to_string();
        let parts = location
            .bytes()
            .map(u64::from)
            .chain([self.initial.id().0, self.own.0]);
        parts.fold(0, |hash, part| support::mix(hash ^ part))
    }
}

/// The way in which the start of the member continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// As without a backup. The data directory has a member, or there is nothing to restore.
    Continue,
    /// The member joins a restored cluster that has never seen it.
    Join,
    /// The cluster is running, and this member has lost its data.
    Lost,
}

/// The cause of a failed start.
#[derive(Debug, Error)]
pub enum Error {
    /// The destination cannot be read.
    #[error("{0}")]
    Archive(#[from] archive::Error),
    /// The newest state cannot be restored without a choice or a loss.
    #[error("{0}. Restore the members with `quorateutl restore`")]
    Restore(#[from] restore::Error),
    /// The members have read different backups.
    #[error(
        "the members have restored different states; check that all have the same backup destination and initial \
         members, and that the old cluster has stopped, and start them again"
    )]
    Disagreement,
    /// The restored state cannot be converted.
    #[error("{0}")]
    Database(#[from] backup::Error),
    /// The destination has neither a backup nor the mark of a new cluster.
    #[error(
        "{0} has no backup; check the path, and that its disk is mounted. Only if this is a new cluster, run \
         `quorateutl backup init --destination {0}` once, and start the members again"
    )]
    NoBackup(Location),
    /// The member cannot be created.
    #[error("{0}")]
    DataDir(#[from] data_dir::Error),
    /// A temporary file or a connection has failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// Completes a restore that a crash interrupted after the members had agreed. Returns whether the data directory is
/// empty. Must run at each start, before any other code opens the store or the log.
pub fn prepare(data_dir: &Path, log_dir: &Path) -> Result<bool, Error> {
    Ok(Staging::recover(data_dir, log_dir, Disk::default())?)
}

/// Waits until all initial members have restored the same state, and creates this member from it. Returns early if the
/// cluster is running. The data directory must be empty, see [`prepare`].
pub async fn run(
    settings: Settings,
    connector: &dyn Connector,
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
) -> Result<Outcome, Error> {
    let staging = Arc::new(Staging::open(
        &settings.data_dir,
        &settings.log_dir,
        Disk::default(),
    )?);
    let mut own = staging.digest(settings.origin())?.map(Proposal::Restored);
    let decision = loop {
        let serve = async {
            match own {
                Some(own) => serve_nonce(incoming, own.digest()).await,
                None => close_connections(incoming).await,
            }
        };
        let step = async {
            match agree(&settings, own, connector).await {
                Decision::Wait => restore_in_background(&settings, &staging).await.map(Err),
                decision => Ok(Ok(decision)),
            }
        };
        let step = tokio::select! {
            step = step => step?,
            () = serve => return Err(io::Error::other("the peer listeners were closed").into()),
        };
        match step {
            Ok(decision) => break decision,
            Err(proposal) => own = Some(proposal),
        }
    };
    if let (Decision::Found, Some(own @ Proposal::Restored(_))) = (decision, own) {
        let cluster = ClusterId(own.digest());
        info!(%cluster, "all initial members have restored the same state; founding the cluster from the backup");
        staging.install()?;
        return Ok(Outcome::Continue);
    }
    staging.remove()?;
    match decision {
        Decision::Found => Ok(Outcome::Continue),
        Decision::Enter(cluster) if cluster == settings.initial.id() => Ok(Outcome::Continue),
        Decision::Enter(_) => Ok(Outcome::Join),
        Decision::Lost => Ok(Outcome::Lost),
        Decision::Wait | Decision::Disagree => Err(Error::Disagreement),
    }
}

/// Closes connections at once, so that the other members do not wait for their timeout.
async fn close_connections(incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>) {
    while let Some(accepted) = incoming.next().await {
        if accepted.is_err() {
            sleep(INTERVAL).await;
        }
    }
}

/// Asks the other members until there is a decision. Returns [`Decision::Wait`] only without a proposal.
async fn agree(settings: &Settings, own: Option<Proposal>, connector: &dyn Connector) -> Decision {
    let others = settings.initial.members();
    let others: Vec<&Member> = others.filter(|member| member.id != settings.own).collect();
    let (mut waits, mut disagreements) = (0u32, 0);
    loop {
        let peers = join_all(others.iter().map(|other| ask(other, settings.own, connector))).await;
        match decide(own, &peers) {
            // A member that has agreed already can serve another number for a moment.
            Decision::Disagree if disagreements < PATIENCE_ROUNDS => disagreements += 1,
            Decision::Wait if own.is_some() => {
                if waits.is_multiple_of(PATIENCE_ROUNDS) {
                    let silent = others
                        .iter()
                        .zip(&peers)
                        .filter(|(_, peer)| **peer == Peer::Silent);
                    let members: Vec<&str> = silent.map(|(member, _)| &member.name[..]).collect();
                    info!(?members, "waiting for all initial members to read the backup");
                }
                waits = waits.wrapping_add(1);
            }
            decision => return decision,
        }
        sleep(INTERVAL).await;
    }
}

async fn ask(other: &Member, own: MemberId, connector: &dyn Connector) -> Peer {
    for url in &other.peer_urls {
        if let Ok(Ok(running)) = timeout(ASK_TIMEOUT, members_of(connector, url)).await {
            // A member that has just started lists the others only after it has applied its first entries.
            let listed = running.members.iter().find(|member| member.id == own.0);
            return Peer::Running {
                cluster: running.cluster,
                awaits_member: listed.is_none_or(|member| member.client_urls.is_empty()),
            };
        }
        if let Ok(Ok(digest)) = timeout(ASK_TIMEOUT, nonce_of(connector, url)).await {
            return Peer::Proposes(digest);
        }
    }
    Peer::Silent
}

async fn restore_in_background(settings: &Settings, staging: &Arc<Staging>) -> Result<Proposal, Error> {
    let (settings, staging) = (settings.clone(), staging.clone());
    let task = tokio::task::spawn_blocking(move || restore_latest(&settings, &staging));
    task.await.map_err(io::Error::from)?
}

/// Restores the newest state into the staging directory.
fn restore_latest(settings: &Settings, staging: &Staging) -> Result<Proposal, Error> {
    let reader = Reader::new(settings.location.open()?, settings.key.iter().cloned().collect())?;
    if reader.catalog()?.timelines.is_empty() {
        // A misspelled path, or a mount point without its disk, looks the same as the destination of a new cluster.
        if !reader.is_marked_as_new()? {
            return Err(Error::NoBackup(settings.location.clone()));
        }
        info!(destination = %settings.location, "the destination has no backup; the cluster starts empty");
        return Ok(Proposal::Empty);
    }
    let dir = staging.reset()?;
    let context = Context {
        reader: &reader,
        dir: &dir,
        open_store: &*settings.open_store,
        progress: data_dir::log_progress,
        report: &|event| match event {
            Event::Snapshot(timeline, name) => {
                info!(%timeline, revision = name.revision, "restoring the continuous backup");
            }
            Event::Problem(problem) => warn!(%problem, "found a problem in the continuous backup"),
        },
    };
    let replay = restore::restore(&context, &Request::new(Target::Latest))?;
    let (timeline, hash) = (replay.timeline(), replay.hash()?);
    let state = [
        settings.initial.id().0,
        timeline.cluster,
        timeline.started_ms,
        replay.applied(),
        hash.revision as u64,
        hash.hash.into(),
        REVISION_BUMP,
    ];
    let digest = state.iter().fold(0, |digest, part| support::mix(digest ^ part));
    let path = dir.join("snapshot.db");
    replay.write(&mut File::create_new(&path)?, context.progress)?;
    drop(replay);
    let snapshot = backup::BboltReader::open(&path)?.with_progress(data_dir::log_progress("restoring"));
    let id = ClusterId(Proposal::Restored(digest).digest());
    let member = NewMember {
        cluster: Cluster::from_members(id, settings.initial.members().cloned().collect()),
        own: settings.own,
    };
    staging.fill(&member, &snapshot, &settings.open_store, REVISION_BUMP)?;
    std::fs::remove_file(path)?;
    staging.record(settings.origin(), digest)?;
    info!(
        revision = hash.revision,
        bump = REVISION_BUMP,
        "restored the continuous backup"
    );
    Ok(Proposal::Restored(digest))
}
