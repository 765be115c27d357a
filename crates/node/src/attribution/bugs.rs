//! Seeded bugs.

support::seeded_bugs::declare! {
    /// Bugs that the model of the ledger must detect.
    pub enum LedgerBug {
        /// Revisions that came in a snapshot are attributed to the user who wrote before and after it.
        RunSpansGap,
        /// A forgotten revision is attributed to the next one that is remembered.
        NearestAuthor,
        /// Owners and claims survive a snapshot.
        KeptAfterSnapshot,
        /// A client that does not fit leaves its predecessor as the owner.
        StaleOwnerWhenFull,
        /// A revoked lease keeps its owner.
        OwnerOutlivesLease,
        /// A lock counts as held since its holder began to wait.
        HeldSinceCreation,
        /// Claims survive a revision whose changes are unknown.
        LargeRevisionIgnored,
        /// Saved revisions are attributed to the user who has written last.
        RestoredToLatest,
        /// A deleted key keeps its origin.
        OriginOutlivesKey,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the model of the load must detect.
    pub enum LoadBug {
        /// A ranking grows with each new name.
        NeverPruned,
        /// Names that were once busy keep all later ones out.
        CreditNeverSpent,
        /// A sample stands only for itself.
        WeightIgnored,
    }
}
