//! Correctness checks: a reference model of the store, and a checker that compares every response with it.

mod auth_history;
mod auth_model;
mod checker;
mod commits;
mod durability;
mod kv_model;
mod leases;
mod violation;
mod watches;

pub use checker::{Checker, Digests, PendingCall};
pub use commits::CommitChecker;
pub use durability::{DurabilityChecker, Promise};
pub use kv_model::KvModel;
pub use violation::{Check, Violation, text};
pub use watches::WatchChecker;
