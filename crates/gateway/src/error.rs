//! Errors at the start of a gateway.

use std::io;

/// Error that prevents the gateway from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A thread or its runtime could not be started.
    #[error("cannot start a thread of the gateway")]
    Thread(#[source] io::Error),
    /// Metrics with these names are already registered.
    #[error("cannot register gateway metrics")]
    Metrics(#[from] prometheus::Error),
}

impl From<crate::audit::Error> for Error {
    fn from(error: crate::audit::Error) -> Error {
        match error {
            crate::audit::Error::Thread(error) => Error::Thread(error),
            crate::audit::Error::Metrics(error) => Error::Metrics(error),
        }
    }
}
