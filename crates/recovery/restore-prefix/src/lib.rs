//! Copies the keys of one prefix from a restored store into a running cluster.
//!
//! Each write is conditional on the version that was compared, so a concurrent write is never overwritten. A run keeps
//! no state: after a failure, another run continues with the keys that still differ. A run is not atomic.
//!
//! Knows the cluster only through [`Cluster`].

mod compare;
mod copy;

pub use compare::{Action, Policy};
pub use copy::{CallError, Cluster, Error, run};

seeded_bugs::declare! {
    /// Bugs that the model in this crate's tests must find.
    pub enum PrefixBug {
        /// Writes do not check that the key is unchanged.
        Unconditional,
        /// A key that differs is replaced without the option for it.
        AlwaysOverwrites,
        /// A key whose lease has expired becomes permanent.
        RevivesExpiredKey,
        /// A key loses a lease that still exists.
        DropsLease,
        /// The first key after a page of the cluster's keys is passed over.
        SkipsKeyAfterPage,
        /// One conflict drops the other writes of its transaction.
        DropsBatch,
        /// The preview writes.
        PreviewWrites,
    }
}
