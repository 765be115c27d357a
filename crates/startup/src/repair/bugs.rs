//! Seeded bugs of a repair.

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum RepairBug {
        /// A fetched store is installed without a verification.
        SourceNotVerified,
        /// The damaged files are removed before another copy exists.
        LastCopyDiscarded,
        /// A store is accepted although the log begins after it.
        OldStoreAccepted,
        /// The log is always replaced, with the acknowledged entries after the store.
        LogAlwaysReset,
        /// A log that is reset loses its term and vote.
        VoteForgotten,
        /// A corrupt log is replaced without a new entry that the others have committed.
        NoNewEntry,
        /// The next phase is recorded before the renames of the last one are durable.
        RenameNotSynced,
        /// The files of an earlier repair are kept for ever.
        CopiesAccumulate,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the simulator's runs with copied files must find.
    pub enum ShortLogBug {
        /// A log that begins again after its own store counts as complete.
        LossForgotten,
    }
}
