//! Ends a stream whose user loses the permission for it, or gets a new password.
//!
//! The check runs after a response has been produced, and before it is passed on. So a client gets nothing that was read
//! after the loss was applied. The expiry of its token does not end a stream.

use crate::shared::caller::{Credentials, stream_principal};
use crate::shared::{Shared, request_keys};
use crate::status::rejected;
use api::methods::{Permission, Rpc};
use model::{KeyRange, Rejection};
use node::Caller;
use state_machine::auth::AuthSnapshot;
use std::sync::{Arc, Weak};
use tonic::Status;

/// Permission of one stream.
pub(super) struct PermissionCheck {
    permission: Permission,
    keys: KeyRange,
    credentials: Credentials,
    /// `None` until the credentials were valid with authentication enabled.
    user: Option<Caller>,
    /// Users and roles that the stream was checked against. Weak, so that a stalled stream does not keep them in memory.
    auth: Weak<AuthSnapshot>,
}

impl PermissionCheck {
    /// Creates the check for a request, before its handler runs.
    pub(crate) fn new(
        shared: &Shared,
        method: Rpc,
        credentials: Credentials,
        message: &[u8],
    ) -> PermissionCheck {
        PermissionCheck {
            permission: method.rules().permission,
            // The handler rejects a request that cannot be decoded.
            keys: request_keys::of(method, message).unwrap_or_else(KeyRange::all),
            credentials,
            user: None,
            auth: Arc::downgrade(&shared.node.auth()),
        }
    }

    /// Remembers the user. Call when the handler has accepted the credentials, before they expire.
    pub(crate) fn identify(&mut self, shared: &Shared) -> Result<(), Status> {
        if self.user.is_none() && shared.node.auth().is_enabled() {
            // A token from before the stream began needs no waiting.
            let caller = shared.identify_now(&self.credentials);
            let caller = caller.unwrap_or_else(|| Err(rejected(Rejection::InvalidAuthToken)))?;
            self.user = Some(caller);
        }
        Ok(())
    }

    /// Fails if the user has lost the permission.
    pub(crate) fn run(&mut self, shared: &Shared) -> Result<(), Status> {
        if shared.node.logins().is_current_weak_auth(&self.auth) {
            return Ok(());
        }
        let auth = shared.node.auth();
        self.auth = Arc::downgrade(&auth);
        self.identify(shared)?;
        let anonymous = Caller::anonymous();
        let user = self.user.as_ref().unwrap_or(&anonymous);
        shared.check_password(&auth, &self.credentials, user)?;
        let principal = stream_principal(&auth, user)?;
        let result = match self.permission {
            Permission::Anyone => Ok(()),
            Permission::User => auth.require_user(principal),
            Permission::Visible => auth.readable(principal, &self.keys).map(drop),
            Permission::Keys => auth.require_read(principal, &self.keys),
            Permission::Root => auth.require_root(principal),
        };
        result.map_err(rejected)
    }
}
