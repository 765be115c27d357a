#![doc = include_str!("../README.md")]
//!
//! # The way of a proposal
//!
//! A client writes `x` at follower B, and A leads in term 5:
//!
//! ```text
//!   B (follower)               A (leader)                       C (follower)
//!   propose(x) ──forward──▶    append x at index 9
//!   write, sync ◀──append──    write, sync       ──append──▶    write, sync
//!               ──ack─────▶    a majority has 9  ◀─ack──────
//!   apply 9     ◀─commit 9─    apply 9           ──commit 9─▶   apply 9
//! ```
//!
//! The three disks write at the same time. B answers its client when it has applied the entry itself, so the engine
//! returns no result: the state machine finds the caller by an ID in the bytes.
//!
//! A read needs no entry. The member asks the leader for its commit index, the leader confirms with a majority that it
//! still leads, and the read runs when that index is applied ([`Handle::read_index`]). Concurrent reads share one round.
//!
//! # Threads
//!
//! All decisions are in [`consensus`], a pure state machine: events in, effects out. The raft loop feeds it, and leaves
//! everything that can block to other threads:
//!
//! ```text
//! Handle ─▶ event queue ─▶ raft loop ──messages──▶ Transport
//!                          │ ▲ │
//!                   writes │ │ │ committed entries, reads
//!                          ▼ │ ▼
//!                  raft-log ─┘ raft-apply ─▶ StateMachine
//!                  append, sync              one group, one batch
//! ```
//!
//! Heartbeats therefore continue while a disk is slow. Each thread takes everything that was queued while it was busy, so
//! batches grow with the load and no timer delays a request. A caller that may block can write or apply a lone entry
//! itself ([`InlineWork`]). [`SingleThreadedEngine`] runs the same parts in a simulation.
//!
//! # When the leader fails
//!
//! Suppose that A dies just after B has forwarded `x`. B cannot simply send it to the next leader: C may have it already,
//! and it would be applied twice. But A may append it in term 5 only, and terms in the log never decrease. So B watches
//! the committed entries, and one of two things happens:
//!
//! ```text
//!   index    8      9          10
//!   either   5:w    5:x        6:empty     x has survived; B applies it as usual
//!   or       5:w    6:empty                x can never follow; B proposes it again
//! ```
//!
//! Within a term, sequence numbers let B resend what a broken connection has lost. Without such a proof, the engine never
//! guesses, and reports an [`UnknownOutcome`]. Reads change nothing, so they are simply repeated.
//!
//! The election begins as soon as the transport finds A's port closed ([`Handle::report_down`]), or else after one
//! election timeout. Members that still hear the leader ignore it, so one member's mistake deposes no leader.
//!
//! # When a disk is slow
//!
//! Members report the duration of their syncs and applies in their heartbeat responses. A leader hands over if another
//! member is much faster, or has a higher priority ([`HandoverReason`]). A follower that is far behind says so in its
//! [`Health`], so that its clients can go elsewhere.
//!
//! # When a follower is behind
//!
//! The leader keeps the last applied entries in memory (`log_retain_entries`, `log_retain_bytes`). A follower that needs
//! older ones gets a snapshot of the state. The entries written meanwhile stay in the log on disk, and the thread
//! `raft-log-read` reads them back until the follower has caught up. If the log has a retention limit, that thread
//! also serves followers that return, for as long as their entries are on disk.
//!
//! # Order of durability
//!
//! - **An entry**: sent to followers and queued for the log at once. Acknowledged to the leader, or counted by the
//!   leader, after the log's sync. Applied once a quorum has it. A vote is sent after its sync.
//! - **The state**: at any time after the entries in it are durable here. The state machine
//!   [holds](StateMachine::hold_writes) the writes of entries that are applied earlier.
//!   The log is released only up to [`StateMachine::durable`]; a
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
//! Memory is bounded: queued requests by the [`Tuning`], proposals in flight and unapplied entries by [`consensus`].

mod bugs;
pub mod consensus;
mod encoding;
mod engine;
mod error;
mod handle;
mod health;
mod observer;
mod options;
mod state_machine;
mod status;
mod transport;

pub use bugs::{
    BacklogBug, DelayBug, EngineBug, HandoverBug, LearnerBug, LogLossBug, NoticeBug, RoundTripBug,
};
pub use encoding::change::{ChangeKind, ConfChange, ConfChangeStep, Transition};
pub use encoding::configuration::{Configuration, InvalidConfChange};
pub use encoding::message::{MessageKind, PeerMessage};
pub use encoding::wire;
pub use engine::log_writer::snapshot_install_dir;
pub use engine::single_threaded::SingleThreadedEngine;
pub use engine::waiter::{ReadCallback, TransferCallback};
pub use engine::workers::InlineWork;
pub use engine::{Engine, EngineParts, is_uninitialized};
pub use error::{
    Error, Fault, MachineError, ProposeError, ReadError, StepError, TransferError, UnknownOutcome,
};
pub use handle::Handle;
pub use health::{DEFAULT_LEADER_PRIORITY, HandoverReason, Health};
pub use observer::Notice;
pub use observer::{EntryRange, LeaderChange, LogWrite, Observer};
pub use options::{Bootstrap, Member, Options, Tuning};
pub use state_machine::{AppliedPosition, CommittedEntry, ConfChangeResult, StateMachine};
pub use status::{PeerStatus, Replication, Role, Status};
pub use transport::{Checkpoint, Transport};
