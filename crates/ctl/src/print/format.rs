//! The values of `--write-out`, and which of them each kind of result has.

use crate::exit::report::{Failure, Result};
use Format::{Fields, Json, Protobuf, Simple, Table};

/// Output format (`--write-out`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Format {
    Simple,
    Json,
    Fields,
    Protobuf,
    Table,
}

impl Format {
    /// The formats of a script, a manual or a screen.
    pub const OF_TEXT: &[Format] = &[Simple];
    /// The formats of a summary.
    pub const OF_SUMMARY: &[Format] = &[Simple, Json, Fields, Table];
    /// The formats of most responses of etcd's API.
    pub(crate) const OF_RESPONSE: &[Format] = &[Simple, Json, Fields, Protobuf];
    /// The formats of the responses whose fields etcdctl does not print.
    pub(crate) const WITHOUT_FIELDS: &[Format] = &[Simple, Json, Protobuf];
    /// The formats of results that are too deeply nested for rows.
    pub(crate) const OF_NESTED: &[Format] = &[Simple, Json];
    pub(crate) const ALL: &[Format] = &[Simple, Json, Fields, Protobuf, Table];

    /// Parses the value of the flag for a command that has the `supported` formats.
    pub fn parse(text: &str, supported: &[Format]) -> Result<Format> {
        match Format::ALL.iter().find(|format| format.name() == text) {
            Some(format) if supported.contains(format) => Ok(*format),
            Some(format) => Err(format.unsupported()),
            None => Err(Failure::feature("unsupported output format")),
        }
    }

    pub(super) fn unsupported(self) -> Failure {
        Failure::feature(format!("{} not supported as output format", self.name()))
    }

    fn name(self) -> &'static str {
        match self {
            Simple => "simple",
            Json => "json",
            Fields => "fields",
            Protobuf => "protobuf",
            Table => "table",
        }
    }
}
