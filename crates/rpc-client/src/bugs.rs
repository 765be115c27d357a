//! Seeded bugs.

support::seeded_bugs::declare! {
    /// Bugs that the model of the shared watch stream must find.
    pub enum WatchBug {
        /// A progress report moves a watch that was created after it.
        ReportCoversLaterWatch,
        /// The reports of a server that sends them ahead of events move watches.
        TrustsPrematureReports,
        /// A watch from the future keeps the others from getting progress reports.
        FutureWatchBlocksReports,
        /// A watch from the future is swapped although the server has passed its start.
        SwapSkipsEvents,
        /// A swapped watch delivers the events before its start.
        DeliversEventsBeforeStart,
        /// The fragments from an earlier watcher are delivered again.
        KeepsFragments,
        /// The queue of a slow consumer grows without limit.
        UnboundedQueue,
        /// A watch does not return to the stream when its consumer has caught up.
        StaysPaused,
        /// A watch that waits for its consumer survives a restore.
        PausedWatchMissesRestore,
        /// Consumers are not told that the stream has ended.
        InterruptionNotReported,
        /// A stream on a dead connection is kept.
        TrustsSilentStream,
        /// A stream that answers counts as up to date, although its member has fallen behind.
        TrustsLaggingStream,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the model of the shared stream of renewals must find.
    pub enum RenewalBug {
        /// The TTL counts from the response instead of the request.
        CountsFromResponse,
        /// A response is taken for that of the latest request for its lease.
        MatchesNewestRequest,
        /// The requests of a broken stream are not sent again.
        LostRequestNotRepeated,
        /// Each late stream replaces the one before, so a slow cluster never answers.
        DropsSlowStream,
        /// A lease that may not be renewed ends each stream before the others are answered.
        DeniedLeaseBlocksOthers,
    }
}
