//! The result of checking a credential.

use crate::auth::Principal;

/// User identified by a token or a certificate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// User name.
    pub user: String,
    /// Auth revision of the credentials.
    pub revision: u64,
}

impl Identity {
    /// Returns the principal of a request of this user.
    pub fn principal(&self) -> Principal<'_> {
        Principal {
            user: &self.user,
            revision: self.revision,
        }
    }
}
