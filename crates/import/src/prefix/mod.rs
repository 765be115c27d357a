//! Copies the keys of one prefix from a backup, a file or an old revision into a running cluster.
//!
//! Each write is conditional on the version that was compared, so a concurrent write is never overwritten. A run keeps
//! no state: after a failure, another run continues with the keys that still differ.
//!
//! [`run`] writes while it compares, and is not atomic. A rollback or an import first makes a plan, which the user can
//! review, and which is atomic if it fits in one transaction. Several transactions of one run carry a tag, by which the
//! cluster knows that they are one change.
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
mod preview;
mod probes;
mod quote;
mod rehearsal;
mod revisions;
mod sort;
mod spool;
mod temp_files;
mod undo;

pub use bugs::PrefixBug;
pub(crate) use cluster::revision;
pub use cluster::{CallError, Cluster, Error};
pub use compare::{Action, Policy};
pub use copy::run;
pub(crate) use quote::quote;
pub use revisions::Revisions;
pub use {
    bugs::{PlanBug, UndoBug},
    cluster::{RunError, call_error, free_bytes},
    copy::run_sorted,
    mvcc::Kv,
    neighbours::Neighbours,
    pages::Pages,
    plan::{Difference, Plan, Scope},
    preview::{PREVIEW_BYTES_MAX, PreviewLimits, RollbackError, WORKING_BYTES, preview_rollback},
    rehearsal::rehearsed,
    sort::{Sorted, Sorter, new_kv},
    temp_files::TempFiles,
    undo::{Change, ChangeError, EventVisitor, History},
};
