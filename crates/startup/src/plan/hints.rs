//! The addresses at which a member without data remembers its cluster. Once the operator has removed the member, that
//! cluster no longer calls, and the flags may not lead there.

use super::Facts;
use crate::Settings;
use state_machine::membership::Member;
use std::collections::BTreeSet;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of a replacement must find.
    pub(crate) enum HintBug {
        /// The default name and token count as those of another cluster.
        DefaultsNameCluster,
    }
}

/// Returns whether the flags say nothing about a cluster, as on a machine that has lost its configuration with its disk.
#[seeded_bug(HintBug::DefaultsNameCluster, return false)]
pub(super) fn has_default_flags(settings: &Settings) -> bool {
    settings.name == "default"
        && settings.token == "etcd-cluster"
        && settings.listed().is_some_and(|listed| listed.members.len() == 1)
}

/// Returns the URLs of the members that list this one. None are needed if the flags lead to the cluster.
pub(crate) fn find_hints(settings: &Settings, facts: &Facts) -> BTreeSet<String> {
    let mut seeds = facts
        .initial
        .iter()
        .flat_map(|initial| initial.members.members.values().flatten());
    if seeds.any(|seed| facts.running().any(|(url, _)| seed == url)) {
        return BTreeSet::new();
    }
    let takes_any_name = settings.joins_by_itself() || has_default_flags(settings);
    let is_own = |member: &Member| member.name == settings.name || member.name.is_empty() || takes_any_name;
    let listing = facts
        .running()
        .filter(|(_, other)| other.member_at(&settings.peer_urls).is_some_and(is_own));
    listing.map(|(url, _)| url.clone()).collect()
}
