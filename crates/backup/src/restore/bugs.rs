//! Seeded bugs of restores, checks and pruning.

support::seeded_bugs::declare! {
    /// Bugs that the model in this module's tests must find.
    pub enum RestoreBug {
        /// A restore succeeds although the log ends at a gap.
        IgnoresGap,
        /// A time between two timelines restores the end of the first.
        IgnoresLaterTimeline,
        /// The newest timeline is used although it lacks the writes of an earlier one.
        TrustsNewestTimeline,
        /// A damaged object counts as one that never existed.
        ForgetsDamagedObject,
        /// A damaged snapshot ends the restore although an older one would do.
        NoFallback,
        /// An entry of a newer version is skipped.
        SkipsUnknownEntry,
        /// Entries with exactly the requested time are left out.
        StopsBeforeTime,
        /// The full check reads only the objects that a restore of the newest state needs.
        VerifiesOnlyNewest,
        /// A clock that is ahead expires history.
        PruneTrustsClock,
        /// Objects are deleted although the snapshot that replaces them is damaged.
        PruneTrustsBase,
        /// A timeline is removed although the newest one lacks its writes.
        RemovesUncontinuedTimeline,
        /// A timeline is removed although the newest one is damaged.
        RemovalTrustsSuccessor,
    }
}

support::seeded_bugs::declare! {
    /// Differences between the reported ranges and a restore, which this module's tests must find.
    pub enum RangeBug {
        /// A time between two snapshots of the same state is refused.
        IgnoresIdleSnapshot,
        /// A target after the end of the backup gives its last state.
        AssumesIdleCluster,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the use of marks and checksums, which this module's tests must find.
    pub enum MarkBug {
        /// A segment with the next index counts as the continuation of a state.
        JoinsAnyHistory,
        /// The timeline that began last is restored although another one was in use.
        IgnoresUse,
        /// The times of entries that were applied late count as those of the writes.
        TrustsLateTimes,
        /// The log counts as complete although claims show later entries.
        IgnoresClaims,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the store for a new member, which this module's tests must find.
    pub enum MemberStoreBug {
        /// The terms and the position of the previous cluster's log stay.
        OldClusterRemains,
        /// The new cluster continues at the revision of the backup.
        RevisionNotBumped,
        /// The store is closed without a flush.
        RowsNotDurable,
        /// Versions that the cluster has compacted count towards the quota again.
        CompactedHistoryRemains,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the users of a restored state, which this module's tests must find.
    pub enum UsersBug {
        /// The users of the restored point stay.
        OldUsersStay,
        /// A user that was deleted after the restored point stays.
        DeletedUserStays,
        /// The users before a gap count as the newest ones.
        LossAccepted,
    }
}
