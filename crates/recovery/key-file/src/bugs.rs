//! Seeded bugs.

seeded_bugs::declare! {
    /// Bugs that the models of doubtful files must find.
    pub enum GuessBug {
        /// A file that is also YAML gets other values without a warning.
        OtherReadingIsSilent,
        /// A doubtful file may delete keys.
        DoubtAllowsDeletion,
        /// A doubtful file is refused although it deletes nothing.
        DoubtRefusesWrites,
    }
}
