//! Seeded bugs of the uploader.

seeded_bugs::declare! {
    /// Bugs that the simulation of the uploader must find.
    pub enum UploadBug {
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
