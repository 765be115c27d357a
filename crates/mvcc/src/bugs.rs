//! Seeded bugs of the store.

support::seeded_bugs::declare! {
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
        /// Compaction takes the revisions of format 2 for later ones, and leaves their rows in `versions`.
        OldVersionRowsKept,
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
        /// The history of a few keys continues before the compacted revision.
        ChainsFollowedIntoCompaction,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the comparison of an imported store with its source must find.
    pub enum ImportBug {
        /// An imported compaction reports a hash of the history that its source had removed.
        MissingHistoryHashed,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that let a watcher continue across a gap in its history.
    pub enum HistoryGapBug {
        /// Compaction removes a tombstone without a record.
        DeletionNotRecorded,
        /// A merge of the record loses the result of the last one.
        MergeDropsRecord,
        /// A compacted put is overlooked if the key has changed again.
        ReplacedPutOverlooked,
        /// A tombstone that compaction has yet to remove is overlooked if the key was put again.
        ReplacedTombstoneOverlooked,
        /// A search overlooks the ranges that begin inside the one that it is reading.
        InnerRangeOverlooked,
        /// The record counts as complete after a compaction by an older release.
        OlderReleaseTrusted,
        /// A forced recovery or a promotion that raises the revision leaves the floor below it.
        RaisedRevisionIgnored,
        /// A store from a snapshot file or from etcd counts as one with a complete record.
        ImportIgnored,
        /// A forced recovery that does not raise the revision leaves the floor as it is.
        ForkIgnored,
        /// Revisions that a lost history has used too count as ones that the watcher has seen.
        ReusedRevisionsTrusted,
        /// A member keeps its own floor when it installs the snapshot of another.
        FloorOutlivesStore,
        /// A read at a revision that a recovery has skipped succeeds.
        SkippedRevisionRead,
        /// A watch continues from a revision that a recovery has skipped.
        SkippedRevisionWatched,
        /// A watch continues in the history of a restored snapshot, which may be that of another cluster.
        ForeignHistoryWatched,
        /// A watch continues among the last writes of a forced member, although the others have committed different ones.
        UnconfirmedWritesTrusted,
        /// A watcher gets the events of the key that marks the end of a gap.
        MarkerWatched,
        /// A store forgets its gaps on the way through etcd's format.
        GapsNotImported,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in skipping deleted keys, which change either the result of a read or the number of rows that it takes.
    #[non_exhaustive]
    pub enum DeletedKeysBug {
        /// A scan skips a chunk that has one live key.
        LiveChunkSkipped,
        /// A request does not see the keys that it has created among deleted ones.
        UncommittedKeySkipped,
        /// The same for keys that it has written in an earlier batch.
        SpilledKeySkipped,
        /// A read at an old revision skips keys that were deleted later.
        OldRevisionSkips,
        /// A new key shares its chunk with all the deleted keys around it.
        NewKeyNotSeparated,
        /// Deleted keys stay in the chunk of a live one, however many they are.
        RunsNotFound,
        /// Each deleted key leaves a chunk behind.
        EmptyChunksKept,
        /// Each key that is created in an empty chunk keeps a chunk of its own.
        FragmentsKept,
        /// Each key of a sorted batch keeps a chunk of its own.
        BatchesSeparated,
        /// The chunks that deletions and fragments leave behind have no limit.
        ChunksUnbounded,
        /// That limit takes their chunks from long runs of deleted keys.
        RunsMerged,
    }
}
