//! Start and stop of a node, with threads or in the simulator.

pub(crate) mod backlog;
mod force_new_cluster;
pub(crate) mod lost_writes;
mod shutdown;
pub(crate) mod single_threaded;
mod start;

/// The way in which a node stops.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The other members notice after an election timeout.
    Halt,
    /// It first tries to hand over leadership.
    Graceful,
    /// Like `Graceful`, but threads that are still busy remain until the process exits.
    BeforeExit,
}
