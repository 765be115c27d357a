//! Ends the streams and waiting calls of a password that has changed.
//!
//! Each of them [checks](Shared::check_password) before it passes on a response, so nothing that was written after the
//! change reaches it. Idle ones are woken within a second, and only if the change concerns their user.

use super::Shared;
use super::caller::Credentials;
use crate::status::rejected;
use model::Rejection;
use node::Caller;
use state_machine::auth::{AuthSnapshot, Principal};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

const INTERVAL: Duration = Duration::from_secs(1);

/// Wakes the calls of the users whose passwords change. Never returns.
pub(crate) async fn announce(shared: Arc<Shared>) {
    let mut ticks = shared.monitor.interval(INTERVAL);
    let mut revision = 0;
    loop {
        ticks.tick().await;
        let auth = shared.node.auth();
        // Enabling authentication does not raise the revision.
        if !auth.is_enabled() || auth.revision() == revision {
            continue;
        }
        shared.password_changes.lock().retain(|user, calls| {
            if !auth.has_same_credentials(Principal { user, revision }) {
                calls.send_replace(());
            }
            calls.receiver_count() > 0
        });
        revision = auth.revision();
    }
}

impl Shared {
    /// Fails if `caller` was identified by a token whose password has changed since. A mere expiry does not count, and a
    /// deleted user is left to the check of the permissions.
    pub(crate) fn check_password(
        &self,
        auth: &AuthSnapshot,
        credentials: &Credentials,
        caller: &Caller,
    ) -> Result<(), Status> {
        let (user, revision) = (caller.username.as_str(), caller.auth_revision);
        let admitted = Principal { user, revision };
        if let Credentials::Token(token) = credentials
            && auth.is_enabled()
            && auth.has_same_user(admitted)
            && !auth.has_same_credentials(admitted)
        {
            // The token no longer names its user.
            self.options.resources.rejections.user_of_dead_token(token, user);
            return Err(rejected(Rejection::InvalidAuthToken));
        }
        Ok(())
    }

    /// Resolves when [`check_password`](Self::check_password) fails.
    pub(crate) async fn password_changed(&self, credentials: &Credentials, caller: &Caller) -> Status {
        if !matches!(credentials, Credentials::Token(_)) {
            return std::future::pending().await;
        }
        let user = caller.username.clone();
        let mut changes = self.password_changes.lock().entry(user).or_default().subscribe();
        loop {
            if let Err(status) = self.check_password(&self.node.auth(), credentials, caller) {
                return status;
            }
            // Cannot fail, because a sender with a receiver is kept.
            let _ = changes.changed().await;
        }
    }
}
