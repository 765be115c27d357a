//! The result of one schedule on one server, as its clients and its operator saw it.

use super::schedule::step::ClusterName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(super) struct Outcome {
    /// The reason why the clusters could not even be set up.
    pub setup_error: Option<String>,
    pub clusters: BTreeMap<ClusterName, ClusterOutcome>,
    /// Verdicts that have passed only because a member is listed under its old address.
    pub excused_verdicts: usize,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(super) struct ClusterOutcome {
    /// The machines that the operator has left switched on.
    pub members: BTreeMap<usize, MemberOutcome>,
    /// Two members take writes at the end, and only one of them has some acknowledged write.
    pub is_forked: bool,
    /// Number of acknowledged writes that no serving member has. It is 0 if none serves.
    pub lost_writes: usize,
    /// The loss includes the first write, and so is more than that of a short fork.
    pub has_lost_first_write: bool,
    /// The operator has started one of its members with `--force-new-cluster`.
    pub was_forced: bool,
    /// The first start that Quorate does not follow on purpose.
    pub unsafe_start: Option<UnsafeStart>,
    /// A verdict of a member about this cluster that its clients contradict.
    pub false_verdict: Option<String>,
    /// The error of each command of the operator, by the number of its step.
    pub commands: BTreeMap<usize, Option<String>>,
    pub clients: BTreeMap<String, ClientOutcome>,
}

/// A start after which etcd may serve something else in place of its cluster's data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum UnsafeStart {
    /// Two starts in a row have had `--force-new-cluster`.
    RepeatedForce,
    /// Only a majority of a new cluster's members was there.
    PartialBootstrap,
    /// A member that was bootstrapped alone has got a list with other members.
    LoneMemberListsOthers,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct MemberOutcome {
    pub remedy: Remedy,
    /// It has run since the setup, and has every write that it has acknowledged.
    pub is_bystander: bool,
    /// The last complaint in its log. It is only shown, and never compared.
    pub complaint: String,
}

/// The work after the schedule that has made a member serve, from the least to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) enum Remedy {
    Unneeded,
    Restart,
    PrintedCommand,
    Replacement,
    NotFound,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(super) struct ClientOutcome {
    pub succeeded: usize,
    pub failed: usize,
    pub errors: BTreeSet<String>,
    /// The client was ended during a request, which might have failed later.
    pub is_waiting: bool,
    pub watch: Session,
    pub lease: Session,
    /// The leases of its fleet, if it has one.
    pub fleet: Session,
}

/// State of a watch or a lease.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Session {
    #[default]
    Unknown,
    Alive,
    Ended(String),
}

impl ClusterOutcome {
    pub(super) fn serving(&self) -> Vec<usize> {
        let serving = self
            .members
            .iter()
            .filter(|(_, member)| member.remedy == Remedy::Unneeded);
        serving.map(|(machine, _)| *machine).collect()
    }
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(error) = &self.setup_error {
            return write!(formatter, "no setup: {error}");
        }
        let clusters = self.clusters.iter().map(|(name, cluster)| {
            let failed: usize = cluster.clients.values().map(|client| client.failed).sum();
            let succeeded: usize = cluster.clients.values().map(|client| client.succeeded).sum();
            format!(
                "{} serves at {:?} of {:?}{}, {} writes lost, {failed} of {} requests failed",
                name.0,
                cluster.serving(),
                cluster.members.keys(),
                if cluster.is_forked { ", forked" } else { "" },
                cluster.lost_writes,
                failed + succeeded
            )
        });
        formatter.write_str(&clusters.collect::<Vec<_>>().join("; "))
    }
}
