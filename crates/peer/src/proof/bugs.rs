//! Seeded bugs in the rules for peers.

support::seeded_bugs::declare! {
    /// Bugs that `model.rs` must find.
    pub(crate) enum ProofBug {
        /// A removed member keeps its access.
        RemovedKeepsAccess,
        /// A removed member can endorse others.
        RemovedEndorses,
        /// Any signature counts as an endorsement.
        EndorsementUnchecked,
        /// A member that has joined while this one was down is never accepted.
        EndorsementIgnored,
        /// Only the endorsement of a known member counts, and not one of its successors.
        ChainIgnored,
        /// A known member gets a new endorser, which it may have endorsed itself.
        EndorsersFormCircle,
        /// What a removed member has endorsed can still endorse others.
        ChainOutlivesRemoval,
        /// A proof is valid for every process of its receiver.
        ChallengeIgnored,
        /// A member signs the challenge of whoever responds, which may have copied it from another member.
        SignsForAnyone,
        /// A key that doesn't fit is not fetched again.
        KeyNeverRefreshed,
        /// A restart forgets the keys of the others.
        KeysNotStored,
        /// The port stays open after the last member without a key is removed.
        StaysOpen,
        /// A member that may have missed `auth enable` accepts anyone.
        OpenWithoutQuorum,
        /// A member that joins accepts nobody, because it has no list yet.
        JoinerKnowsNobody,
        /// A member without a key is never accepted if it has joined while this one was down.
        NewcomerNotLookedUp,
        /// Whoever responds at a member's URL replaces its key, although that member is connected.
        KeyInUseReplaced,
        /// A member without a key is never asked again.
        NoKeyNeverChecked,
        /// The port stays open for a member that was upgraded while this one was down, and is now down itself.
        ReportedKeyIgnored,
        /// The port stays open for a member that has never started.
        OpenForUnstarted,
        /// A process at any address can join.
        StrangerJoins,
        /// The successor of a member cannot join once that member is removed.
        SuccessorForgotten,
    }
}
