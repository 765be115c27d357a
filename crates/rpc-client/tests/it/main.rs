//! Tests of the client with fake servers that fail on request.

mod calls;
#[cfg(feature = "discovery")]
mod discovery;
mod failover;
mod late_frames;
mod proxies;
mod server;
mod streams;
