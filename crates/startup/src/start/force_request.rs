//! Ties a request of `quorateutl member force` to the state for which it was made.
//!
//! A request can be forgotten, or be ignored by an old server, while the cluster recovers in another way. Obeying it then
//! would stop healthy members and lose their writes. If a request is dropped by mistake, the member starts as usual, and
//! the operator repeats the command.

use super::directory::read_log;
use crate::data_dir::handoff::requested_force;
use crate::files::disk::read_existing;
use crate::files::error::At;
use crate::files::{Disk, Layout, Result, json};
use crate::plan::{Directory, Facts};
use crate::settings::ForceRequest;
use model::Revision;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use support::seeded_bugs::seeded_bug;

/// How long a request prevails over a cluster that works. That is how an operator ends one on purpose.
const FRESH_MS: u64 = 15 * 60_000;

support::seeded_bugs::declare! {
    /// Bugs that the simulator's operator must find.
    pub enum ForceBug {
        /// A request is obeyed although the member has run since.
        IgnoresLog,
        /// An old request is obeyed although the other members have recovered.
        IgnoresCluster,
    }
}

/// It has a file of its own, because version 0.4 accepts nothing but the revision in the request.
#[derive(Serialize, Deserialize)]
pub(super) struct ForceState {
    revision: i64,
    at_ms: u64,
    /// The index and the term at which the log ended. `None` if that is unknown.
    log_end: Option<(u64, u64)>,
    /// Whether a start has begun to carry it out, which changes the log.
    has_begun: bool,
}

/// Makes the next start act as with `--force-new-cluster`, and raise the revision to at least `lowest`. Returns the path
/// of the request.
pub fn request_force(data_dir: &Path, wal_dir: &Path, lowest: Revision, now_ms: u64) -> Result<PathBuf> {
    let (disk, layout) = (Disk::default(), Layout::new(data_dir, Some(wal_dir)));
    // The start reports a log that cannot be read.
    let log_end = read_log(wal_dir)
        .ok()
        .flatten()
        .map(|log| (log.last_index, log.last_term));
    ForceState {
        revision: lowest.0,
        at_ms: now_ms,
        log_end,
        has_begun: false,
    }
    .store(&disk, &layout)?;
    disk.replace_file(&layout.force(), format!("{}\n", lowest.0).as_bytes())?;
    Ok(layout.force())
}

impl ForceState {
    /// Returns the state of the pending request. Of one that version 0.4 has made, only the time is known.
    pub(super) fn load(layout: &Layout) -> Result<Option<ForceState>> {
        let Some(Revision(revision)) = requested_force(layout.data_dir())? else {
            return Ok(None);
        };
        let stored =
            read_existing(&layout.force_state())?.and_then(|text| json::decode::<ForceState>(&text).ok());
        let written = layout
            .force()
            .metadata()
            .and_then(|file| file.modified())
            .at(&layout.force())?;
        Ok(Some(stored.filter(|state| state.revision == revision).unwrap_or(
            ForceState {
                revision,
                at_ms: written.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
                log_end: None,
                has_begun: false,
            },
        )))
    }

    pub(super) fn progress(&self) -> ForceRequest {
        if self.has_begun {
            ForceRequest::Begun
        } else {
            ForceRequest::New
        }
    }

    /// Returns why the request no longer applies.
    #[seeded_bug(ForceBug::IgnoresLog, end != (stored.last_index, stored.last_term) => false)]
    #[seeded_bug(ForceBug::IgnoresCluster, other.has_leader() => false)]
    pub(super) fn outdated(&self, facts: &Facts, now_ms: u64) -> Option<&'static str> {
        let Directory::Stored(stored) = &facts.directory else {
            return None;
        };
        let mut others = facts
            .running()
            .filter(|(_, other)| stored.profile.shares_founding(other));
        match self.log_end {
            _ if self.has_begun => None,
            Some(end) if end != (stored.last_index, stored.last_term) => {
                Some("the member's log has changed since")
            }
            _ if now_ms.abs_diff(self.at_ms) <= FRESH_MS => None,
            None => Some("it is older than 15 minutes, and does not name the state for which it was made"),
            Some(_) => others
                .any(|(_, other)| other.has_leader())
                .then_some("it is older than 15 minutes, and the cluster works"),
        }
    }

    pub(super) fn begin(self, disk: &Disk, layout: &Layout) -> Result<()> {
        ForceState {
            has_begun: true,
            ..self
        }
        .store(disk, layout)
    }

    fn store(&self, disk: &Disk, layout: &Layout) -> Result<()> {
        let path = layout.force_state();
        disk.replace_file(&path, json::encode(self).at(&path)?.as_bytes())
    }
}
