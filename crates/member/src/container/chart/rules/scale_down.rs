//! What must happen before a scale-down deletes pods. All members still run then, so each removal has a quorum.

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::{DNS_CACHE_TIME, Lookup, VolumeProbe};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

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
    /// There is no quorum, and the surplus pods seem to have no running member. A DNS cache may still hide one.
    WaitForDns,
}

/// A scale-down in progress.
#[derive(Default)]
pub(crate) struct ScaleDown {
    /// Time since which no surplus pod has seemed to have a running member.
    harmless_since: Option<Duration>,
}

impl ScaleDown {
    /// Decides for a release that is to shrink to `release.replicas` pods. `probes` must cover all pods beyond those, and
    /// `now` is the time at which they were sent.
    #[seeded_bug(ChartBug::RemovesLowestFirst, surplus.max() => surplus.min())]
    #[seeded_bug(ChartBug::FailedLookupAllowsScaleDown, probe.lookup != Lookup::Missing => probe.lookup == Lookup::Found)]
    #[seeded_bug(ChartBug::CachedAbsenceIsBelieved, now > since + DNS_CACHE_TIME => true)]
    pub(crate) fn step(
        &mut self,
        now: Duration,
        release: &Release,
        members: Option<&[Member]>,
        probes: &[VolumeProbe],
    ) -> Step {
        let since = self.harmless_since.take().unwrap_or(now);
        if let Some(members) = members {
            let with_pods = members.iter().filter_map(|member| Some((member.pod?, member.id)));
            let surplus = with_pods.filter(|(pod, _)| *pod >= release.replicas);
            // A removed pod forwards its clients to lower ones, so those must go later.
            return surplus
                .max()
                .map_or(Step::Proceed, |(pod, id)| Step::Remove { pod, id });
        }
        let mut surplus = probes.iter().filter(|probe| probe.pod >= release.replicas);
        if let Some(probe) = surplus.find(|probe| probe.lookup != Lookup::Missing && !probe.is_empty(release))
        {
            return Step::WaitFor(probe.pod);
        }
        self.harmless_since = Some(since);
        if now > since + DNS_CACHE_TIME {
            Step::ProceedWithoutQuorum
        } else {
            Step::WaitForDns
        }
    }
}
