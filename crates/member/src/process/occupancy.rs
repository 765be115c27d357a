//! Differences between a member that runs alone in its process and one that another program runs.

use crate::process::signal::Signals;
use std::io;
use tokio::sync::oneshot;

/// Describes who is in charge of a member, and how it is stopped.
pub enum Occupancy {
    /// The process runs one member. SIGINT and SIGTERM stop it.
    Alone,
    /// Another program is in charge of the member: one that embeds it, or `quorate dev`.
    Shared {
        /// Stops this member.
        stop: oneshot::Receiver<()>,
    },
}

/// Length of the raft log's segments in a member of another program: a throwaway cluster should not take 500 MB of disk.
const SHARED_SEGMENT_BYTES: u64 = 8_000_000;

impl Occupancy {
    /// Returns whether another program is in charge of the member.
    pub(crate) fn is_shared(&self) -> bool {
        matches!(self, Occupancy::Shared { .. })
    }

    /// Keeps the raft log small in a member of another program.
    pub(crate) fn adapt_log(&self, options: &mut wal::Options) {
        if self.is_shared() {
            options.segment_bytes = SHARED_SEGMENT_BYTES;
        }
    }

    /// Completes when a member must stop before it is ready. Signals still have their default action then.
    pub(crate) async fn stopped_early(&mut self) {
        match self {
            Occupancy::Alone => std::future::pending().await,
            // A dropped sender also means stop.
            Occupancy::Shared { stop } => _ = stop.await,
        }
    }

    /// Begins to catch signals if they stop this member. The future completes at the request to stop, with its signal.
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
}
