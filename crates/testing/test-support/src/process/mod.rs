//! Starts the servers of tests: free ports, and processes that write to a log file and end with their test.

mod port;
mod child;

pub use port::{ReservedPort, reserve_port, reserve_port_on_all_addresses};
pub use child::Process;
pub use rustix::process::Signal;
