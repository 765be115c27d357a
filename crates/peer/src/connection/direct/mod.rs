//! The direct stream: raft messages to one member on a connection without HTTP/2.
//!
//! It begins as an HTTP/1.1 upgrade. Then the sender writes frames: a length (4 bytes, big endian) and a `RaftBatch`. The
//! receiver writes one byte each second, to show that it is alive. The gRPC stream stays open next to it. That one
//! carries rejections, and the messages until an upgrade succeeds.
//!
//! A member opens two such streams, so that heartbeats, votes and reads pass the entries in the buffers of the kernel and of
//! proxies. The receiver treats both alike.
//!
//! Priorities within one connection wouldn't help, because nothing can overtake bytes that are already in the kernel's
//! buffers.
//!
//! With tonic, hyper and h2, every Raft message would wake a runtime thread and pass through several tasks on both sides.
//! Here, the Raft loop writes a batch of up to 16 KiB itself if the socket is idle, without blocking. A task writes
//! everything else.
//!
//! The upgrade uses the same TLS settings and identity headers as gRPC. It fails with some proxies, and a peer also refuses
//! it until it has admitted the sender. The sender therefore keeps retrying, with a backoff of up to ten minutes.

pub(crate) mod receive;
pub(crate) mod send;
pub(crate) mod socket;
pub(crate) mod threads;
pub(crate) mod upgrade;

/// Path of the upgrade request.
pub(crate) const PATH: &str = "/quorate/raft";
/// Value of its `Upgrade` header.
pub(super) const PROTOCOL: &str = "quorate-raft/1";
/// Bytes before each batch.
const PREFIX_LEN: usize = 4;
