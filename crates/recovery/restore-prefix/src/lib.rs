//! Copies the keys of one prefix from a backup, a file or an old revision into a running cluster.
//!
//! Each write is conditional on the version that was compared, so a concurrent write is never overwritten. A run keeps
//! no state: after a failure, another run continues with the keys that still differ.
//!
//! [`run`] writes while it compares, and is not atomic. A rollback or an import first makes a plan, which the user can
//! review, and which is atomic if it fits in one transaction.
//!
//! Knows the cluster only through [`Cluster`].

mod batch;
mod bugs;
mod cluster;
mod compare;
mod copy;
mod forecast;
mod join;
mod neighbours;
mod pages;
mod plan;
mod probes;
mod quote;
mod rehearsal;
mod sort;
mod spool;
mod temp_files;

pub use bugs::PrefixBug;
pub use cluster::{CallError, Cluster, Error};
pub use compare::{Action, Policy};
pub use copy::run;
#[doc(hidden)]
pub use {
    bugs::PlanBug,
    cluster::{RunError, free_bytes, revision},
    copy::run_sorted,
    mvcc::Kv,
    neighbours::Neighbours,
    pages::Pages,
    plan::{Difference, Plan, Scope},
    quote::quote,
    rehearsal::rehearsed,
    sort::{Sorted, Sorter, new_kv},
    temp_files::TempFiles,
};
