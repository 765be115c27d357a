//! The addresses that a running member asks, and how.

use super::Guard;
use crate::divergence::{overlap, unnamed};
use model::MemberId;
use state_machine::membership::Member;

/// Time after a choice for which the members of the dropped history are called.
const CHOICE_CALLS_MS: u64 = 600_000;

/// A member whose address must be asked.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) id: MemberId,
    pub(crate) urls: Vec<String>,
    /// Whether it is another member of this cluster.
    pub(crate) is_peer: bool,
    /// Whether it gets this member's profile. Otherwise it is only observed.
    pub(crate) is_told: bool,
    /// Whether silence at its address must be examined, see [`Guard::on_vacancy`].
    pub(crate) is_watched: bool,
    /// Whether a process without data at its address must hear from this member.
    pub(crate) is_called: bool,
    /// Whether a process with its ID has called from another address. A connection then says nothing about `urls`.
    pub(crate) has_moved: bool,
}

impl Guard {
    /// Returns the members to ask.
    pub(crate) fn targets(&self) -> Vec<Target> {
        let id = self.own.record().member;
        // Until a forced cluster has its size again, the machines that it has lost may return without data.
        let is_short = self.own.members.len() < self.history.size_before_force;
        let unused = self.witness.unused();
        let target = |member: &Member, is_peer| Target {
            id: member.id,
            urls: member.peer_urls.clone(),
            is_peer,
            is_told: is_peer || self.contacts.has_rival_at(&self.own, &member.peer_urls),
            is_watched: !self.own.has_leader() && unused.contains(&member.id.0),
            is_called: is_peer || (is_short && member.id.0 != id),
            has_moved: self.moved.contains(&member.id),
        };
        let members = &self.own.members;
        let peers = members.iter().filter(|member| member.id.0 != id);
        let has_moved = |own: &&Member| members.len() > 1 && !overlap(&own.peer_urls, self.own.advertised());
        let observed = self
            .history
            .former
            .iter()
            .chain(self.own.own_entry().filter(has_moved));
        let observed =
            observed.filter(|member| member.id.0 == id || !members.iter().any(|peer| peer.id == member.id));
        let mut targets: Vec<Target> = peers
            .map(|member| target(member, true))
            .chain(observed.map(|member| target(member, false)))
            .collect();
        let kept = self
            .kept
            .iter()
            .filter(|kept| self.time_of_day().abs_diff(kept.at_ms) < CHOICE_CALLS_MS);
        for url in kept
            .flat_map(|kept| &kept.urls)
            .filter(|url| !self.own.advertised().contains(url))
        {
            if !targets
                .iter()
                .any(|target| target.is_told && target.urls.contains(url))
            {
                let dropped = unnamed(0, vec![url.clone()]);
                targets.push(Target {
                    is_told: true,
                    is_called: false,
                    ..target(&dropped, false)
                });
            }
        }
        targets
    }
}
