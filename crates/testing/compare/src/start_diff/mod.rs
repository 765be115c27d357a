//! Differential test of the start: gives the same files and flags to etcd and to Quorate, and compares whether they start
//! and which connections succeed.
//!
//! [`certificates`] generates [`Case`]s. Their probes use a TLS implementation that checks nothing, so each result is the
//! decision of the program under test. [`settings`] generates YAML files, flags, variables and URLs.
//! [`wire`] compares running servers, with the raw bytes of unusual clients.
//!
//! | Test | Input to both programs | What is compared |
//! | --- | --- | --- |
//! | `cargo test -p compare settings` | YAML files, flags, environment variables and URLs | Whether the servers start, and their IDs, limits, addresses and logs. `quorate check` must predict each result |
//! | `cargo test -p compare certificates` | Certificates, keys and CAs | Which connections succeed. Given a flaw that it tolerates, Quorate must behave as etcd does without that flaw |
//! | `cargo test -p compare wire` | Raw ClientHellos and HTTP/1, JSON, HTTP/2 and WebSocket frames, sent to a member and a gRPC proxy | Whether the request succeeds, and what it returns. If etcd is older than 3.7, only Quorate has to produce the expected result |
//!
//! Set `ETCD_BIN` to the etcd binary, and `QUORATE_SEEDS=0..60` to add random combinations. docs/etcd/differences.md lists the
//! allowed differences, and `settings/variations.rs` lists the inputs that only Quorate accepts.
//!
//! The differences in the wire protocols are deliberate. Most come from the TLS and HTTP libraries, or from limits on
//! memory, and involve input that real clients don't send. `%2F` isn't a path separator because that would bypass a reverse
//! proxy's rules, and an invalid request closes a JSON stream because etcd would silently ignore all later requests.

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
