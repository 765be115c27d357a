//! Seeded bugs of this crate and of `quorate-client`.

seeded_bugs::declare! {
    /// Bugs that the tests of the recipes must find.
    pub enum ClientBug {
        /// A canceled wait leaves its key in the queue.
        CanceledWaitStays,
        /// A canceled wait deletes the key with which another call of its session holds the lock.
        CleanupReleasesHolder,
        /// A watch resumes although the cluster has lost the revisions that it has seen.
        ResumesAfterRestore,
        /// A registration overwrites the key of another owner.
        FightsOverKey,
        /// A cache that reads everything again keeps the keys that are gone.
        KeepsDeletedKeys,
        /// The writes of a lock's guard do not check that it holds the lock.
        UnfencedWrite,
    }
}
