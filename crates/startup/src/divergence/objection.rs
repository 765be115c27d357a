//! Decides whether a cluster with data keeps empty members from founding one, without I/O.
//!
//! A member without data has no identity but its flags. They show whether it has lost its disk, or whether the operator
//! uses its machine for something new. No running member stops because of them.

use super::profile::{Profile, overlap};
use state_machine::membership::Member;
use std::time::Duration;

/// Time for which a cluster that has fallen silent holds its own machines back. Its last member may be rebooting.
const LASTING_LIFETIME: Duration = Duration::from_secs(300);
/// The same for any other cluster. Its calls can come from an old DNS record.
const PASSING_LIFETIME: Duration = Duration::from_secs(6);

/// The objection of a cluster with data to a founding by an empty member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Objection {
    /// The flags describe another cluster, which may be founded.
    None,
    /// The member waits while that cluster responds.
    Passing,
    /// The member belongs to that cluster.
    Lasting,
}

impl Objection {
    /// Returns the time for which the objection holds after the last contact.
    pub(crate) fn lifetime(self) -> Duration {
        match self {
            Objection::None => Duration::ZERO,
            Objection::Passing => PASSING_LIFETIME,
            Objection::Lasting => LASTING_LIFETIME,
        }
    }
}

/// The cluster that the flags of an empty member describe.
pub(crate) struct Founders<'a> {
    pub(crate) cluster: u64,
    /// An empty name stands for any.
    pub(crate) members: &'a [Member],
    pub(crate) token: Option<u32>,
    /// The peer URLs of the empty member.
    pub(crate) own: &'a [String],
}

/// Returns the number by which members compare their `--initial-cluster-token`.
pub(crate) fn token_digest(token: &str) -> u32 {
    crc32c::crc32c(token.as_bytes())
}

impl Founders<'_> {
    pub(crate) fn objection_of(&self, other: &Profile) -> Objection {
        let entry = other.member_at(self.own);
        let has_founder = |members: &[Member]| members.iter().any(|member| self.names(member));
        let is_own_cluster = other.record().cluster == self.cluster
            || entry.is_some_and(|member| member.client_urls.is_empty())
            || (self.shares_token(other) && (has_founder(&other.members) || has_founder(other.former())));
        // etcd does not report its leader.
        let may_serve = other.has_leader() || other.details.is_none();
        match entry {
            Some(_) if is_own_cluster => Objection::Lasting,
            Some(_) if may_serve => Objection::Passing,
            None if is_own_cluster || (may_serve && has_founder(&other.members)) => Objection::Passing,
            Some(_) | None => Objection::None,
        }
    }

    /// Returns whether a member has the same token, or does not report its own.
    pub(crate) fn shares_token(&self, other: &Profile) -> bool {
        let token = other.details.as_ref().and_then(|details| details.token);
        token.is_none() || token == self.token
    }

    fn names(&self, member: &Member) -> bool {
        self.members.iter().any(|founder| {
            overlap(&founder.peer_urls, &member.peer_urls)
                && (founder.name == member.name || founder.name.is_empty() || member.name.is_empty())
        })
    }
}
