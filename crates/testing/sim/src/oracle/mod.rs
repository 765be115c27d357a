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

pub(crate) use checker::{Checker, Digests, PendingCall};
pub(crate) use commits::CommitChecker;
pub(crate) use durability::{DurabilityChecker, Promise};
pub(crate) use kv_model::KvModel;
pub use violation::Violation;
pub(crate) use violation::{Check, text};
pub(crate) use watches::WatchChecker;
