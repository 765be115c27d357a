//! Drives the `raft` crate: replicates one log of opaque bytes, stores it in a [`wal`], applies it in order to a
//! [`StateMachine`], and exchanges messages with other members through a [`Transport`].
//!
//! The engine does not interpret the bytes and depends neither on sockets nor on tokio. Callers submit proposals, read
//! requests and peer messages through a [`Handle`] that never blocks. Three threads do the rest:
//!
//! ```text
//! Handle ─▶ event queue ─▶ raft ──messages──▶ Transport
//!                          │ ▲ │
//!                   writes │ │ │ committed entries, reads
//!                          ▼ │ ▼
//!                  raft-log ─┘ raft-apply ─▶ StateMachine
//!                  append, sync              one group, one batch
//! ```
//!
//! The raft thread waits only for its event queue, so ticks and heartbeats continue while a disk is slow. Each thread
//! takes everything that was queued while it was busy, so batches grow with the load.
//!
//! Order of durability:
//! - **An entry**: sent to followers and queued for the log at once. Acknowledged to the leader, or counted by the
//!   leader, after the log's sync. Applied after that. A vote is sent after its sync.
//! - **The state**: at any time after the entries in it. The log is released only up to [`StateMachine::durable`]; a
//!   restart replays from there. If the state is beyond the end of the log, the log was lost, and the engine refuses to
//!   start.
//! - **A snapshot from the leader**: its files are synced in the directory that received them, then moved to
//!   `install-TERM-INDEX`. Then the log is reset to the snapshot's index, then the leader gets its acknowledgement,
//!   then the state machine installs the files. After a crash in between, the log's snapshot marker leads to the files
//!   and the installation is finished. Files without a marker are removed.
//!
//! After a failed write or sync, an error of the state machine, or a panic, the engine sends, writes, applies and
//! acknowledges nothing more, and calls `on_fault`.
//!
//! Memory is bounded: queued requests by the options, unapplied entries by [`consensus`], entries kept for followers by
//! `log_retain_entries` and `log_retain_bytes`.

mod engine;
mod handle;
mod state_machine;
mod transport;

mod error;
mod observer;
mod options;
mod status;

mod applier;
mod event_queue;
mod log_reader;
mod log_writer;
mod queue;
mod raft_loop;
mod shared;
mod single_threaded;
mod sync;
mod waiter;

mod change;
mod configuration;
pub mod consensus;
mod message;

mod directory;
mod logger;
pub mod wire;

#[cfg(all(test, feature = "shuttle"))]
mod shuttle_tests;

pub use change::{ChangeKind, ConfChange, ConfChangeStep, Transition};
pub use configuration::{Configuration, InvalidConfChange};
pub use engine::{Engine, EngineParts, is_uninitialized};
pub use error::{Error, Fault, MachineError, ProposeError, ReadError, StepError, TransferError};
pub use handle::{Handle, ReadCallback, TransferCallback};
pub use message::{MessageKind, PeerMessage};
pub use observer::{EntryRange, LeaderChange, LogWrite, Observer};
pub use options::{Bootstrap, Member, Options};
pub use single_threaded::SingleThreadedEngine;
pub use state_machine::{AppliedPosition, CommittedEntry, ConfChangeResult, StateMachine};
pub use status::{PeerStatus, Replication, Role, Status};
pub use transport::{Checkpoint, Transport};
