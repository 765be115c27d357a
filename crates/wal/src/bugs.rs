//! Seeded bugs of the log.

support::seeded_bugs::declare! {
    /// Bugs in reading what etcd wrote. The simulator must find them.
    pub enum WalBug {
        /// Records that etcd appended to a segment of ours count as a torn write.
        EtcdFramesTruncated,
        /// A snapshot marker counts although etcd crashed before it accepted the snapshot.
        UncommittedMarkerUsed,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the tests with copied directories must find.
    pub enum LeftoverBug {
        /// An incomplete segment is ignored although it has entries after the snapshot marker.
        NeededSegmentSkipped,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the test with older stores must find.
    pub enum RewindBug {
        /// An empty store is rebuilt from the log of a restored member, which lacks the restored data.
        RestoredDataIgnored,
        /// The log continues a store of another history.
        TermNotCompared,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the model of retained segments must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum RetentionBug {
        /// Readers get entries that a later term has replaced in the same segment.
        ReplacedEntriesServed,
        /// After a start, readers get entries that a later term has replaced in the next segment.
        ReplacedTailServed,
        /// Segments from before a snapshot are retained.
        GapIgnored,
        /// A file of another log counts as a retained segment.
        ForeignSegmentUsed,
        /// Segments stay although the disk has no room for them.
        RoomIgnored,
    }
}
