//! The watch hub delivers every committed change to the streams that watch its key: in order, exactly once, and in
//! whole revisions. Unsynced watchers catch up from memory or from the store's history.
//!
//! The crate knows nothing of sockets, users, threads or clocks. A gateway owns the streams, a thread of the node calls
//! [`Hub::tick`] with the time, and wake-ups use [`std::task::Waker`].
//!
//! [`Hub::publish`] takes the changes of a commit. [`Hub::open`] returns the two ends of a stream: a [`WatchSender`]
//! for the client's requests, and a [`WatchReceiver`] for the responses.

mod catch_up;
mod error;
mod fragment;
mod hub;
mod index;
mod invariants;
mod options;
mod progress;
mod queue;
mod requests;
mod response;
mod ring;
mod state;
mod stats;
mod stream;
mod sync;
mod watcher;

#[cfg(all(test, feature = "shuttle"))]
mod shuttle_tests;

pub use error::Error;
pub use hub::Hub;
pub use options::{Options, StreamOptions};
pub use response::{EncodedEvents, Response};
pub use stats::Stats;
pub use stream::{WatchReceiver, WatchSender};

/// Watch id of responses that do not belong to a single watcher.
pub const NO_WATCH: i64 = -1;
