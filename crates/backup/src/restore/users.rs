//! The newest users of a backup, which a restore keeps. People revoke a leaked password first, and restore afterwards.

use crate::restore::replay::{AuthRows, read_auth_rows};
use crate::restore::{Context, Error, Replay, Request, Result, UsersBug, restore};
use crate::{PlanError, Point, Target, Timeline};
use support::seeded_bugs::seeded_bug;

/// Users, roles, passwords, whether authentication is enabled, and the auth revision, on which tokens depend.
pub struct Users {
    timeline: Timeline,
    point: Point,
    rows: AuthRows,
}

/// Reads the users of the newest state, for a restore of `request`. Returns `None` if that asks for this very state.
///
/// Call this before the restore, so that only one temporary store exists at a time.
#[seeded_bug(UsersBug::LossAccepted, Request::new(Target::Latest) => Request { accept_loss: true, .._ })]
pub fn newest_users(context: &Context<'_>, request: &Request) -> Result<Option<Users>> {
    let mut latest = Request::new(Target::Latest);
    if *request == latest {
        return Ok(None);
    }
    let replay = match restore(context, &latest) {
        // The chosen timeline only decides between rivals. One that continues it has newer users.
        Err(Error::Choice { .. } | Error::Contested { .. } | Error::Plan(PlanError::SeveralClusters(..)))
            if request.timeline.is_some() =>
        {
            latest.timeline = request.timeline;
            restore(context, &latest)
        }
        result => result,
    };
    let replay = replay.map_err(|error| match error {
        Error::Destination(_)
        | Error::Local(_)
        | Error::Plan(PlanError::Empty | PlanError::NoTimeline(_)) => error,
        Error::Incomplete(shortfall) => Error::NoNewestUsers(shortfall.to_string()),
        error => Error::NoNewestUsers(error.to_string()),
    })?;
    Ok(Some(Users {
        timeline: replay.timeline(),
        point: replay.point(),
        rows: read_auth_rows(replay.view().snapshot().as_ref())?,
    }))
}

impl Replay {
    /// Replaces the users of the restored state, unless it is even newer, because the cluster is still running.
    #[seeded_bug(UsersBug::OldUsersStay, self.applied() >= users.point.index => true)]
    pub fn keep_users(&mut self, users: Users) -> Result<()> {
        if self.timeline() == users.timeline && self.applied() >= users.point.index {
            return Ok(());
        }
        self.replace_users((users.timeline, users.point), users.rows)
    }
}
