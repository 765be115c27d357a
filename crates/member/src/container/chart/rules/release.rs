//! The names of a release's pods, and their members.

use super::ChartBug;
use model::pb::etcdserverpb as pb;
use support::seeded_bugs::seeded_bug;

/// An installation of the chart.
#[derive(Clone, Debug)]
pub(crate) struct Release {
    /// Name of the StatefulSet.
    pub(crate) set: String,
    /// Domain of the headless Service.
    pub(crate) domain: String,
    /// Number of pods that the release is to have.
    pub(crate) replicas: u32,
    /// Number of pods that vote, if the others are read replicas.
    pub(crate) voters: Option<u32>,
}

/// An entry of the cluster's member list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Member {
    pub id: u64,
    /// `None` for a member that runs outside the release.
    pub pod: Option<u32>,
    pub is_learner: bool,
}

impl Release {
    pub(crate) fn name(&self, pod: u32) -> String {
        format!("{}-{pod}", self.set)
    }

    pub(crate) fn host(&self, pod: u32) -> String {
        format!("{}-{pod}.{}", self.set, self.domain)
    }

    /// Returns the number of the pod with this host name.
    pub(crate) fn pod_at(&self, host: &str) -> Option<u32> {
        let name = host.strip_suffix(&self.domain)?.strip_suffix('.')?;
        name.strip_prefix(&self.set)?.strip_prefix('-')?.parse().ok()
    }

    pub(crate) fn is_replica(&self, pod: u32) -> bool {
        self.voters.is_some_and(|voters| pod >= voters)
    }

    /// Returns the members of a list, unless it comes from outside the release. The peer URL identifies a member's pod,
    /// because a member that has not started yet has no name.
    #[seeded_bug(ChartBug::AnyClusterReplies, member.pod.is_some() => true)]
    pub(crate) fn members(
        &self,
        header: Option<&pb::ResponseHeader>,
        list: &[pb::Member],
    ) -> Option<Vec<Member>> {
        let pod_at_url = |url: &String| self.pod_at(url.split_once("://")?.1.rsplit_once(':')?.0);
        let members = Vec::from_iter(list.iter().map(|member| Member {
            id: member.id,
            pod: member.peer_urls.iter().find_map(pod_at_url),
            is_learner: member.is_learner,
        }));
        let sender = header?.member_id;
        let is_ours = members
            .iter()
            .any(|member| member.id == sender && member.pod.is_some());
        is_ours.then_some(members)
    }
}
