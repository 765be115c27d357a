//! Limits on what clients can make a server do. Knows neither the protocols nor the node.
//!
//! [`memory`] counts the bytes that each connection makes the server hold, and decides which client gives way.
//! [`client_limits`] counts the requests, bytes and watches of each client.

pub mod client_identity;
pub mod client_limits;
pub mod memory;
pub mod saturation;
