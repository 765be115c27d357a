//! Seeded bugs of the start, and of the comparison of histories.

seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum StartBug {
        /// An empty member takes its flags for the membership, and ignores the members that call it.
        FlagsAreMembership,
        /// A restore on start takes the flags for the membership, and ignores the members that the backup names.
        RestoreTrustsFlags,
        /// An empty member takes the ID that the cluster lists for its address, even if that ID was used.
        UsedIdReused,
        /// One member that has never met an ID suffices to take it for unused.
        OneWitnessSuffices,
        /// Members of one founding count as one history, whatever their logs contain.
        LineageNotCompared,
        /// Members that `--force-new-cluster` has removed continue.
        ForcedOutMembersContinue,
        /// A member that has yielded to another history forgets that when it restarts.
        YieldForgotten,
        /// A cluster that was founded while the real one was unreachable continues after they have met.
        UsurperContinues,
        /// Two members that were both forced to a new cluster continue.
        SiblingsContinue,
        /// A member that still has `--force-new-cluster` is never repaired.
        OldForceFlagPreventsRepair,
        /// A log that was cut back to its first entries counts as a restored one.
        CutLogLooksRestored,
        /// A log that was cut back to the time when its member was the only voter counts as complete.
        CutLogLooksAlone,
    }
}
