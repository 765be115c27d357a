//! Who changed a key, who holds a lease, and who causes load, as one member has seen it.
//!
//! Nothing here is replicated, and only the authors are saved. Each structure has a limit, beyond which it answers "unknown" or counts too little,
//! but never names the wrong client. The crate reads no clock, does no I/O and checks no permissions.
//!
//! The apply thread feeds the [`Ledger`], and the gateway adds the clients of leases. The gateway also feeds the [`Load`].
//! All items are internal to the server.

mod authors;
mod bugs;
mod claims;
mod leased_version;
mod ledger;
mod load;
mod names;
mod owners;
mod ranking;
mod report;
mod sampler;

#[doc(hidden)]
pub use {
    authors::SavedAuthor,
    bugs::{LedgerBug, LoadBug},
    claims::lock_name,
    ledger::{Ledger, Limits},
    load::{Load, Source},
    model::pb::quorate::attribution::v1 as pb,
    owners::{LeaseClient, merge_lease},
    ranking::Usage,
    report::{fold_prefixes, sum_rows, top_rows},
    sampler::Sampler,
};
