//! Audit log: who requested what, and with which result.
//!
//! `policy` decides which requests are recorded, and `parameters` how they are described. Both are pure. `call` follows a
//! request from its arrival to its end, on either of the two paths that requests can take. `log` passes records to one
//! thread, which writes them. It never waits: records that do not fit into its queue are dropped and counted.
//!
//! The queue holds up to 10,000 records or 16 MB. A file that can't be written is tried again every second.

mod bugs;
mod call;
mod encode;
mod key_span;
mod log;
#[cfg(test)]
mod model_test;
mod parameters;
mod policy;
mod reflect;
mod request;
mod writer;

pub use api::methods::RequestType;
pub(crate) use call::AuditedCall;
pub(crate) use log::AuditLog;
pub use policy::{Level, Policy, Rule};
pub(crate) use request::KvRequest;
pub use request::request_descriptor;

use std::io;
use std::sync::Arc;

/// Opens the output for records. Called on the thread that writes them, and again after a write has failed.
pub type OpenOutput = Arc<dyn Fn() -> io::Result<Box<dyn io::Write + Send>> + Send + Sync>;

/// Error that prevents the audit log from starting.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The thread that writes records could not be started.
    #[error("cannot start the thread of the audit log")]
    Thread(#[source] io::Error),
    /// Metrics with these names are already registered.
    #[error("cannot register the metrics of the audit log")]
    Metrics(#[from] prometheus::Error),
}

/// Options of the audit log.
#[derive(Clone)]
pub struct Options {
    /// Requests to record.
    pub policy: Policy,
    /// Receives JSON lines. Each write contains whole lines.
    pub open: OpenOutput,
}
