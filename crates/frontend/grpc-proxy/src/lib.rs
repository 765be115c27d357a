//! The proxy of `quorate grpc-proxy`: serves many clients with few requests and watches at the cluster.
//!
//! Two state machines without I/O contain the decisions: [`WatchHub`] joins the watches of clients, and [`RangeCache`] keeps
//! the responses to serializable reads. The other modules connect them with the network. Calls that need neither are
//! forwarded as they are.
//!
//! [`Proxy`] is the shared state. [`serve_all`] runs it behind the transport of members, so that clients meet the same limits
//! in both. Everything that a client makes the proxy hold is charged to its connection ([`admission::memory`]).

mod namespace;
pub mod range_cache;
pub mod watch_hub;

mod messages;
mod turns;
mod upstream;

mod forward;
mod kv;
mod leases;
mod members;
mod unary;
mod watch_memory;
mod watch_stream;
mod watches;

mod methods;
mod outage;
mod pages;
mod proxy;
mod route;
mod serve;

pub use members::Registration;
pub use proxy::{Connections, Options, Proxy};
pub use range_cache::RangeCache;
pub use serve::{Content, Listener, Resources, serve, serve_all};
pub use watch_hub::WatchHub;
