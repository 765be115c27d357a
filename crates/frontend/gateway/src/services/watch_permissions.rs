//! Cancels the watchers of users that lose their permission.
//!
//! etcd checks permissions only when a watcher is created. Here, a stream also checks its watchers after each change of
//! users and roles, before it passes on any later event. Only the permissions count: a stream outlives its token, and a
//! new password does not end it.

use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::status::{go_text, rejected};
use auth::{AuthSnapshot, Principal};
use futures::FutureExt;
use model::Rejection;
use model::pb::etcdserverpb::WatchResponse;
use std::collections::HashSet;
use std::sync::Arc;
use tonic::Status;

/// Watchers checked at a time. Other calls of the thread run in between.
const BATCH: usize = 1000;

/// Permissions of the watchers of one stream.
pub(super) struct WatchPermissions {
    /// User of the stream; `None` until a watcher was created with authentication enabled.
    user: Option<String>,
    /// Users and roles that the watchers were checked against.
    auth: Arc<AuthSnapshot>,
    /// Next watch id to check; `None` after all were checked.
    next: Option<i64>,
    /// Canceled watchers whose last events may still be queued.
    revoked: HashSet<i64>,
}

impl WatchPermissions {
    pub fn new(shared: &Shared) -> WatchPermissions {
        WatchPermissions {
            user: None,
            auth: shared.node.auth(),
            next: None,
            revoked: HashSet::new(),
        }
    }

    /// Returns the user of the stream; empty without authentication.
    pub(super) fn user_name(&self) -> &str {
        self.user.as_deref().unwrap_or_default()
    }

    pub fn set_user(&mut self, user: String) {
        self.user = Some(user);
    }

    /// Returns whether all watchers were checked since the last change of users and roles.
    pub fn is_current(&self, shared: &Shared) -> bool {
        self.next.is_none() && shared.node.is_current_auth(&self.auth)
    }

    /// Checks some watchers if users or roles have changed. Returns whether all are checked.
    pub fn recheck(
        &mut self,
        shared: &Shared,
        credentials: &Credentials,
        control: &watch::WatchSender,
    ) -> bool {
        if !shared.node.is_current_auth(&self.auth) {
            self.auth = shared.node.auth();
            self.next = Some(i64::MIN);
        }
        let Some(from) = self.next.take() else {
            return true;
        };
        if !self.auth.is_enabled() {
            return true;
        }
        let user = self.user(shared, credentials);
        if user.as_ref().is_ok_and(|user| self.auth.is_root(user)) {
            return true;
        }
        let watchers = control.watchers(from, BATCH);
        for (watch_id, range) in &watchers {
            let permission = user.clone().and_then(|user| {
                let principal = Principal {
                    user: &user,
                    revision: self.auth.revision(),
                };
                self.auth.require_read(principal, range).map_err(rejected)
            });
            if let Err(status) = permission {
                self.revoked.insert(*watch_id);
                control.cancel_with_reason(*watch_id, &go_text(&status));
            }
        }
        self.next = watchers
            .last()
            .filter(|_| watchers.len() == BATCH)
            .and_then(|(last, _)| last.checked_add(1));
        self.next.is_none()
    }

    /// Returns whether the client must not get a response, because its watcher was canceled.
    pub fn is_revoked(&mut self, response: &WatchResponse) -> bool {
        if self.revoked.is_empty() || !self.revoked.contains(&response.watch_id) {
            return false;
        }
        if response.canceled {
            self.revoked.remove(&response.watch_id);
        }
        !response.canceled
    }

    fn user(&mut self, shared: &Shared, credentials: &Credentials) -> Result<String, Status> {
        if let Some(user) = &self.user {
            return Ok(user.clone());
        }
        // The watchers were created while authentication was disabled. A token from before needs no waiting.
        let caller = shared.identify(credentials).now_or_never();
        let caller = caller.unwrap_or_else(|| Err(rejected(Rejection::InvalidAuthToken)))?;
        Ok(self.user.insert(caller.username).clone())
    }
}
