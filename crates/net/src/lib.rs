//! Network code that several crates share: accepting connections, HTTP/1 requests, and TLS configurations. The callers
//! open the sockets, because each has its own rules for TLS.

mod accept;
pub mod http1;
#[cfg(unix)]
mod send_queue;
mod socket_memory;
pub mod tls;

pub use accept::{accept, recover};
#[cfg(unix)]
pub use send_queue::SendQueue;
pub use socket_memory::socket_memory;
