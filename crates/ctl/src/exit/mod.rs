//! The failure of a command on its way to the exit. It keeps its cause, from which the advice follows.

pub(crate) mod report;

use std::fmt::Display;

/// A [`report::Failure`] with its cause.
#[derive(Clone, Debug)]
pub struct Failure {
    report: report::Failure,
    cause: Option<Cause>,
}

/// A cause on which a caller acts.
#[derive(Clone, Debug)]
pub(crate) enum Cause {
    /// A request has failed.
    Request(Box<rpc_client::Error>),
    /// A prefix also selects keys that were probably not meant.
    DoubtfulPrefix,
    /// The user has typed Ctrl-C.
    CtrlC,
}

/// Result of a command.
pub(crate) type Result<T = (), E = Failure> = std::result::Result<T, E>;

macro_rules! constructors {
    ($($name:ident)*) => {$(
        #[doc = concat!("See [`report::Failure::", stringify!($name), "`].")]
        pub(crate) fn $name(message: impl Display) -> Failure {
            report::Failure::$name(message).into()
        }
    )*};
}

impl Failure {
    constructors!(error connection input feature interrupted io arguments settings);

    /// See [`report::Failure::with_code`].
    pub(crate) fn with_code(code: u8, message: impl Display) -> Failure {
        report::Failure::with_code(code, message).into()
    }

    /// See [`report::Failure::silent`].
    pub(crate) fn silent(code: u8) -> Failure {
        report::Failure::silent(code).into()
    }

    /// Returns a failure for a request, with the exit code of a bad connection.
    pub(crate) fn of_connection(error: rpc_client::Error) -> Failure {
        Failure::from(error).into_connection()
    }

    /// Replaces the general exit code with that of a bad connection.
    pub(crate) fn into_connection(self) -> Failure {
        Failure {
            report: self.report.into_connection(),
            ..self
        }
    }

    /// Replaces the exit code with that of an interrupted command.
    pub(crate) fn into_interrupted(mut self) -> Failure {
        self.report.code = report::Failure::interrupted("").code;
        self
    }

    /// Sets the cause.
    pub(crate) fn because(self, cause: impl Into<Cause>) -> Failure {
        Failure {
            cause: Some(cause.into()),
            ..self
        }
    }

    pub(crate) fn cause(&self) -> Option<&Cause> {
        self.cause.as_ref()
    }

    /// Returns the error of the request that has caused this failure.
    pub(crate) fn request_error(&self) -> Option<&rpc_client::Error> {
        match self.cause()? {
            Cause::Request(error) => Some(error),
            Cause::DoubtfulPrefix | Cause::CtrlC => None,
        }
    }

    /// Returns the message, which is empty if the command has printed everything already.
    pub(crate) fn message(&self) -> &str {
        self.report.message.as_deref().unwrap_or_default()
    }

    /// Changes the message, if there is one.
    pub(crate) fn map_message(mut self, change: impl FnOnce(String) -> String) -> Failure {
        self.report.message = self.report.message.map(change);
        self
    }

    /// Adds a line to the message.
    pub(crate) fn with_line(self, line: Option<&str>) -> Failure {
        match line {
            Some(line) => self.map_message(|message| format!("{message}\n{line}")),
            None => self,
        }
    }
}

impl From<rpc_client::Error> for Cause {
    fn from(error: rpc_client::Error) -> Cause {
        Cause::Request(Box::new(error))
    }
}

impl From<rpc_client::Error> for Failure {
    fn from(error: rpc_client::Error) -> Failure {
        Failure::error(&error).because(error)
    }
}

impl From<report::Failure> for Failure {
    fn from(report: report::Failure) -> Failure {
        Failure { report, cause: None }
    }
}

impl From<Failure> for report::Failure {
    fn from(failure: Failure) -> report::Failure {
        failure.report
    }
}
