//! One account for all memory that clients make this member hold: requests while they arrive and are handled, data read
//! from the store for a response, conversions between JSON and protobuf, and responses until the client has received them.
//!
//! Each connection charges its bytes to its own [`ConnectionMemory`], which takes memory from the server's
//! [`MemoryAccount`] in steps. Small requests and responses therefore never touch memory shared between threads. When
//! the account runs short, `policy` decides: the client that uses most loses the connection that has not read
//! for longest, or the new request is rejected with `too many requests`. Reads and watches wait instead (`waiting`),
//! and so do some large requests (`uploads`).

mod account;
mod activity;
mod backlog;
mod charge;
mod connection;
mod headroom;
mod meter;
mod policy;
mod queue_charge;
mod uploads;
mod waiting;

pub use account::MemoryAccount;
pub use backlog::Backlog;
pub use charge::Charge;
pub use connection::{CallCharge, ConnectionMemory, FREE_BYTES, SMALL_BYTES, UNREAD_BYTES, Work};
pub use queue_charge::QueueCharge;
