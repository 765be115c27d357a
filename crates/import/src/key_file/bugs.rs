//! Seeded bugs.

support::seeded_bugs::declare! {
    /// Bugs that the model of an import's checks must find.
    pub enum ImportBug {
        /// A prune that keeps no key needs no flag.
        ReplacesUnasked,
        /// An empty file among others loses its keys to a prune.
        PrunesForEmptyFile,
        /// The keys of one file let a prune delete those of another, which has become an error page.
        CountsFilesTogether,
        /// Such a prune is refused despite the flag.
        IgnoresReplaceAll,
        /// An import into an empty prefix needs the flag.
        RefusesFirstImport,
        /// Of two files with the same key, the later one counts.
        LastFileWins,
        /// Exports of two prefixes prune the folder that contains both.
        PrunesBetweenExports,
        /// A key that was written again since the review goes unnoticed if it still differs from the file.
        ComparesOnlyKeys,
        /// A write that only one of the two plans ends with goes unnoticed.
        IgnoresLastWrites,
        /// A listed key that was created and deleted since the review goes unnoticed.
        MissesPassingKey,
        /// A compacted review counts as current.
        TrustsCompactedRevision,
        /// A review from the future counts as current.
        TrustsFutureRevision,
    }
}
