//! The user on whose behalf a request is made.

use mvcc::ReadMemory;
use state_machine::auth::{AuthSnapshot, Principal};
use std::fmt;
use std::sync::Arc;

/// User identity of a request, taken by the gateway from a token or a client certificate.
#[derive(Clone, Default)]
pub struct Caller {
    /// User name; empty without credentials.
    pub username: String,
    /// Auth revision that the credentials belong to: the one in a JWT, otherwise the store's current one.
    pub auth_revision: u64,
    /// Is charged for ranges while they are read; `None` for requests with small responses.
    pub memory: Option<Arc<dyn ReadMemory>>,
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at auth revision {}", self.username, self.auth_revision)
    }
}

impl Caller {
    /// Returns a caller without credentials. Sufficient while authentication is off.
    pub fn anonymous() -> Caller {
        Caller::default()
    }

    /// Returns the root user, who has every permission.
    pub(crate) fn root(auth: &AuthSnapshot) -> Caller {
        Caller {
            username: ROOT.to_owned(),
            auth_revision: auth.revision(),
            memory: None,
        }
    }

    /// Returns the principal for a check against `auth`, which may be newer than the caller's identification.
    pub(crate) fn principal_in(&self, auth: &AuthSnapshot) -> Principal<'_> {
        auth.refresh(self.principal())
    }

    pub(crate) fn principal(&self) -> Principal<'_> {
        Principal {
            user: &self.username,
            revision: self.auth_revision,
        }
    }
}

impl From<state_machine::auth::Identity> for Caller {
    fn from(identity: state_machine::auth::Identity) -> Caller {
        Caller {
            username: identity.user,
            auth_revision: identity.revision,
            memory: None,
        }
    }
}

/// Name of the user with every permission.
pub(crate) const ROOT: &str = "root";
