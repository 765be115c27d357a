//! The chart's decisions, as functions of what a pod has seen on the network.
//!
//! Neither a connection nor a name proves anything. The sidecar of a service mesh accepts connections on every port, and a DNS
//! cache can lead to a pod that has inherited the address of another. Only a reply that names its sender counts.
//! An error never proves that a pod or its data is absent.

pub(super) mod release;
pub(super) mod reply;
pub(super) mod scale_down;
pub(super) mod start;
pub(super) mod stop;
#[cfg(test)]
mod tests;

support::seeded_bugs::declare! {
    /// Bugs that the models of the chart must find.
    pub(crate) enum ChartBug {
        /// An open port counts as the report of an empty volume.
        OpenPortIsEmpty,
        /// A reply counts for the pod that was asked, whichever pod it names.
        AnyPodReplies,
        /// The member list of another cluster is taken for that of the release.
        AnyClusterReplies,
        /// A pod without a name in the DNS counts as empty.
        UnnamedPodIsEmpty,
        /// Pods that were added with `kubectl scale` are overlooked.
        OverlooksExtraPods,
        /// Every pod may found the cluster.
        EveryPodFounds,
        /// The flags of the first start count as a member, although its data is gone.
        FlagsAreMember,
        /// The server gets the flags with which its cluster was founded, and founds another one without its data.
        FoundsAgain,
        /// A volume that has lost its member may found an empty cluster.
        UsedVolumeFounds,
        /// The founder overlooks a pod whose name it cannot look up.
        FailedLookupHidesPod,
        /// A pod without data joins beside its old member.
        KeepsOldMember,
        /// The data of a voter is deleted when its server fails.
        FailureDeletesVoter,
        /// An open port counts as the report that a pod is being deleted.
        OpenPortIsTerminating,
        /// A pod that gives no reply counts as staying.
        SilentPodStays,
        /// A member that is connected, but whose pod does not reply, counts as down.
        HiddenMemberIsDown,
        /// A member of another cluster, or the stopping member itself, counts for the remaining quorum.
        AnyMemberCounts,
        /// Members count for the remaining quorum although they do not reach each other.
        IgnoresPartition,
        /// One of two voters stops although a third is about to join.
        JoiningVoterIsIgnored,
        /// A learner that is about to become the third voter counts as a replica.
        JoiningVoterIsReplica,
        /// One of two voters believes a DNS cache that is older than the third pod.
        CachedAbsenceEndsWait,
        /// One of two voters takes a failed lookup for proof that there is no third pod.
        FailedLookupEndsWait,
        /// A failed DNS lookup counts as proof that a pod does not exist.
        FailedLookupIsMissing,
        /// A DNS server that knows no name of the Kubernetes cluster is believed.
        AnyDnsIsBelieved,
        /// Any answer for the Service's name, or none, shows that it has no further pods.
        AnyServiceListIsComplete,
        /// A scale-down takes a pod whose name it cannot look up for one without a member.
        FailedLookupAllowsScaleDown,
        /// A scale-down believes a DNS cache that is older than the pod.
        CachedAbsenceIsBelieved,
        /// A scale-down removes the lowest surplus member first.
        RemovesLowestFirst,
    }
}
