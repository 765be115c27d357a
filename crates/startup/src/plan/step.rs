//! The result of a decision.

use crate::data_dir::NewMember;
use crate::divergence::{Conflict, Origin, Profile};
use crate::{NewReplica, Refusal};
use model::MemberId;
use std::collections::BTreeSet;

/// The reason why empty members wait, with the next step.
pub(crate) const HELD_BACK: &str = "a member with data of this cluster has called; if that cluster works, look in its \
     logs for a rejected certificate, and check the firewall; otherwise mount the data directories again, or \
     continue from that member with --force-new-cluster; to begin without data, stop that member and restart this one, \
     or choose another --initial-cluster-token";

/// The next thing that a starting member does.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Complete the repair of the data directory.
    Repair,
    /// Determine the initial members.
    Discover,
    /// Probe these peer URLs.
    Ask(BTreeSet<String>),
    /// Find out whether the cluster of this member spells the address of this one differently.
    Resolve(Box<Profile>),
    /// Read the list of members in the backup.
    ReadBackup,
    /// Restore the backup for these founders, beside the data directory's place for a member.
    Restore(NewMember),
    /// Make the restored member that of the data directory.
    Install,
    /// Ask the leader among these URLs for a new ID.
    Admit(Vec<String>),
    /// Add this member to the cluster as a learner.
    AddReplica(NewReplica),
    /// Stay open for calls a little longer.
    Listen,
    /// Pause for this reason, and then ask again.
    Wait(String),
    /// Start the node.
    Run(Entry),
    /// End with this message.
    Stop(Refusal, String),
    /// End because of another history.
    Yield(Conflict),
}

/// The way in which a member enters its cluster.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    /// With its log.
    Restart,
    /// With its log, as the only member of a new founding.
    Force,
    /// With its log, as the only voter of a new founding that keeps the other replicas of its site.
    Promote,
    /// With its log, as a replica in the founding of this promoted member.
    Follow(Box<Profile>),
    /// As one of the first members of a cluster without data.
    Found(NewMember),
    /// As a further member of the cluster that has responded at `url`.
    Join {
        own: MemberId,
        origin: Origin,
        url: String,
        running: Box<Profile>,
    },
}
