//! What the description asks for, next to what the machines and the cluster have reported. No I/O.

use crate::setup::replacement::Stage;
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct State {
    /// The described members.
    pub(crate) members: Vec<Member>,
    /// `None` unless a voter has answered with a quorum behind it.
    pub(crate) cluster: Option<Cluster>,
    /// The setup still has the permission to create the cluster.
    pub(crate) may_create: bool,
    /// With automatic replacement, further members stay spares.
    pub(crate) target_voters: Option<usize>,
    /// The certificates and folders of machines that are no longer described.
    pub(crate) former: Vec<Former>,
    pub(crate) replacement: Option<Stage>,
    /// The operator may be asked whether the applications have the files for the new CA.
    pub(crate) may_hand_over: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Member {
    pub(crate) name: String,
    pub(crate) peer_url: String,
    pub(crate) is_replica: bool,
    pub(crate) max_learners: usize,
    /// `None` if it could not be inspected, which says nothing about the member.
    pub(crate) machine: Option<Machine>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Machine {
    pub(crate) data: Data,
    pub(crate) is_running: bool,
    /// It has been given the permission to create the cluster, and has not used it.
    pub(crate) has_ticket: bool,
    /// It has got new settings, and has not been seen healthy with them.
    pub(crate) is_on_trial: bool,
    /// A process that is running lacks some of the described or the installed settings.
    pub(crate) needs_restart: bool,
    pub(crate) certificates: Files,
    pub(crate) revocations: Files,
    pub(crate) settings: Files,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Data {
    None,
    Own,
    /// That of a member of this cluster with another name or address.
    Former {
        peer_url: String,
    },
    /// That of another cluster.
    Foreign,
}

/// How a machine's files compare with the setup's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Files {
    Current,
    Outdated,
    /// Changed by hand.
    Held,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Cluster {
    pub(crate) members: Vec<Listed>,
    /// The lowest `max-learners` of the members that are running.
    pub(crate) max_learners: usize,
    pub(crate) access: Access,
}

/// An entry of the cluster's member list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Listed {
    pub(crate) id: u64,
    /// Empty until the first start of a member that was added.
    pub(crate) name: String,
    pub(crate) peer_url: String,
    pub(crate) is_learner: bool,
    pub(crate) is_started: bool,
    /// It has answered. One that has not may still be voting.
    pub(crate) is_healthy: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Access {
    pub(crate) is_enabled: bool,
    /// Somebody has written a key.
    pub(crate) is_used: bool,
    /// The described applications, and those that an earlier `apply` has created.
    pub(crate) applications: BTreeMap<String, User>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum User {
    Current,
    /// It is missing, or has other permissions.
    Outdated,
    /// It is described, but somebody else has created it.
    Foreign,
    /// It is no longer described.
    Removed,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Former {
    pub(crate) name: String,
    pub(crate) hosts: Vec<String>,
}

impl Member {
    pub(super) fn is(&self, listed: &Listed) -> bool {
        listed.peer_url == self.peer_url && (listed.name.is_empty() || listed.name == self.name)
    }

    /// Returns whether the two cannot be in the cluster at once.
    pub(super) fn succeeds(&self, listed: &Listed) -> bool {
        listed.peer_url == self.peer_url || listed.name == self.name
    }

    pub(super) fn has(&self, test: impl Fn(&Machine) -> bool) -> bool {
        self.machine.as_ref().is_some_and(test)
    }
}

impl Machine {
    pub(super) fn files(&self) -> Files {
        self.certificates.max(self.revocations).max(self.settings)
    }
}

impl Cluster {
    pub(super) fn entry(&self, member: &Member) -> Option<&Listed> {
        self.members.iter().find(|listed| member.is(listed))
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &Listed> + Clone {
        self.members.iter().filter(|listed| !listed.is_learner)
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.voters().all(|voter| voter.is_healthy)
    }
}
