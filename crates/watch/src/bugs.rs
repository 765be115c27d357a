//! Seeded bugs of this crate.

support::seeded_bugs::declare! {
    /// Bugs that the test of the guarantees must find.
    pub enum WatchBug {
        /// Events are appended to a response that is queued before a progress response.
        JoinedBeforeProgress,
        /// Events are appended to the response of another watcher.
        JoinedToOtherWatcher,
        /// The ring shrinks without recording which revisions it has lost.
        ShrunkSilently,
        /// Watchers that leave the index for a revision with too many matches continue after it.
        CrowdedRevisionSkipped,
        /// Such a revision also reaches watchers that start at a later one.
        CrowdedRevisionBeforeStart,
        /// A queue without memory for another response does not signal when it has room again.
        ShortQueueStaysSilent,
        /// The `created` response of a watcher that is behind has the newest revision.
        ConfirmedEarly,
        /// A response with a part of the history has a revision from beyond that part.
        HeaderAheadOfEvents,
        /// Events of the compacted revision are sent without their previous versions.
        PreviousVersionOmitted,
        /// A search also vouches for revisions that were compacted after it began.
        LaterCompactionTrusted,
        /// A watcher that joins a group in the middle of a batch gets the group's earlier events.
        JoinedWithEarlierEvents,
        /// The positions of a watcher's events in a large revision lack the last one.
        RunEndsEarly,
        /// The other watchers of a full queue leave their pass one revision too late.
        ReleasedPastBatch,
    }
}
