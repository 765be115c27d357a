//! Who changed a key, who holds a lease, and who causes load, as one member has seen it.
//!
//! Nothing here is replicated, and only the authors are saved. Each structure has a limit, beyond which it answers "unknown" or counts too little,
//! but never names the wrong client. The module reads no clock, does no I/O and checks no permissions.
//!
//! The apply thread feeds the [`Ledger`], and the gateway adds the clients of leases. The gateway also feeds the [`Load`].
//! All items are internal to the server.
//!
//! The log and the store have no room for addresses or times, which is why each member remembers its own observations:
//!
//! - **Authors.** Each log entry names its user, so every member can record who created a revision. Revisions that arrive
//!   in a snapshot have no author, except for those of bulk operations, which the store records.
//! - **Times.** A member notes its revision once a second. After a start, a pause or a leader change, it first passes a
//!   read barrier, so that it doesn't mistake old entries for new ones.
//! - **Restarts.** Authors and times are saved at shutdown and every five seconds, or less often if the file is large. The
//!   file includes the member's lineage, so that it is never applied to diverged data with the same revisions.
//! - **Lease owners.** The member that serves a grant or renewal records the client. If that member is down, the answer is
//!   based on an earlier request until the client renews elsewhere.
//! - **Locks.** When a lock's key is deleted, the next waiter is stamped with that revision. This shows how long the lock
//!   has been held, even after a compaction.
//! - **Elections.** A candidate's key looks like that of a service instance, so a member notes which request created it.
//! - **Load.** A member samples requests and watch responses at random, from all of them when it is idle to one in 512 when
//!   it is busiest. Large messages are more likely to be sampled, and Misra-Gries summaries keep the heaviest users and
//!   prefixes.
//!
//! The gateway filters every answer by the caller's permissions. It only names a revision's author if that revision changed
//! a key that the caller may read.

mod authors;
mod bugs;
mod claims;
mod leased_version;
mod ledger;
mod load;
mod names;
mod origins;
mod owners;
mod ranking;
mod report;
mod sampler;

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
