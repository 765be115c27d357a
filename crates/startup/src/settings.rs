//! The settings that a start depends on.

use crate::files::Layout;
use model::MemberId;
use state_machine::membership::{Cluster, InitialCluster};
use std::path::PathBuf;

/// The settings that a start depends on.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Name of this member.
    pub name: String,
    /// Its advertised peer URLs.
    pub peer_urls: Vec<String>,
    /// The data directory.
    pub data_dir: PathBuf,
    /// Directory of the log, if it is not the default.
    pub wal_dir: Option<PathBuf>,
    /// `--initial-cluster`, unless the members come from a discovery.
    pub initial_cluster: String,
    /// `--initial-cluster-token`.
    pub token: String,
    /// `--initial-cluster-state=existing`: this member must not found an empty cluster.
    pub is_existing: bool,
    /// `--force-new-cluster`.
    pub force_new_cluster: bool,
    /// The pending request of `quorateutl member force`, for which the start sets `force_new_cluster` too.
    pub(crate) force_request: Option<ForceRequest>,
    /// `--unsafe-unused-member-id`: the operator states that no process has run with this ID.
    pub unused_member_id: Option<MemberId>,
    /// `--unsafe-allow`.
    pub unsafe_allow: support::UnsafeAllow,
    /// `--backup-restore-on-start`.
    pub restore_on_start: bool,
    /// `--target-voters`.
    pub target_voters: Option<usize>,
    /// `--replica`.
    pub is_replica: bool,
    /// `--max-learners`.
    pub learners_max: usize,
    /// `--auto-repair`.
    pub auto_repair: bool,
    /// `--initial-election-tick-advance`.
    pub campaigns_early: bool,
    /// `member/snap/db` must exist, because the program that runs this member would otherwise add it to its cluster again.
    pub keeps_placeholder: bool,
    /// All peer listeners have ports that the system has just chosen, so no other member can call this one.
    pub has_random_ports: bool,
}

/// Progress of a request of `quorateutl member force`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ForceRequest {
    New,
    /// An interrupted start has begun to carry it out.
    Begun,
}

impl Settings {
    pub(crate) fn layout(&self) -> Layout {
        Layout::new(&self.data_dir, self.wal_dir.as_deref())
    }

    /// Returns whether a member without data may enter a cluster that does not list it.
    pub(crate) fn joins_by_itself(&self) -> bool {
        self.is_replica || self.target_voters.is_some()
    }

    /// Returns the members of `--initial-cluster`, if it is valid.
    pub(crate) fn listed(&self) -> Option<InitialCluster> {
        InitialCluster::parse(&self.initial_cluster).ok()
    }
}

/// The members that the flags or a discovery name.
#[derive(Clone, Debug)]
pub struct Initial {
    pub(crate) members: InitialCluster,
    pub(crate) token: String,
    pub(crate) is_from_dns: bool,
    pub(crate) founders: Result<(Cluster, MemberId), String>,
}

impl Initial {
    /// Describes initial members. `founders` is the cluster that they would found with the ID of this member in it, or
    /// the reason why this member is not one of them. DNS records have no names, and appear as their machines start.
    pub fn new(
        members: InitialCluster,
        token: String,
        is_from_dns: bool,
        founders: Result<(Cluster, MemberId), String>,
    ) -> Initial {
        Initial {
            members,
            token,
            is_from_dns,
            founders,
        }
    }
}
