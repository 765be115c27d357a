//! One account for all memory that clients make this member hold: requests while they arrive and are handled, data read
//! from the store for a response, conversions between JSON and protobuf, and responses until the client has received them.
//!
//! Each connection charges its bytes to its own [`ConnectionMemory`], which takes memory from the server's
//! [`MemoryAccount`] in steps. Small requests and responses therefore never touch memory shared between threads. When
//! the account runs short, `policy` decides: the client that uses most loses the connection that has not read
//! for longest, or the new request is rejected with `too many requests`. Reads and watches wait instead (`waiting`),
//! and so do some large requests (`uploads`).
//!
//! # Why one account
//!
//! With a separate limit for each kind of request, a single client that doesn't read its responses could use it up and lock
//! out all the others. A per-connection limit would fail the large responses of well-behaved clients, and an attacker would
//! just open more connections. All clients therefore share one account, `client-memory-bytes`.
//!
//! # Exceeding the limit
//!
//! Open calls such as watches may fill the account, so a quarter of the limit is always left on top of them for data. A
//! small message on an open stream, such as a renewal, may exceed the limit further than a new call, because rejecting it
//! would end the stream. Watch queues may fill half of the account. Beyond that, a stream gets one response at a time, and
//! its watchers continue from the history.
//!
//! An evicted connection's bytes are handed over immediately, because a read can't wait for another task on its own thread.
//! They are only freed when that task runs, so a request also fails if open and evicted connections together would hold
//! more than twice the limit, or if the limit is exceeded by more than 8 MiB that evicted connections still hold.
//!
//! So that small requests never take the account's lock, a connection may use 24 KiB without being charged. It can raise
//! that to 128 KiB by borrowing from a pool, which is a quarter the size of the limit and at least 16 MiB.
//!
//! # Stalled connections
//!
//! A connection has stalled after three seconds without progress. Time in which the member's own thread didn't run doesn't
//! count. A request doesn't count as stalled while it grows by 64 KiB per second, or for ten seconds after it is complete,
//! because its client is then waiting for the member.
//!
//! All clients behind one proxy count as a single client, and so do all addresses in one IPv6 /64 network, since a client
//! can usually choose among them. Compressed requests are charged at their decompressed size.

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
