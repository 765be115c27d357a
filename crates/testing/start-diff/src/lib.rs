//! Differential test of the start: gives the same files and flags to etcd and to Quorate, and compares whether they start
//! and which connections succeed.
//!
//! [`certificates`] generates [`Case`]s. Their probes use a TLS implementation that checks nothing, so each result is the
//! decision of the program under test. [`settings`] generates YAML files, flags, variables and URLs.
//! [`wire`] compares running servers, with the raw bytes of unusual clients.

pub mod certificates;
mod member;
mod probe;
pub mod settings;
pub mod wire;

pub use member::{Product, observe};
pub use probe::Identity;

/// One input. In flags, `{plain}`, `{client}` and `{peer}` stand for free addresses.
/// Paths are relative to the files.
#[derive(Clone)]
pub struct Case {
    /// Description for reports.
    pub name: String,
    /// Names and contents.
    pub files: Vec<(&'static str, Vec<u8>)>,
    /// Flags of the member, after those that make it listen.
    pub flags: Vec<String>,
    /// Flags of the command line tool.
    pub tool_flags: Vec<String>,
    /// Presented to the member and to the tool. Without it, only the start is compared.
    pub identity: Option<Identity>,
    /// The reason why Quorate is meant to get further than etcd.
    pub allowed_difference: Option<&'static str>,
    /// The case without the flaws that only Quorate accepts, if it has any. etcd gets this one.
    pub corrected: Option<Box<Case>>,
}

/// The steps that succeeded, such as `start` and `client`.
pub type Outcome = Vec<&'static str>;
