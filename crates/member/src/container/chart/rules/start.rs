//! How a pod gets a member, and when it gives one up. A pod whose volume has a member starts it without asking anybody.
//!
//! A cluster is founded once. [`Step::Found`] is the only permission to do so, and it is never stored: the pod creates the
//! data in private, and the server that others can reach is never allowed to found anything.

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::{Lookup, State, VolumeProbe};
use support::seeded_bugs::seeded_bug;

/// The pod that founds the cluster.
pub(crate) const FOUNDER: u32 = 0;
/// The flag that keeps a server without data from founding a cluster.
pub(crate) const EXISTING: &str = "--initial-cluster-state=existing";

/// What a pod finds on its volume.
#[derive(Clone, Default, Debug)]
pub(crate) struct Contents {
    /// Whether the data directory has a log or a store.
    pub(crate) has_data: bool,
    /// The flags with which the last member of this volume first started, if it has had one.
    pub(crate) first_flags: Option<Vec<String>>,
}

impl Contents {
    /// Returns the state that the pod reports, or `None` if it has a member to start.
    #[seeded_bug(ChartBug::FlagsAreMember, self.has_data => _ || self.first_flags.is_some())]
    pub(crate) fn vacancy(&self) -> Option<State> {
        if self.has_data {
            None
        } else if self.first_flags.is_some() {
            Some(State::Emptied)
        } else {
            Some(State::Empty)
        }
    }

    /// Returns whether the member has first started in a cluster without TLS between its members, if the flags tell.
    pub(crate) fn has_plain_peers(&self) -> Option<bool> {
        let flags = self.first_flags.as_ref()?;
        let list = flags
            .iter()
            .find_map(|flag| flag.strip_prefix("--initial-cluster="))?;
        Some(!list.contains("=https://"))
    }

    /// Returns the server's flags about its cluster. The last one overrides the `new` that charts up to 0.5 have stored, and
    /// that is also the server's default.
    #[seeded_bug(ChartBug::FoundsAgain, flags.push(..) => flags.reserve(0))]
    pub(crate) fn cluster_flags(&self) -> Vec<String> {
        let mut flags = self.first_flags.clone().unwrap_or_default();
        flags.push(EXISTING.into());
        flags
    }
}

/// A pod without data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EmptyPod {
    pub(crate) number: u32,
    /// Whether its volume has had a member.
    pub(crate) is_emptied: bool,
    pub(crate) source: Source,
}

/// Where a new cluster would get its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    Nothing,
    /// Only for a release with one pod.
    ContinuousBackup,
    /// An operator copies a snapshot to the volume, and thereby asks for one founding.
    Snapshot,
}

/// The next step of a pod with an empty volume.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Remove the pod's old member, which must not vote again without its data.
    Replace(u64),
    /// Join as a learner, which does not count for the quorum.
    Join,
    /// Found a cluster of one member.
    Found,
    WaitForFounder,
    /// This pod may have data, in a cluster that is only unreachable for now.
    WaitFor(u32),
    /// No pod has data, but the volume of this one shows that a cluster has existed. Its clients must not get an empty store.
    WaitForOperator(u32),
}

/// Decides for a pod with an empty volume. `members` is the list of a member with a quorum, if one has answered.
#[seeded_bug(ChartBug::KeepsOldMember, Step::Replace(..) => { let _ = old; Step::Join })]
#[seeded_bug(ChartBug::EveryPodFounds, own.number != FOUNDER => false)]
#[seeded_bug(ChartBug::OverlooksExtraPods, may_exist(..) => { let _ = may_exist; false })]
#[seeded_bug(ChartBug::FailedLookupHidesPod, own.source != Source::Snapshot => false)]
#[seeded_bug(ChartBug::UsedVolumeFounds, own.source == Source::Nothing => false)]
pub(crate) fn step(
    release: &Release,
    own: EmptyPod,
    members: Option<&[Member]>,
    probes: &[VolumeProbe],
) -> Step {
    if let Some(members) = members {
        return match members.iter().find(|member| member.pod == Some(own.number)) {
            Some(old) => Step::Replace(old.id),
            None => Step::Join,
        };
    }
    if own.number != FOUNDER {
        return Step::WaitForFounder;
    }
    // Only the DNS tells of pods that `kubectl scale` has added.
    let may_exist = |lookup| match lookup {
        Lookup::Found => true,
        Lookup::Missing => false,
        Lookup::Failed => own.source != Source::Snapshot,
    };
    let extra = probes.iter().filter(|probe| may_exist(probe.lookup));
    let mut pods = (0..release.replicas).chain(extra.map(|probe| probe.pod));
    let is_empty = |pod| {
        probes
            .iter()
            .any(|probe| probe.pod == pod && probe.is_empty(release))
    };
    if let Some(pod) = pods.find(|pod| *pod != own.number && !is_empty(*pod)) {
        return Step::WaitFor(pod);
    }
    let other = probes.iter().find(|probe| probe.reports(release, State::Emptied));
    let emptied = own.is_emptied.then_some(own.number);
    match emptied.or(other.map(|probe| probe.pod)) {
        Some(pod) if own.source == Source::Nothing => Step::WaitForOperator(pod),
        _ => Step::Found,
    }
}

/// The circumstances in which a server has exited by itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exit {
    /// The exit status was 0, which means that the cluster has removed the member.
    pub(crate) is_removed: bool,
    /// The cluster has confirmed the member since this pod was created.
    pub(crate) has_served: bool,
    /// The member has joined as a learner, and the cluster has never confirmed it.
    pub(crate) is_unconfirmed: bool,
}

/// What a pod does after its server has exited.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AfterExit {
    /// Delete the data, and join as a new member.
    Rejoin,
    /// Do not join again: a scale-down is about to delete the pod, or somebody has removed the member on purpose.
    Idle,
    /// Delete the data, and exit. Most likely, the membership has changed since this member was added.
    ForgetAndFail,
    /// Exit, and keep the data: the others may need this member's vote.
    Fail,
}

#[seeded_bug(ChartBug::FailureDeletesVoter, exit.is_unconfirmed => !exit.has_served)]
pub(crate) fn after_exit(exit: Exit) -> AfterExit {
    if exit.is_removed && exit.has_served {
        AfterExit::Idle
    } else if exit.is_removed {
        AfterExit::Rejoin
    } else if exit.is_unconfirmed {
        AfterExit::ForgetAndFail
    } else {
        AfterExit::Fail
    }
}
