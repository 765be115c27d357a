//! The replicated state machine: applies committed commands to keys, leases, users, members and alarms. Each batch of
//! commands is written at once, together with the applied index. Also contains the checks that need no state and run
//! before a command is proposed ([`validate`], [`quota`]).
//!
//! Deterministic: the result of a command depends only on the state and the command. Uses neither raft nor clocks, and
//! applying a command does no I/O except reading the store and writing its batch.
//!
//! [`auth`] has the users, roles and tokens, [`membership`] the member list, and [`lineage`] the evidence that shows whether
//! two copies of the data have diverged.
//!
//! Start with [`StateMachine::apply`] and [`StateMachine::commit`]. Other threads read the [`AppliedState`].

mod alarms;
mod applied_state;
pub mod auth;
pub mod changes;
mod entry;
mod error;
pub mod lineage;
pub mod membership;
mod meta;
mod prefetch;
pub mod quota;
mod state_machine;
mod terms;
pub mod txn;
pub mod txn_cost;
pub mod validate;
mod write;

pub use alarms::Alarms;
pub use applied_state::{AppliedState, LeaseKeys};
pub use entry::decode_entry;
pub use error::Error;
pub use meta::ConsistentIndex;
pub use state_machine::{ApplyResult, Options, StateMachine, hidden_index, load_cluster, stores_checkpoints};
pub use terms::load_lineage;
pub use write::{ApplyStats, Client};
