//! Sends history to unsynced watchers, and progress notifications. Wakes all streams after a change of users or roles.

use super::job::{Job, NEVER};
use crate::state::shared::Shared;
use state_machine::auth::AuthSnapshot;
use std::sync::Arc;
use std::time::Duration;

/// Wait after a failed read of the history.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Drives the watch hub, which also wakes this job.
pub(crate) struct WatchCatchUp {
    node: Arc<Shared>,
    /// Users and roles at the last turn. Streams check their watchers against each new version.
    auth: Arc<AuthSnapshot>,
}

impl WatchCatchUp {
    pub(crate) fn new(node: Arc<Shared>) -> WatchCatchUp {
        let auth = node.state.auth();
        WatchCatchUp { node, auth }
    }
}

impl Job for WatchCatchUp {
    fn turn(&mut self, now: Duration) -> Duration {
        if !self.node.state.is_current_auth(&self.auth) {
            self.auth = self.node.state.auth();
            self.node.hub.wake_streams();
        }
        match self.node.hub.tick(now) {
            Ok(next) => next.unwrap_or(NEVER),
            Err(error) => {
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    "cannot read watch history; will retry unsynced watchers"
                );
                now + RETRY_INTERVAL
            }
        }
    }
}
