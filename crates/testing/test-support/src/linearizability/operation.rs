//! Operations on a register, as clients observe them.

use std::fmt;

/// Request. Values are numbers. Each should be written only once, so that a read identifies its write.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Call {
    /// Reads the value.
    Get,
    /// Writes a value.
    Put(u64),
    /// Compare-and-swap: writes the second value if the current one equals the first. `None` means that the key does
    /// not exist.
    CompareAndSwap(Option<u64>, u64),
    /// Deletes the key.
    Delete,
}

/// Response to a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Response {
    /// To a get: the value.
    Value(Option<u64>),
    /// To a put.
    Done,
    /// To a put that requested it: the previous value.
    Previous(Option<u64>),
    /// To a compare-and-swap: whether it succeeded.
    Swapped(bool),
    /// To a failed compare-and-swap that returns the current value.
    Found(Option<u64>),
    /// To a delete: whether the key existed.
    Deleted(bool),
}

/// Operation of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// Client that made the request.
    pub client: u64,
    /// Key concerned.
    pub key: String,
    /// Request.
    pub call: Call,
    /// Time of the call, or a later time.
    pub began: u64,
    /// Time of the response, or an earlier time, and the response. `None` if the outcome is unknown: the operation may
    /// have taken effect at any time after its call, or not at all. Definitely rejected requests do not belong in a
    /// history.
    pub ended: Option<(u64, Response)>,
}

impl Call {
    /// Returns the next state if the response is possible in this state, and `None` otherwise. Without a response,
    /// every outcome is possible.
    pub fn step(self, state: Option<u64>, response: Option<Response>) -> Option<Option<u64>> {
        let (next, fits) = match (self, response) {
            (Call::Get, Some(Response::Value(seen))) => (state, seen == state),
            (Call::Get, None) => (state, true),
            (Call::Put(value), Some(Response::Previous(before))) => (Some(value), before == state),
            (Call::Put(value), Some(Response::Done) | None) => (Some(value), true),
            (Call::CompareAndSwap(from, to), response) => {
                let swaps = state == from;
                let next = if swaps { Some(to) } else { state };
                let fits = match response {
                    Some(Response::Swapped(swapped)) => swapped == swaps,
                    Some(Response::Found(found)) => !swaps && found == state,
                    None => true,
                    Some(_) => false,
                };
                (next, fits)
            }
            (Call::Delete, Some(Response::Deleted(deleted))) => (None, deleted == state.is_some()),
            (Call::Delete, Some(Response::Done) | None) => (None, true),
            _ => (state, false),
        };
        fits.then_some(next)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operation {
            client,
            key,
            call,
            began,
            ended,
        } = self;
        match ended {
            Some((ended, response)) => {
                write!(
                    f,
                    "{began:>12} to {ended:>12} client {client} {key}: {call:?} {response:?}"
                )
            }
            None => write!(f, "{began:>12} to            ? client {client} {key}: {call:?}"),
        }
    }
}
