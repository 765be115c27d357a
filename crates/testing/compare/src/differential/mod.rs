//! Differential testing: plays the same random history to two servers, compares every response, and reduces a
//! difference to a short script. Uses the servers as binaries and their API as descriptors. No response is expected in
//! advance; both only have to be equal.
//!
//! README.md says how to run it, and lists the allowed differences.

mod catalog;
mod compare;
mod dialect;
mod endpoint;
mod generate;
mod normalize;
mod process;
mod record;
mod session;
mod shrink;
mod step;
mod ties;
mod trial;
mod watch_stream;

pub use catalog::method;
pub use compare::Difference;
pub use dialect::ApiVersion;
pub use generate::generate;
pub use record::record;
pub use shrink::shrink;
pub use step::{Step, read_script, write_script};
pub use trial::{Setup, Trial, Verdict};
