//! Seeded bugs of the store.

seeded_bugs::declare! {
    /// Bugs that the comparison with the model must find.
    pub enum MvccBug {
        /// A read at an old revision ignores that the key was deleted and created again.
        DeletionsNotSearched,
        /// Compaction leaves the rows of landmarks.
        LandmarkKept,
        /// A purge removes versions that were replaced after the compacted revision.
        ReplacedVersionPurged,
        /// A purge removes a deletion at the compacted revision.
        DeletionPurged,
        /// A purge drops a whole extent although it has records after the compacted revision.
        RecentRecordsPurged,
        /// A purge does not wait until the compaction is durable.
        PurgedBeforeDurable,
        /// A purge does not wait for older views.
        PurgedUnderReader,
        /// An export contains obsolete records.
        ObsoleteExported,
        /// The conversion to format 2 leaves obsolete records.
        ObsoleteDowngraded,
        /// An evicted row is copied back over a newer one.
        EvictedRowWins,
        /// Older views read rows that were cached after them.
        LoadedRowsBackdated,
        /// A copy of the count index is filed under the revision before its changes.
        CountsBackdated,
        /// Chains of versions that are followed together end after one step.
        ChainsCutShort,
        /// Rows that were read ahead for the writer outlive a commit.
        PrefetchedRowsKept,
        /// A link in memory leads to the first change of the right revision.
        LinkLosesSub,
        /// A step that loads the history index ends within a revision.
        RevisionLoadedInPart,
        /// A chain in memory that ends with a creation counts as proof that the key did not exist before.
        CreationEndsSearch,
    }
}

seeded_bugs::declare! {
    /// Bugs that the comparison of an imported store with its source must find.
    pub enum ImportBug {
        /// An imported compaction reports a hash of the history that its source had removed.
        MissingHistoryHashed,
    }
}
