//! Cancels the watchers of users that lose their permission.
//!
//! etcd checks permissions only when a watcher is created. Here, a stream also checks its watchers after each change of
//! users and roles, before it passes on any later event. A stream outlives its token, but not its password.

use crate::shared::Shared;
use crate::shared::caller::{Credentials, stream_principal};
use crate::shared::library::Library;
use crate::status::{go_text, rejected};
use admission::client_identity::ClientIdentity;
use futures::FutureExt;
use model::pb::etcdserverpb::WatchResponse;
use model::{KeyRange, Rejection};
use node::Caller;
use state_machine::auth::{AuthSnapshot, PermissionsVersion, Principal};
use std::collections::HashSet;
use std::sync::{Arc, Weak};
use tonic::Status;

/// Watchers checked at a time. Other calls of the thread run in between.
const BATCH: usize = 1000;

/// Permissions of the watchers of one stream.
pub(super) struct WatchPermissions {
    client: Option<Arc<ClientIdentity>>,
    /// User of the stream; `None` until a watcher was created with authentication enabled.
    user: Option<Caller>,
    /// Users and roles that the watchers were checked against. Weak, because each stream that its client does not read
    /// could otherwise keep another version of them in memory.
    auth: Weak<AuthSnapshot>,
    /// Next watch id to check; `None` after all were checked.
    next: Option<i64>,
    /// The permissions that all watchers have passed, so that changes for other users need no check.
    passed: Option<PermissionsVersion>,
    /// Canceled watchers whose last events may still be queued.
    revoked: HashSet<i64>,
}

impl WatchPermissions {
    pub(crate) fn new(shared: &Shared, client: Option<Arc<ClientIdentity>>) -> WatchPermissions {
        WatchPermissions {
            client,
            user: None,
            auth: Arc::downgrade(&shared.node.auth()),
            next: None,
            passed: None,
            revoked: HashSet::new(),
        }
    }

    /// Returns the user of the stream; empty without authentication.
    pub(super) fn user_name(&self) -> &str {
        self.user.as_ref().map_or("", |user| &user.username)
    }

    /// Records a watcher that was rejected or canceled.
    pub(super) fn record(&self, shared: &Shared, user: &str, keys: &KeyRange, status: &Status) {
        if let Some(client) = &self.client {
            let user = if user.is_empty() { self.user_name() } else { user };
            shared.record_request(client, "watch", user, Some(keys), status);
        }
    }

    /// Notes the user of a new watcher. With a certificate, that can be a new user of the same name.
    pub(crate) fn set_user(&mut self, user: Caller) {
        if user.username != self.user_name() {
            self.passed = None;
        }
        self.user = Some(user);
    }

    /// Returns the status that ends the stream, if its library would not recover from the mere rejection of a watcher.
    pub(super) fn end_for_dead_token(
        &self,
        shared: &Shared,
        library: Library,
        rejection: &Status,
    ) -> Option<Status> {
        if rejection.message() != Rejection::InvalidAuthToken.message() {
            return None;
        }
        let has_only_expired = |user: &Caller| {
            shared.node.auth().has_same_credentials(Principal {
                user: &user.username,
                revision: user.auth_revision,
            })
        };
        match library {
            // Node would drop the watcher for good, and Python would take the rejection for a success.
            Library::Node | Library::Python => Some(rejection.clone()),
            // It logs in and resumes all its watchers, unless the text is one of etcd's errors.
            Library::Go if self.user.as_ref().is_some_and(has_only_expired) => {
                if let Some(client) = &self.client {
                    shared.record_request(client, "watch", self.user_name(), None, rejection);
                }
                Some(Status::unavailable("the auth token of this stream has expired"))
            }
            _ => None,
        }
    }

    /// Returns whether all watchers were checked since the last change of users and roles.
    pub(crate) fn is_current(&self, shared: &Shared) -> bool {
        self.next.is_none() && shared.node.logins().is_current_weak_auth(&self.auth)
    }

    /// Checks some watchers if users or roles have changed. Returns whether all are checked, or fails if the stream
    /// must end.
    pub(crate) fn recheck(
        &mut self,
        shared: &Shared,
        credentials: &Credentials,
        control: &watch::WatchSender,
    ) -> Result<bool, Status> {
        if self.is_current(shared) {
            return Ok(true);
        }
        let auth = shared.node.auth();
        if !std::ptr::eq(Arc::as_ptr(&auth), self.auth.as_ptr()) {
            self.auth = Arc::downgrade(&auth);
            self.next = Some(i64::MIN);
        }
        let Some(from) = self.next.take() else {
            return Ok(true);
        };
        if !auth.is_enabled() {
            return Ok(true);
        }
        let user = self.user(shared, credentials);
        if let Ok(user) = &user {
            shared.check_password(&auth, credentials, user)?;
        }
        let principal = user
            .as_ref()
            .map_err(Status::clone)
            .and_then(|user| stream_principal(&auth, user));
        let name = principal.as_ref().ok().map(|principal| principal.user);
        if name.is_some_and(|name| auth.is_root(name) || self.has_passed(&auth, name)) {
            return Ok(true);
        }
        let watchers = control.watchers(from, BATCH);
        for (watch_id, range) in &watchers {
            let permission = principal
                .clone()
                .and_then(|principal| auth.require_read(principal, range).map_err(rejected));
            if let Err(status) = permission {
                self.record(shared, self.user_name(), range, &status);
                self.revoked.insert(*watch_id);
                control.cancel_with_reason(*watch_id, &go_text(&status));
            }
        }
        self.next = watchers
            .last()
            .filter(|_| watchers.len() == BATCH)
            .and_then(|(last, _)| last.checked_add(1));
        self.passed = name
            .filter(|_| self.next.is_none())
            .and_then(|name| auth.permissions_version(name));
        Ok(self.next.is_none())
    }

    fn has_passed(&self, auth: &AuthSnapshot, user: &str) -> bool {
        self.passed
            .as_ref()
            .is_some_and(|passed| auth.has_same_permissions(user, passed))
    }

    /// Returns whether the client must not get a response, because its watcher was canceled. Clients resume from
    /// headers, so none may pass the events that are dropped here.
    pub(crate) fn is_revoked(&mut self, response: &mut WatchResponse, control: &watch::WatchSender) -> bool {
        if self.revoked.is_empty() {
            return false;
        }
        if response.watch_id == watch::NO_WATCH && !response.created {
            // The new response follows the cancellations.
            control.request_progress();
            return true;
        }
        if response.canceled && self.revoked.remove(&response.watch_id) {
            response.header = None;
        }
        self.revoked.contains(&response.watch_id)
    }

    fn user(&mut self, shared: &Shared, credentials: &Credentials) -> Result<Caller, Status> {
        if let Some(user) = &self.user {
            return Ok(user.clone());
        }
        // The watchers were created while authentication was disabled. A token from before needs no waiting.
        let caller = shared.identify(credentials).now_or_never();
        let caller = caller.unwrap_or_else(|| Err(rejected(Rejection::InvalidAuthToken)))?;
        Ok(self.user.insert(caller).clone())
    }
}
