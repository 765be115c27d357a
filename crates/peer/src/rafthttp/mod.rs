//! etcd's protocol between members, so that members running etcd and Quorate can form one cluster.
//!
//! The module translates raft messages, but it does not interpret requests in the log, and it knows neither the store nor
//! certificates. Connections come from `peer`, and snapshots are converted by [`Databases`].
//!
//! etcd's members talk HTTP/1.1 on their peer URLs. The *receiver* of messages opens two endless responses: one for
//! appends, one for everything else. A member that cannot be reached this way gets single requests. Members that run
//! Quorate use the protocol of `peer` among themselves, and [`Peers`] decides for each member which of the two to use
//! (`calls.rs`). It is what the node knows as `node::Peers` and as its Raft transport.
//!
//! The codec has no I/O: [`stream`], [`snapshot_body`], [`headers`], [`message`]. [`guard`] rejects every message that
//! would stop an etcd.

mod calls;
mod client;
mod codec;
mod databases;
mod handler;
mod peers;
mod receive;
mod remote_member;
mod requests;
mod send;
mod shared;
mod snapshot;

pub use codec::{guard, headers, message, read_context, snapshot_body, stream, translate};
pub use databases::{DatabaseWriter, Databases, Export};
pub use peers::{MixedOptions, Peers};
pub use remote_member::{SUPPORTED_ETCD, is_supported};
