//! Seeded bugs.

support::seeded_bugs::declare! {
    /// Bugs that the model of nested documents must find.
    pub enum FileBug {
        /// The first of several merged mappings does not win.
        LastMergeWins,
        /// An alias stands for the first node with its name, not the latest.
        FirstAnchorWins,
        /// A table below a list of tables belongs to the first element, not the latest.
        FirstElementWins,
    }
}
