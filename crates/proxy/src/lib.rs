//! The proxy of `quorate grpc-proxy`: serves many clients with few requests and watches at the cluster. [`commands`]
//! starts it, and has the TCP proxy of `quorate gateway`.
//!
//! Two state machines without I/O contain the decisions: [`WatchHub`] joins the watches of clients, and [`RangeCache`] keeps
//! the responses to serializable reads. The other modules connect them with the network. Keep-alives follow the
//! proxy from member to member, and other calls are forwarded as they are.
//!
//! `Proxy` is the shared state. `serve_all` runs it behind the transport of members, so that clients meet the same limits
//! in both. Everything that a client makes the proxy hold is charged to its connection ([`admission::memory`]).

mod call;
pub mod commands;
mod keep_alives;
mod liveness;
mod namespace;
mod pages;
mod proxy;
pub mod range_cache;
mod route;
mod serve;
mod services;
mod upstream;
pub mod watch_hub;
mod watches;

pub(crate) use proxy::{Connections, Options, Proxy};
pub use range_cache::RangeCache;
pub(crate) use serve::{Content, Listener, Resources, serve_all};
pub(crate) use services::members::Registration;
pub use watch_hub::WatchHub;
