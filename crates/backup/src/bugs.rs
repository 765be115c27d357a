//! Seeded bugs of the uploader.

support::seeded_bugs::declare! {
    /// Bugs that the simulation of the uploader must find.
    pub(crate) enum UploadBug {
        /// An object that a listing lacks still counts as stored.
        IgnoresLostObjects,
        /// The age of the oldest missing write changes only while the uploader's task runs.
        PendingFreezes,
        /// A restart resets the age of a gap.
        RestartResetsGap,
        /// Objects are deleted without reading their replacement.
        TrustsReplacement,
        /// Timelines of another founding expire.
        ExpiresOtherFounding,
        /// The time of day alone decides what expires.
        ExpiresByOwnClock,
        /// A member uploads with its own times although another one has claimed the entries.
        IgnoresClaim,
        /// A base snapshot can be older than its last entry.
        SnapshotBeforeEntry,
        /// Entries keep the time of a clock that was ahead.
        FutureTimeSticks,
        /// A gap waits for the next regular base snapshot.
        GapStays,
        /// The leader never uploads.
        LeaderNeverUploads,
        /// A member stops without uploading the rest.
        StopsAtOnce,
        /// A failed merge is not repeated.
        DropsFailedMerge,
        /// An operation without a response never ends.
        NoTimeout,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the simulation of the uploader must find with the actions of an operator.
    pub enum HistoryBug {
        /// A timeline whose last index the member has applied counts as its history.
        IndexMeansSameHistory,
        /// The timeline that began last counts as the one in use.
        LastStartedIsCurrent,
        /// A copy of a cluster begins a timeline that replaces the original one without a choice.
        ForkReplacesParent,
        /// The time of a restart counts as that of the entries before it.
        LateEntriesKeepTimes,
        /// The newest state stays encrypted with a key that the members no longer have.
        IgnoresOtherKey,
        /// A segment is written again and again to storage that forbids overwriting.
        RepeatsRefusedWrite,
        /// The file of an upload that is still running is deleted.
        DeletesRunningUpload,
        /// A stopping member assumes that another one uploads the rest.
        StopReliesOnOthers,
    }
}
