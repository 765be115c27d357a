//! Seeded bugs of this crate.

seeded_bugs::declare! {
    /// Bugs that the test of the guarantees must find.
    pub enum WatchBug {
        /// Events are appended to a response that is queued before a progress response.
        JoinedBeforeProgress,
        /// Events are appended to the response of another watcher.
        JoinedToOtherWatcher,
        /// The ring shrinks without recording which revisions it has lost.
        ShrunkSilently,
    }
}
