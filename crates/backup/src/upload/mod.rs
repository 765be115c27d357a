//! Runs the operations of the state machine, with a clock and a destination.

mod executor;
mod metrics;
pub(crate) mod request;
mod snapshot_parts;
pub(crate) mod uploader;
