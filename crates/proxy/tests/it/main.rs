//! Properties of the proxy's state machines.

mod cache;
mod cluster;
mod watches;
