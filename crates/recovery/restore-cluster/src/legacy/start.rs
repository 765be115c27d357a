//! A restore on start for programs that do not use `startup::start`. It takes the initial members for the membership.

use crate::stage::origin;
use crate::{Decision, Error, Peer, Proposal, decide, stage};
use archive::{Key, Location, Reader};
use futures::future::join_all;
use futures::stream::{BoxStream, StreamExt};
use membership::{Cluster, Member};
use model::{ClusterId, MemberId};
use peer::{Connector, IncomingConnection, members_of, nonce_of, serve_nonce};
use startup::Restored;
use startup::data_dir::{Disk, NewMember, Staging, StoreOpener};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tracing::info;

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
    fn founder(&self) -> NewMember {
        NewMember {
            cluster: self.initial.clone(),
            own: self.own,
        }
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

/// Completes a restore that a crash interrupted after the members had agreed. Returns whether the data directory is
/// empty. Must run at each start, before any other code opens the store or the log.
#[deprecated(note = "use `startup::start`")]
pub fn prepare(data_dir: &Path, log_dir: &Path) -> Result<bool, Error> {
    Ok(Staging::recover(data_dir, log_dir, Disk::default())?)
}

/// Waits until all initial members have restored the same state, and creates this member from it. Returns early if the
/// cluster is running. The data directory must be empty, see [`prepare`].
#[deprecated(note = "use `startup::start`")]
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
    let mut own = staging
        .digest(origin(&settings.location, &settings.founder()))?
        .map(Proposal::Restored);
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
        info!(
            %cluster,
            formerly = "founding the cluster from the backup",
            "all initial members have restored the same state; bootstrapping the cluster from the backup"
        );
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
    let task = tokio::task::spawn_blocking(move || {
        let reader = Reader::new(settings.location.open()?, settings.key.iter().cloned().collect())?;
        stage(
            (&reader, &settings.location),
            &settings.open_store,
            &staging,
            &settings.founder(),
        )
    });
    Ok(match task.await.map_err(io::Error::from)?? {
        Restored::Nothing => Proposal::Empty,
        Restored::Cluster(id) => Proposal::Restored(id.0),
    })
}
