//! The rules by which a leader renews leases without the log, and passes their times to its successor. The requests are
//! in `handle/leases.rs`, and the expiry is a job.

pub(crate) mod checkpoints;
mod handover;
pub(crate) mod leader_lease;
pub(crate) mod renewal_batches;
pub(crate) mod revocations;
