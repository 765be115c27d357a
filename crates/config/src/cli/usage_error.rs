//! The reasons why a command line starts nothing.

use thiserror::Error;

/// An error on the command line, or a request for help.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum UsageError {
    /// The flag does not exist. Same text as in Go's flag package.
    #[error("flag provided but not defined: -{0}")]
    UnknownFlag(String),
    /// The last flag lacks its value.
    #[error("flag needs an argument: -{0}")]
    MissingValue(String),
    /// A value does not have the form that the flag needs.
    #[error("invalid value {value:?} for flag -{flag}: {reason}")]
    InvalidValue {
        /// The flag.
        flag: String,
        /// The value.
        value: String,
        /// The reason.
        reason: String,
    },
    /// `--help`.
    #[error("help")]
    Help,
    /// `-h`.
    #[error("help")]
    ShortHelp,
}
