//! Seeded bugs of the start, of the comparison of histories, and of the changes of a data directory.

support::seeded_bugs::declare! {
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
        /// A cluster that was founded while the real one worked out of its reach continues after they have met.
        UsurperContinues,
        /// Two members that were both forced to a new cluster continue without a report.
        SiblingsContinue,
        /// A member that still has `--force-new-cluster` is never repaired.
        OldForceFlagPreventsRepair,
        /// The side of a split brain that the operator keeps continues at its own revision.
        ChoiceKeepsRevision,
        /// A log that was cut back to its first entries counts as a restored one.
        CutLogLooksRestored,
        /// A log that was cut back to the time when its member was the only voter counts as complete.
        CutLogLooksAlone,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum DataDirBug {
        /// The import takes the members from the database, where etcd 3.5 leaves outdated ones.
        MembersFromDatabase,
        /// The import ignores the database of a snapshot that etcd had received but not installed.
        ReceivedSnapshotIgnored,
        /// etcd's database stays in place after the import.
        NoPlaceholder,
        /// A store counts although etcd has run after it.
        OutdatedStoreUsed,
        /// etcd's database is replaced before the name of the new store is durable.
        StoreNotDurable,
        /// A new file gets its name before its contents are durable.
        FileNotSynced,
        /// etcd gets the directory before the removal of the old segments is durable.
        OldSegmentsNotSynced,
        /// The way back removes every file in the directory of the log.
        ForeignFilesRemoved,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the promotion of a standby that the simulator must find.
    pub enum PromotionBug {
        /// A standby is promoted although the voters have a quorum.
        QuorumIgnored,
        /// A replica follows the promoted one although its log has other entries.
        LogNotCompared,
        /// The old site does not read the mark in the backup's destination.
        MarkIgnored,

    }
}

support::seeded_bugs::declare! {
    /// Bugs in the evidence on which a member stops or starts, which the simulator must find.
    pub enum AuthorityBug {
        /// A restore stops a cluster that has kept working.
        RestoreAlwaysWins,
        /// The old members continue beside a restore that began while they were down.
        RestoreReplacesNothing,
        /// A cluster that returns from an outage claims to have kept working.
        OutagesForgotten,
        /// A member does not report another history that calls it.
        CallerNotReported,
        /// A history continues after an operator has kept the other one.
        ChoiceIgnored,
        /// A member attests that an ID is unused although it could not reach its address.
        UnwatchedAddressUnused,
        /// A machine with another address restores the backup of a cluster that still runs.
        RestoreIgnoresOriginal,
    }
}

support::seeded_bugs::declare! {
    /// Bugs on a file system without links, which the simulator must find.
    pub enum LinkBug {
        /// The file that names the current store is renamed before its contents are durable.
        PointerNotSynced,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that stop the wrong one of two histories, which the simulator must find.
    pub enum YieldBug {
        /// A new cluster of one stops when another cluster adds its address as a member.
        AddedAddressYields,
        /// A cluster that has grown yields to an old copy of its first member.
        GrownClusterYields,
    }
}
