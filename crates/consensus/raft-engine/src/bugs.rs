//! Seeded bugs of this crate.

seeded_bugs::declare! {
    /// Bugs that the simulator's runs with damaged files and its scenarios must find.
    pub enum EngineBug {
        /// A member that has lost the end of its log votes for a candidate without those entries.
        VoteWithLostTail,
        /// A follower asks for a read index before its leader has committed an entry, and is ignored.
        ReadBeforeFirstCommit,
        /// A follower gives up a membership change while the previous leader still holds it back.
        ChangeGivenUpEarly,
    }
}
