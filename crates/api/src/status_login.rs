//! A login that also succeeds without a quorum, for tools that show the state of the cluster.
//!
//! With the metadata [`HEADER`], a member first tries an ordinary login. If no quorum confirms it, the member checks the
//! password alone, and returns a *status token*. Only that member accepts it, and only for the methods of
//! [`accepts_token`]. Other servers ignore the metadata.
//!
//! The one exception is the promotion of a replica without a leader, which cannot have any other login.

use crate::methods::Rpc;

/// Name of the metadata of `Authenticate` with which a client accepts a status token. Its value is `true`.
pub const HEADER: &str = "quorate-status-login";

/// Returns whether a status token suffices for a method. These change nothing, and return neither keys nor users.
pub fn accepts_token(method: Rpc) -> bool {
    matches!(
        method,
        Rpc::Status | Rpc::MemberList | Rpc::ConsoleOverview | Rpc::SiteState
    )
}
