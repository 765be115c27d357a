//! Who changed a key, who holds a lease, and who causes load, as one member has seen it.
//!
//! Nothing here is replicated or stored. Each structure has a limit, beyond which it answers "unknown" or counts too little,
//! but never names the wrong client. The crate reads no clock, does no I/O and checks no permissions.
//!
//! The apply thread feeds the [`Ledger`], and the gateway adds the clients of leases. The gateway also feeds the [`Load`].
//! All items are internal to the server.

mod authors;
mod claims;
mod ledger;
mod load;
mod owners;
mod ranking;
mod report;
mod sampler;

#[doc(hidden)]
pub use {
    claims::lock_name,
    ledger::{Ledger, Limits},
    load::{Load, Source},
    model::pb::quorate::attribution::v1 as pb,
    owners::{LeaseClient, merge_lease},
    ranking::Usage,
    report::{fold_prefixes, sum_rows, top_rows},
    sampler::Sampler,
};

seeded_bugs::declare! {
    /// Bugs that the model of the ledger must detect.
    #[doc(hidden)]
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
    }
}

seeded_bugs::declare! {
    /// Bugs that the model of the load must detect.
    #[doc(hidden)]
    pub enum LoadBug {
        /// A ranking grows with each new name.
        NeverPruned,
        /// Names that were once busy keep all later ones out.
        CreditNeverSpent,
        /// A sample stands only for itself.
        WeightIgnored,
    }
}

/// Longest name of a user, certificate, library or prefix that is kept in full.
const NAME_BYTES_MAX: usize = 128;

/// Cuts a long name, and marks the cut so that the rest is not mistaken for another name.
fn shorten(name: &str) -> std::borrow::Cow<'_, str> {
    if name.len() <= NAME_BYTES_MAX {
        return name.into();
    }
    let start = (0..=NAME_BYTES_MAX).rev().find_map(|end| name.get(..end));
    format!("{}…", start.unwrap_or_default()).into()
}
