//! What must happen before a scale-down deletes pods. All members still run then, so each removal has a quorum.

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::{Lookup, VolumeProbe};
use seeded_bugs::seeded_bug;

/// The next step of the hook.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Remove {
        pod: u32,
        id: u64,
    },
    /// No surplus pod has a member.
    Proceed,
    /// There is no quorum, but no running member is scaled away either. The change may be the repair.
    ProceedWithoutQuorum,
    /// There is no quorum, and this surplus pod may have a running member.
    WaitFor(u32),
}

/// Decides for a release that is to shrink to `release.replicas` pods. `probes` must cover all pods beyond those.
#[seeded_bug(ChartBug::RemovesLowestFirst, surplus.max() => surplus.min())]
#[seeded_bug(ChartBug::FailedLookupIsMissing, probe.lookup != Lookup::Missing => probe.lookup == Lookup::Found)]
pub(crate) fn step(release: &Release, members: Option<&[Member]>, probes: &[VolumeProbe]) -> Step {
    if let Some(members) = members {
        let with_pods = members.iter().filter_map(|member| Some((member.pod?, member.id)));
        let surplus = with_pods.filter(|(pod, _)| *pod >= release.replicas);
        // A removed pod forwards its clients to lower ones, so those must go later.
        return surplus
            .max()
            .map_or(Step::Proceed, |(pod, id)| Step::Remove { pod, id });
    }
    let mut surplus = probes.iter().filter(|probe| probe.pod >= release.replicas);
    match surplus.find(|probe| probe.lookup != Lookup::Missing && !probe.is_empty(release)) {
        Some(probe) => Step::WaitFor(probe.pod),
        None => Step::ProceedWithoutQuorum,
    }
}
