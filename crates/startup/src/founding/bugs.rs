//! Seeded bugs of the founding.

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum FoundingBug {
        /// Calls from another founding are accepted.
        IdNotCompared,
        /// A member gets the ID although another directory is recorded for it.
        DirectoryNotCompared,
        /// Empty members found a cluster although they have heard from the previous one.
        OldClusterIgnored,
        /// A ballot proposes a new ID although an earlier one may have been chosen.
        AcceptedIdDropped,
        /// A ballot proposes an earlier ID although one of its founders has lost its disk.
        IdOutlivesFounder,
        /// One member of another founding stops this one.
        MinorityStops,
        /// `--force-new-cluster` keeps the ID.
        ForcedClusterKeepsId,
        /// Members with different restored data found one cluster.
        RevisionNotCompared,
    }
}
