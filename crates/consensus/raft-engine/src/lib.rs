#![doc = include_str!("../README.md")]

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

pub use bugs::{DelayBug, EngineBug, LearnerBug, LogLossBug, RoundTripBug};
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
pub use observer::{EntryRange, LeaderChange, LogWrite, Observer};
pub use options::{Bootstrap, Member, Options};
pub use state_machine::{AppliedPosition, CommittedEntry, ConfChangeResult, StateMachine};
pub use status::{PeerStatus, Replication, Role, Status};
pub use transport::{Checkpoint, Transport};
