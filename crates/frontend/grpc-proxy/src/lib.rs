//! The proxy of `quorate grpc-proxy`: serves many clients with few requests and watches at the cluster.
//!
//! Two state machines without I/O contain the decisions: [`WatchHub`] joins the watches of clients, and [`RangeCache`] keeps
//! the responses to serializable reads. The other modules connect them with the network. Calls that need neither are
//! forwarded as they are.
//!
//! [`Proxy`] is the shared state, and [`serve`] handles the connections of a listener.

mod namespace;
pub mod range_cache;
pub mod watch_hub;

mod upstream;

mod forward;
mod kv;
mod members;
mod watches;

mod methods;
mod pages;
mod proxy;
mod serve;

pub use members::Registration;
pub use proxy::{Connections, Options, Proxy};
pub use range_cache::RangeCache;
pub use serve::{Content, serve};
pub use watch_hub::WatchHub;
