//! A new cluster needs all the members that `--initial-cluster` lists.
//!
//! A listed member that is down may have the only copy of the data, so empty members wait for it. A member that once
//! bootstrapped alone would serve a store of its own in place of the listed cluster, so it stops.
//!
//! The same list is harmless on a member that is about to grow, or that etcd has restored alone. If the files and settings
//! allow these readings, the member stops only if a listed address has another cluster of one. It asks when it already
//! responds itself, so of two members that start together, at least one sees the other.

use crate::Settings;
use crate::divergence::{History, Origin, overlap};
use crate::founding::Quorum;
use state_machine::membership::Cluster;
use support::Unsafe;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the simulator's operator must find.
    pub enum InitialMembersBug {
        /// A majority of empty members bootstraps a cluster.
        MajorityBootstraps,
        /// A member that has bootstrapped alone serves whenever the listed members are down.
        LoneMemberNeedsRival,
        /// Members that have bootstrapped alone do not look for each other.
        RivalsIgnored,
        /// A cluster that has shrunk to one member stops because of its old list.
        ShrunkClusterStops,
    }
}

/// Returns the initial members that must take part in the bootstrap of an empty cluster.
#[seeded_bug(InitialMembersBug::MajorityBootstraps, settings.unsafe_allow.allows(..) => true)]
pub(super) fn quorum(settings: &Settings) -> Quorum {
    if settings.unsafe_allow.allows(Unsafe::PartialBootstrap) && settings.target_voters.is_none() {
        Quorum::Majority
    } else {
        Quorum::All
    }
}

/// The other members in the settings of a member that may have bootstrapped alone.
pub(super) struct ListedOthers {
    pub(crate) urls: Vec<String>,
    /// Whether it began empty, and the settings describe a new cluster instead of one that grows.
    pub(crate) is_contradiction: bool,
}

impl ListedOthers {
    /// Returns `None` if the list cannot keep this member from serving. A recovery often continues with the old list.
    pub(super) fn of(settings: &Settings, history: &History) -> Option<ListedOthers> {
        let may_be_alone =
            matches!(history.origin, Origin::Empty | Origin::Unknown) && history.members.len() <= 1;
        // A single entry is this member, whatever its name and address.
        let listed = settings
            .listed()
            .filter(|listed| may_be_alone && listed.members.len() > 1)?;
        let others = listed
            .members
            .into_iter()
            .filter(|(name, urls)| *name != settings.name && !overlap(urls, &settings.peer_urls));
        let may_grow = settings.is_existing || settings.target_voters.is_some();
        Some(ListedOthers {
            urls: others.flat_map(|(_, urls)| urls).collect(),
            is_contradiction: history.origin == Origin::Empty && !may_grow,
        })
    }
}

#[seeded_bug(InitialMembersBug::ShrunkClusterStops, cluster.removed().next().is_none() => true)]
pub(super) fn has_always_been_alone(cluster: &Cluster) -> bool {
    cluster.listed().count() <= 1 && cluster.removed().next().is_none()
}
