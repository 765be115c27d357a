//! Differences between a member that runs alone in its process and one of several members.

use crate::process::signal::Signals;
use std::io;
use tokio::sync::oneshot;

/// Describes whether other members run in the same process, and how this one is stopped.
pub enum Occupancy {
    /// The process runs one member. SIGINT and SIGTERM stop it.
    Alone,
    /// The process runs several members, as `quorate dev` does.
    Shared {
        /// Their number. They share the process's file descriptors.
        members: usize,
        /// Stops this member. Unlike a signal it neither drains connections nor transfers leadership, so that the other
        /// members notice the loss as they would notice a crash.
        stop: oneshot::Receiver<()>,
    },
}

/// Length of the raft log's segments where members share a process: a throwaway cluster should not take 500 MB of disk.
const SHARED_SEGMENT_BYTES: u64 = 8_000_000;

impl Occupancy {
    /// Members in the process.
    pub fn members(&self) -> usize {
        match self {
            Occupancy::Alone => 1,
            Occupancy::Shared { members, .. } => (*members).max(1),
        }
    }

    /// Returns whether other members run in the process.
    pub fn is_shared(&self) -> bool {
        matches!(self, Occupancy::Shared { .. })
    }

    /// Keeps the raft log small where members share a process.
    pub fn adapt_log(&self, options: &mut wal::Options) {
        if self.is_shared() {
            options.segment_bytes = SHARED_SEGMENT_BYTES;
        }
    }

    /// Completes when a member must stop before it is ready. Signals still have their default action then.
    pub async fn stopped_early(&mut self) {
        match self {
            Occupancy::Alone => std::future::pending().await,
            // A dropped sender also means stop.
            Occupancy::Shared { stop, .. } => _ = stop.await,
        }
    }

    /// Like [`Occupancy::watch`] and [`Stop::next`], for a member that may start again in this process.
    pub(crate) fn stop_request(&mut self) -> io::Result<impl Future<Output = Option<i32>>> {
        let signals = (!self.is_shared()).then(Signals::catch).transpose()?;
        Ok(async move {
            match signals {
                Some(mut signals) => Some(signals.next().await),
                None => {
                    self.stopped_early().await;
                    None
                }
            }
        })
    }

    /// Starts catching signals if they stop this member.
    pub fn watch(self) -> io::Result<Stop> {
        Ok(match self {
            Occupancy::Alone => Stop::Signal(Signals::catch()?),
            Occupancy::Shared { stop, .. } => Stop::Message(stop),
        })
    }
}

/// Source of the request to stop a member that is ready.
pub enum Stop {
    /// SIGINT or SIGTERM.
    Signal(Signals),
    /// The program that runs this member among others.
    Message(oneshot::Receiver<()>),
}

impl Stop {
    /// Waits for the request to stop. Returns the number of the signal, if it was one.
    pub async fn next(&mut self) -> Option<i32> {
        match self {
            Stop::Signal(signals) => Some(signals.next().await),
            Stop::Message(stop) => {
                _ = stop.await;
                None
            }
        }
    }
}
