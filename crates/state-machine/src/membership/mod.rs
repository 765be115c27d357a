//! Cluster membership: members, learners, removed ids, the cluster version, and the rules for changes.
//!
//! Uses neither raft, sockets, clock nor disk. The caller passes conf changes, connections and times as values, and
//! writes the rows.
//!
//! [`Cluster`] is the replicated state. [`Cluster::check`] returns whether a [`Change`] is allowed, and
//! [`Cluster::apply`] makes it. [`InitialCluster`] is the setting from which a new cluster is created.

mod change;
mod cluster;
mod downgrade;
mod error;
mod id;
mod initial;
mod join;
mod member;
pub mod next_revision;
mod pending;
mod replacement;
pub mod rows;
mod strict_reconfig;
mod urls;
mod v2_request;
mod v2_store;
mod version;

pub use change::{Change, ChangeKind, Raise, SiteChange};
pub use cluster::Cluster;
pub use downgrade::{Downgrade, decide_cluster_version, may_join, validate_downgrade, version_in_cluster};
pub use error::Error;
pub use id::member_id;
pub use initial::InitialCluster;
pub use join::match_member_ids;
pub use member::Member;
pub use replacement::{
    Admission, Health, RemovalReason, Replacement, ReplacementPolicy, ReplacementStep, WaitReason,
};
pub use rows::{Row, RowFamily};
pub use strict_reconfig::{HEALTH_INTERVAL, QuorumCheck, learner_is_ready};
pub use urls::{check_url, check_urls};
pub use v2_request::convert_v2_request;
pub use v2_store::v2_store;
pub use version::Version;
