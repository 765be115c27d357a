//! Network code that several crates share. The callers open the sockets, because each has its own rules for TLS.

mod accept;
pub mod http1;

pub use accept::{accept, recover};
