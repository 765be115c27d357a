//! The parts of a member's reports that name rejected clients.

use super::health::auth_failures;
use console::pb::{MemberHealth, MemberStatus};

/// A report for other members.
pub trait NamesClients: Clone + PartialEq {
    /// Returns the report without what only administrators may see.
    fn redacted(self) -> Self;
}

impl NamesClients for MemberStatus {
    fn redacted(mut self) -> MemberStatus {
        self.recent_events.retain(|event| !timeline::names_client(event));
        self
    }
}

impl NamesClients for MemberHealth {
    fn redacted(mut self) -> MemberHealth {
        auth_failures::redact(&mut self);
        self
    }
}
