//! Starts the servers of tests: free ports, and processes that write to a log file and end with their test.

mod child;
mod port;

pub use child::Process;
pub use port::{ReservedPort, reserve_port, reserve_port_on_all_addresses};
pub use rustix::process::Signal;
