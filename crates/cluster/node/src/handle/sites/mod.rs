//! Replicas: learners that serve the whole API. docs/replicas.md describes them.

pub(crate) mod lag;
pub(crate) mod replica;

seeded_bugs::declare! {
    /// Bugs of replicas that the simulator must find.
    pub enum SiteBug {
        /// A replica serves linearizable reads from its own state.
        ReadWithoutBarrier,
        /// A replica that hears its leader but gets no entries keeps its watches open.
        SilentWatch,
        /// Automatic replacement takes a replica for a learner that is about to vote.
        ReplicaIsReplaced,
    }
}
