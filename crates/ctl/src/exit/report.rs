//! A failure as the program reports it, with etcdctl's exit codes. `quorateutl` and the public functions use it too.

use std::fmt::Display;
use std::process::ExitCode;

/// Message and exit code of a command that did not succeed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// Exit code.
    pub code: u8,
    /// Text after `Error: ` on standard error. `None` if the command has printed everything already.
    pub message: Option<String>,
    /// Whether the help of the command explains the error.
    pub is_usage: bool,
}

/// Result of a command.
pub(crate) type Result<T = (), E = Failure> = std::result::Result<T, E>;

impl Failure {
    /// Returns a failure with any other exit code, such as that of a command that was run.
    pub(crate) fn with_code(code: u8, message: impl Display) -> Failure {
        Failure {
            code,
            message: Some(message.to_string()),
            is_usage: false,
        }
    }

    /// Returns a failure for a rejected or failed request.
    pub fn error(message: impl Display) -> Failure {
        Failure::with_code(1, message)
    }

    /// Returns a failure for a connection that could not be established or broke.
    pub fn connection(message: impl Display) -> Failure {
        Failure::with_code(2, message)
    }

    /// Returns a failure for invalid standard input.
    pub(crate) fn input(message: impl Display) -> Failure {
        Failure::with_code(3, message)
    }

    /// Returns a failure for a valid flag with an unsupported value.
    pub(crate) fn feature(message: impl Display) -> Failure {
        Failure::with_code(4, message)
    }

    /// Returns a failure for an interrupted command.
    pub(crate) fn interrupted(message: impl Display) -> Failure {
        Failure::with_code(5, message)
    }

    /// Returns a failure for an I/O error of a file or pipe.
    pub fn io(message: impl Display) -> Failure {
        Failure::with_code(6, message)
    }

    /// Returns a failure for invalid arguments or flags of the command.
    pub fn arguments(message: impl Display) -> Failure {
        Failure {
            is_usage: true,
            ..Failure::settings(message)
        }
    }

    /// Returns a failure for invalid global flags.
    pub(crate) fn settings(message: impl Display) -> Failure {
        Failure::with_code(128, message)
    }

    /// Returns a failure without a message, for a command that has printed everything already.
    pub(crate) fn silent(code: u8) -> Failure {
        Failure {
            code,
            message: None,
            is_usage: false,
        }
    }

    /// Adds a reference to the help of `command`, such as `quoratectl lease grant`, if its arguments are wrong.
    pub fn with_usage(self, command: &str) -> Failure {
        match self.message {
            Some(message) if self.is_usage => Failure {
                message: Some(format!("{message}\nRun '{command} --help' for usage.")),
                ..self
            },
            _ => self,
        }
    }

    /// Replaces the general exit code with that of a bad connection.
    pub(crate) fn into_connection(self) -> Failure {
        let code = if self.code == 1 { 2 } else { self.code };
        Failure { code, ..self }
    }

    /// Prints the message and returns the exit code.
    pub fn report(self) -> ExitCode {
        if let Some(message) = self.message {
            print_error!("Error: {message}");
        }
        ExitCode::from(self.code)
    }
}

impl From<rpc_client::Error> for Failure {
    fn from(error: rpc_client::Error) -> Failure {
        Failure::error(error)
    }
}
