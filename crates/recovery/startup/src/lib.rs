//! The start of a member, and the decision which members share its history.
//!
//! A member's flags are only hints about where to ask. They are stale after any growth, restore or replacement. The
//! member's role follows from its data directory, and from the members that have data.
//!
//! ```text
//!   data directory ─┐                 ┌─▶ repair, ask peers, restore the backup, wait ─▶ new facts
//!   settings ───────┼─▶ next_step ────┼─▶ stop, with the command to run
//!   peers' answers ─┘                 └─▶ run: restart, force, found or join ─▶ Supervisor
//! ```
//!
//! [`start`] is the only way in. It collects facts, asks the pure function `plan::next_step`, and carries the step out.
//! Its result has the identity of the member, and a [`Supervisor`] for the time in which it runs. The supervisor compares
//! the member's history with that of each peer, admits only those that share it, and stops the member if another history
//! has a better claim. Neither uses sockets, so the simulator runs both ([`Environment`], [`Network`], [`Replica`]).
//!
//! | module | job |
//! | --- | --- |
//! | `plan` | the decisions of a start, without I/O |
//! | `history` | what a member reports about its history, and which of two histories yields |
//! | [`founding`] | the ID of a cluster's founding, and the members' agreement on it |
//! | [`data_dir`] | the owner of a data directory, the import from etcd, and members created from a snapshot |
//! | [`engines`] | snapshots for members with another storage engine, and the conversion of a store |
//! | [`repair`] | the replacement of a corrupt store or log |
//! | `files` | the names in a data directory, and all durable changes of them |

pub mod data_dir;
mod directory;
pub mod engines;
mod environment;
mod files;
pub mod founding;
mod history;
mod lobby;
mod plan;
pub mod repair;
mod repairs;
mod settings;
mod start;
mod supervisor;

pub use environment::{Activity, Answer, Environment, Fetched, Network, Replica, ReplicaView, Restored};
pub use history::Profile;
pub use lobby::{Caller, Lobby};
pub use repairs::begin_repair;
pub use settings::{Initial, Settings};
pub use start::{Error, Started, start};
pub use supervisor::Supervisor;

seeded_bugs::declare! {
    /// Bugs that the simulator must find when it runs with an operator.
    pub enum StartBug {
        /// An empty member takes its flags for the membership, and ignores the members that call it.
        FlagsAreMembership,
        /// A restore on start takes the flags for the membership, and ignores the members that the backup names.
        RestoreTrustsFlags,
        /// An empty member takes the ID that the cluster lists for its address, even if that ID was used.
        UsedIdReused,
        /// One member that has never met an ID suffices to take it for unused.
        OneWitnessSuffices,
        /// Members of one founding count as one history, whatever their logs contain.
        LineageNotCompared,
        /// Members that `--force-new-cluster` has removed continue.
        ForcedOutMembersContinue,
        /// A member that has yielded to another history forgets that when it restarts.
        YieldForgotten,
        /// A cluster that was founded while the real one was unreachable continues after they have met.
        UsurperContinues,
        /// Two members that were both forced to a new cluster continue.
        SiblingsContinue,
        /// A member that still has `--force-new-cluster` is never repaired.
        OldForceFlagPreventsRepair,
        /// A log that was cut back to its first entries counts as a restored one.
        CutLogLooksRestored,
        /// A log that was cut back to the time when its member was the only voter counts as complete.
        CutLogLooksAlone,
    }
}

/// Runs work that uses the disk, without keeping the other tasks of a runtime with several threads waiting.
fn blocking<T>(work: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Lets a runtime cancel this task if it has shut down during [`blocking`]. A timer would panic then.
async fn yield_after_blocking() {
    use tokio::runtime::{Handle, RuntimeFlavor};
    if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        tokio::task::yield_now().await;
    }
}
