//! What the program and its supervisor tell each other, as lines of JSON.

use rustix::time::{ClockId, clock_gettime};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A message to the supervisor. The methods of [`super::Job`] explain each.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Start(Vec<(String, String)>),
    Signal { number: i32, is_typed: bool },
    Stop { grace: Duration },
    Deadline { at: Duration, grace: Duration },
}

/// A message from the supervisor. See [`super::Event`].
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    Started,
    /// With the number of the error.
    NotStarted(i32),
    /// With the status from `wait`.
    Exited(i32),
    /// The command has ended by itself, and processes that it has left are being stopped.
    Leftovers,
    Overdue,
    Stuck,
    Gone,
}

pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).expect("messages contain no maps");
    line.push(b'\n');
    line
}

pub(super) fn decode<M: DeserializeOwned>(line: &str) -> Option<M> {
    serde_json::from_str(line).ok()
}

/// Reads a clock that both processes share. Unlike a time span, a deadline on it stays true if its message is delayed.
pub(crate) fn now() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}
