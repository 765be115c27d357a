//! Reads the backup for a member that starts with an empty data directory.

use crate::bootstrap::Error;
use crate::bootstrap::bump::{catalog, revision_bump};
use crate::restore::{Context, Event, Request};
use crate::{Location, Reader, Target};
use model::ClusterId;
use startup::Restored;
use startup::data_dir::{NewMember, NextRevision, Staging, StoreOpener, log_progress};
use state_machine::membership::{Cluster, Member};
use tracing::{info, warn};

/// Returns the members of the cluster whose state [`stage`] would restore; none if the backup does not name them.
pub fn backup_members(reader: &Reader) -> Result<Vec<Member>, Error> {
    if reader.catalog()?.timelines.is_empty() {
        return Ok(Vec::new());
    }
    let timeline = crate::restore::select_in(reader, &Request::new(Target::Latest))?;
    match reader.members(timeline)? {
        Some(json) => Ok(serde_json::from_slice(&json).map_err(std::io::Error::from)?),
        None => Ok(Vec::new()),
    }
}

/// Returns a hash of the settings that a restored state depends on. After their correction, it is restored again.
pub(crate) fn origin(location: &Location, founder: &NewMember) -> u64 {
    let location = location.to_string();
    let parts = location
        .bytes()
        .map(u64::from)
        .chain([founder.cluster.id().0, founder.own.0]);
    parts.fold(0, |hash, part| support::mix(hash ^ part))
}

fn cluster_id(digest: u64) -> ClusterId {
    // 0 stands for an empty destination.
    ClusterId(digest.max(1))
}

/// Restores the newest state of the backup at `location` into the staging directory, unless it is there.
pub fn stage(
    (reader, location): (&Reader, &Location),
    open_store: &StoreOpener,
    staging: &Staging,
    founder: &NewMember,
) -> Result<Restored, Error> {
    let origin = origin(location, founder);
    if let Some(digest) = staging.digest(origin)? {
        return Ok(Restored::Cluster(cluster_id(digest)));
    }
    let listing = reader.listing()?;
    if catalog(&listing).timelines.is_empty() {
        // A misspelled path, or a mount point without its disk, looks the same as the destination of a new cluster.
        if !reader.is_marked_as_new()? {
            return Err(Error::NoBackup(location.clone()));
        }
        info!(destination = %location, "the destination has no backup; the cluster starts empty");
        return Ok(Restored::Nothing);
    }
    let dir = staging.reset()?;
    let context = Context {
        reader,
        dir: &dir,
        open_store: &**open_store,
        progress: log_progress,
        report: &|event| match event {
            Event::Snapshot(timeline, name) => {
                info!(%timeline, revision = name.revision, "restoring the continuous backup");
            }
            Event::Problem(problem) => warn!(%problem, "found a problem in the continuous backup"),
        },
    };
    let replay = crate::restore::restore(&context, &Request::new(Target::Latest))?;
    let (timeline, hash) = (replay.timeline(), replay.hash()?);
    let bump = revision_bump(&listing, timeline, replay.revision());
    let state = [
        founder.cluster.id().0,
        timeline.cluster,
        timeline.started_ms,
        replay.applied(),
        hash.revision as u64,
        hash.hash.into(),
        bump,
    ];
    let digest = state.iter().fold(0, |digest, part| support::mix(digest ^ part));
    let id = cluster_id(digest);
    let member = NewMember {
        cluster: Cluster::from_members(id, founder.cluster.members().cloned().collect()),
        own: founder.own,
    };
    // The bump covers only what the backup knows, and that may lack a forced recovery.
    let rows = member.rows(&replay.members(), NextRevision::ByLeader)?;
    replay.into_store(&staging.store(), bump, rows)?;
    staging.add_log(&member)?;
    staging.record(origin, digest)?;
    info!(revision = hash.revision, bump, "restored the continuous backup");
    Ok(Restored::Cluster(id))
}
