//! How a pod gets a member, and when it gives one up. A pod whose volume has a member starts it without asking anybody.

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::{Lookup, VolumeProbe};
use seeded_bugs::seeded_bug;

/// The pod that founds the cluster.
pub(crate) const FOUNDER: u32 = 0;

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
}

/// Decides for a pod with an empty volume. `members` is the list of a member with a quorum, if one has answered.
#[seeded_bug(ChartBug::KeepsOldMember, Step::Replace(..) => { let _ = old; Step::Join })]
#[seeded_bug(ChartBug::EveryPodFounds, own != FOUNDER => false)]
#[seeded_bug(ChartBug::OverlooksExtraPods, probe.lookup == Lookup::Found => false)]
pub(crate) fn step(release: &Release, own: u32, members: Option<&[Member]>, probes: &[VolumeProbe]) -> Step {
    if let Some(members) = members {
        return match members.iter().find(|member| member.pod == Some(own)) {
            Some(old) => Step::Replace(old.id),
            None => Step::Join,
        };
    }
    if own != FOUNDER {
        return Step::WaitForFounder;
    }
    // Only the DNS tells of pods that `kubectl scale` has added.
    let named = probes.iter().filter(|probe| probe.lookup == Lookup::Found);
    let mut pods = (0..release.replicas).chain(named.map(|probe| probe.pod));
    let is_empty = |pod| {
        probes
            .iter()
            .any(|probe| probe.pod == pod && probe.is_empty(release))
    };
    match pods.find(|pod| *pod != own && !is_empty(*pod)) {
        Some(pod) => Step::WaitFor(pod),
        None => Step::Found,
    }
}

/// The circumstances in which a server has exited by itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exit {
    /// The exit status was 0, which means that the cluster has removed the member.
    pub is_removed: bool,
    /// The cluster has confirmed the member since this pod was created.
    pub has_served: bool,
    /// The member has joined as a learner, and the cluster has never confirmed it.
    pub is_unconfirmed: bool,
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
