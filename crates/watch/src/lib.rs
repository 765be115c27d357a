#![doc = include_str!("../README.md")]
//!
//! # Streams and watchers
//!
//! A client opens a stream with [`Hub::open`], which returns its two ends: a [`WatchSender`] for the client's requests,
//! and a [`WatchReceiver`] for the responses. On it the client creates any number of watchers. A watcher is a range of
//! keys and a position: the next revision that it has to see. The hub's only job is to move each position forward, and
//! to queue the matching events on the way.
//!
//! The apply thread calls [`Hub::publish`] after each commit. All writes of the member wait for that thread, so it must
//! never wait for a client or read the disk. The states of a watcher follow from this rule:
//!
//! ```text
//!  created at the                 created at an
//!  newest revision                old revision
//!        |                              |
//!        v         has caught up        v
//!     Synced  <-------------------  Unsynced <--> CatchingUp
//!        |                              ^
//!        | its queue is full            | the client has read
//!        +--------->  Blocked  ---------+
//! ```
//!
//! * A **synced** watcher is in an index of ranges (`state/index.rs`). `publish` looks up each changed key there, so its cost
//!   depends on the watchers of that key and not on all watchers. Watchers that get the same events share one encoding.
//! * The queue of a stream is bounded. If it is full, the watcher leaves the index and is **blocked**. It keeps only its
//!   position: the events that it misses are in the store's history anyway. A client that stops reading therefore costs
//!   a fixed amount of memory, and loses nothing.
//! * An **unsynced** watcher is served by [`Hub::tick`] on another thread. It reads the history once for all watchers
//!   that wait (`catch_up/mod.rs`): from a ring of the newest revisions, or from the store.
//!
//! A revision that changes many keys of many watchers makes them unsynced, because the apply thread must not visit every
//! pair of a key and a watcher (`state/deliver.rs`).
//!
//! A revision that is too large to hold in memory, such as the deletion of a million keys, stays in the store. The
//! watchers that it may affect become unsynced too (`state/large.rs`). Those with too many events get a reference to it,
//! and each client then reads it at its own pace.
//!
//! # Exactly once
//!
//! Only one of the two paths serves a watcher at a time, and both advance the same position. A watcher enters the index
//! under the lock that `publish` holds, and only if its position is right after the last published revision. A commit
//! that arrives during a catch-up leaves the watcher unsynced for another pass. So no revision is skipped or sent twice.
//!
//! The history is not kept for ever. If a compaction passes the position of a watcher, the hub asks the store whether any
//! compacted change was in its range (`catch_up/pass.rs`). If the store proves that none was, the watcher continues after the
//! compacted revision. Otherwise the hub cancels it and names that revision, and the client has to list its keys again.
//! It also cancels a watcher with `prev_kv` whose next event has lost its previous version to the compaction.
//!
//! # Headers
//!
//! Clients resume from the revision in a header: jetcd from that of `created`, and Node's etcd3 from that of every response
//! except a cancellation, even of a rejection. So a header is a position. All events of its watcher up to that revision
//! are in this response or an earlier one. A watcher that is behind is confirmed at once, with the revision before its
//! start. The fragments of a response share one header, because Go's client keeps the first one for the joined response.
//!
//! # Progress
//!
//! A progress response says "you have seen everything up to revision R". Kubernetes serves reads from its cache on that
//! promise. Such responses share the queue with the events, so they cannot overtake them. A stream with a watcher that
//! is not synced gets it later, because the statement would be false for that watcher.
//!
//! Watchers with `progress_notify` also get one after each compaction. A client that reconnects then resumes from a
//! revision that still exists, however long its keys have been idle.

mod audience;
mod bugs;
mod catch_up;
mod error;
mod hub;
mod options;
#[cfg(all(test, feature = "shuttle"))]
mod shuttle_tests;
mod state;
mod stats;
mod stream;
mod sync;

pub use bugs::WatchBug;
pub use error::Error;
pub use hub::Hub;
pub use options::{Options, StreamOptions};
pub use stats::Stats;
pub use stream::queue::{Delivery, QueueMemory};
pub use stream::response::{EncodedEvents, NO_WATCH, Response};
pub use stream::stored::{StoredResponse, StoredSize};
pub use stream::{WatchReceiver, WatchSender};
