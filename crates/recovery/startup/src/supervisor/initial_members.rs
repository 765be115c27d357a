//! A new cluster needs all the members that `--initial-cluster` lists.
//!
//! A listed member that is down may have the only copy of the data, so empty members wait for it. A member that once
//! bootstrapped alone would serve a store of its own in place of the listed cluster, so it stops.
//!
//! The same list is harmless on a member that is about to grow, or that etcd has restored alone. If the files and settings
//! allow these readings, the member stops only if a listed address has another cluster of one. It asks when it already
//! responds itself, so of two members that start together, at least one sees the other.

use super::polls::POLL_TIMEOUT;
use super::{Supervisor, TICK};
use crate::founding::{Quorum, Stage};
use crate::history::{History, Origin, overlap};
use crate::{Answer, Error, Node, Refusal, Settings};
use futures::future::join_all;
use membership::Cluster;
use seeded_bugs::seeded_bug;
use std::time::Duration;
use support::Unsafe;
use tokio::time::{sleep, timeout};
use tracing::warn;

/// Time in which it is normal that initial members have not found each other yet.
const QUIET_TIME: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

seeded_bugs::declare! {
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
    urls: Vec<String>,
    /// Whether it began empty, and the settings describe a new cluster instead of one that grows.
    is_contradiction: bool,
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
fn has_always_been_alone(cluster: &Cluster) -> bool {
    cluster.members().len() <= 1 && cluster.removed().next().is_none()
}

impl Supervisor {
    /// Lets the member serve, or stops it if it is a cluster of its own by mistake.
    #[seeded_bug(InitialMembersBug::LoneMemberNeedsRival, others.is_contradiction => false)]
    pub(super) async fn check_listed_others(&self, node: &dyn Node) -> Option<()> {
        let others = self.listed_others.as_ref()?;
        // The end of its log may add a member, and is applied only after the election.
        let is_alone = loop {
            let view = node.view()?;
            let is_alone = has_always_been_alone(&view.cluster);
            if view.is_ready || !is_alone {
                break is_alone;
            }
            sleep(TICK).await;
        };
        if is_alone && (others.is_contradiction || self.finds_lone_member(&others.urls).await) {
            return self.fail(Error::Refused(
                Refusal::Alone,
                format!(
                    "this member was bootstrapped alone, so it would not share its writes with {}, which --initial-cluster \
                     lists. To form one empty cluster, stop the members, run `quorateutl member set-aside` on each, and \
                     start them with --initial-cluster-state=new. To keep this member's data, remove the others from \
                     --initial-cluster, start it, and add them with `quoratectl member add`. See \
                     docs/troubleshooting.md#each-member-is-a-cluster-of-its-own",
                    others.urls.join(", ")
                ),
            ));
        }
        self.fits_list.send_replace(true);
        Some(())
    }

    #[seeded_bug(InitialMembersBug::RivalsIgnored, own.is_foreign_to(..) => false)]
    async fn finds_lone_member(&self, urls: &[String]) -> bool {
        let own = &self.initial.profile;
        let probes = urls
            .iter()
            .map(|url| timeout(POLL_TIMEOUT, self.network.probe(url, None)));
        join_all(probes).await.into_iter().any(|answer| match answer {
            Ok(Answer::Running(other)) => other.members.len() == 1 && own.is_foreign_to(&other),
            _ => false,
        })
    }

    /// Logs the members for which the bootstrap waits, until it has happened.
    pub(super) async fn report_missing_members(&self) {
        let mut pause = QUIET_TIME;
        while *self.stage().borrow() == Stage::New {
            sleep(pause).await;
            let state = self.state.lock().await;
            let missing = state.as_ref().map(|state| state.guard.missing_founders());
            let Some(missing) = missing.filter(|missing| !missing.is_empty()) else {
                continue;
            };
            let reason = format!(
                "a new cluster needs all initial members, because one that is down may have data: start {}, or check the \
                 firewall and the certificates. If --initial-cluster is wrong, correct it and empty this data directory. To \
                 begin with a majority anyway, use {}",
                missing.join(", "),
                Unsafe::PartialBootstrap
            );
            warn!(reason, "waiting to start");
            pause = REMINDER_INTERVAL;
        }
    }
}
