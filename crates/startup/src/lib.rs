//! The start of a member, and the decision which members share its history.
//!
//! A member's flags are only hints about where to ask. They are stale after any growth, restore or replacement. The
//! member's role follows from its data directory, and from the members that have data.
//!
//! ```text
//!   data directory ─┐                 ┌─▶ repair, ask peers, restore the backup, wait ─▶ new facts
//!   settings ───────┼─▶ next_step ────┼─▶ stop, with the command to run
//!   peers' answers ─┘                 └─▶ run: restart, force, promote, found or join ─▶ Supervisor
//! ```
//!
//! [`start`] is the only way in. It collects facts, asks the pure function `plan::next_step`, and carries the step out.
//! Its result has the identity of the member, and a [`Supervisor`] for the time in which it runs. The supervisor compares
//! the member's history with that of each peer, admits only those that share it, and stops the member if another history
//! has replaced its own. Neither uses sockets, so the simulator runs both ([`Environment`], [`Network`], [`Node`]).
//!
//! | module | job |
//! | --- | --- |
//! | `plan` | the decisions of a start, without I/O |
//! | `start` | carries these decisions out |
//! | `history` | what a member reports about its history, and which of two histories yields |
//! | [`founding`] | the ID of a cluster's founding, and the members' agreement on it |
//! | [`data_dir`] | the owner of a data directory, the import from etcd, and members created from a snapshot |
//! | [`engines`] | snapshots for members with another storage engine, and the conversion of a store |
//! | [`repair`] | the replacement of a corrupt store or log |
//! | `files` | the names in a data directory, and all durable changes of them |

mod bugs;
pub mod data_dir;
mod divergence;
pub mod engines;
mod environment;
mod error;
mod fault;
mod files;
pub mod founding;
mod plan;
pub mod repair;
mod settings;
mod start;
mod startup_state;
mod supervisor;

pub use bugs::{AuthorityBug, LinkBug, PromotionBug, StartBug, YieldBug};
pub use divergence::has_had_quorum_with;
pub use divergence::{Profile, Promotion, Rivals, Side, keep_history};
pub use environment::{
    Activity, Addition, Answer, Environment, Fetched, Network, NewReplica, Node, NodeView, Restored,
};
pub use error::{Error, Refusal};
pub use fault::{Cause, CauseBug, Fault};
pub use plan::ForceFlagBug;
pub use settings::{Initial, Settings};
pub use start::force_request::{ForceBug, request_force};
pub use start::{Started, begin_repair, start};
pub use startup_state::{Caller, StartupState};
pub use supervisor::InitialMembersBug;
pub use supervisor::{PromotionMarks, Supervisor, VoterSurvey};
