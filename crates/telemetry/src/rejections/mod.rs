//! The one place that records rejections: of handshakes, logins, tokens and permissions. Start with [`Rejections`].
//!
//! Anyone can cause a rejection, so the log and the tables name only a few clients. A flood gives way to other clients and
//! never affects another [`Kind`]. Whatever is left out is counted. All items are internal to the server.
//!
//! The same rejection is logged once every five minutes, and every existing user appears in the log. Unusual names and keys
//! are percent-encoded, as in `'Jane%20Doe'`.

mod client;
mod dead_tokens;
mod log_limit;
mod recent;
mod recorder;

pub use client::{Kind, Port, Rejected, User, quote_key};
pub use recorder::{Logged, Rejections};
