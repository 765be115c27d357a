//! Exhaustive model of the rules by which followers commit and read in one round trip.
//!
//! The model shares no code with the product. It checks the rules, and the simulator checks their implementation.
//!
//! ```text
//! cargo test -p raft-model                                   # small worlds and seeded bugs
//! cargo test -p raft-model --test bugs -- --nocapture        # prints a counterexample for each bug
//! cargo run -p raft-model --example search                   # large worlds: five CPU minutes
//! cargo run -p raft-model --example search -- large-reads    # only these worlds
//! ```
//!
//! # Rules
//!
//! | module | rules |
//! | --- | --- |
//! | `raft` | Raft as in raft-rs 0.7. A leader sends entries before its sync. Changes take effect when they are applied |
//! | `grants` | A leader grants its durable index to *partners*: voters that are a quorum with it. They commit after their sync |
//! | `reads` | The read index H is the maximum of the commit index and all grants. Partners are answered at once. With four or more voters, the reader collects term answers. All other reads wait for heartbeats |
//! | `leases` | A renewal looks for revocations up to H |
//!
//! Messages are lost, late, repeated and reordered. A leader can step down within its term. A crash loses unsynced
//! entries and snapshots, grants and reads, and lowers the commit index.
//!
//! Three conditions are easy to miss, and each has a [`Bug`] that shows why it is needed:
//!
//! - After a crash, the commit index covers the last configuration change but one in the log. Plain Raft needs this too.
//! - A conditional answer counts the leader and the reader only if the leader's configuration has them as voters.
//! - A leader renews leases only after it has committed an entry of its term.
//!
//! A search checks each [`Invariant`] in every state of a [`World`], and must reach each [`Goal`] of that world.
//!
//! # Abstractions
//!
//! - **The network is a summary of all that was sent:** each leader's log and snapshot, and the highest grant and
//!   acknowledgement of each member and term. Any lower value can arrive too. A grant that a follower remembers is the
//!   same as one that arrives late in the same term.
//! - **A member can learn of any commit** for which it has the entries. This covers appends, heartbeats and the commit
//!   index in votes. It learns only when that has an effect: for an election, for a read, or with a second change.
//! - **An election is one step,** and a term is durable at once. A failed election only silences members, as lost
//!   messages do.
//! - **Echoes and term answers are sets** of the members whose term was low enough when the question was sent.
//! - **One read is observed at a time.** Other reads appear as late requests, whose answers are grants.
//! - **Only changes are applied.** Reads and renewals are judged by commit indexes, which bound the applied ones. A new
//!   leader looks for a pending change in its log, which permits more than the assumption that there is one.
//! - **A removed member keeps running,** which includes the case that it falls silent.
//! - **Every world begins with a leader** that has committed an entry of its term.
//! - **States are compared by a hash of 64 bits,** which ignores the names of interchangeable members.
//!
//! # Not modelled
//!
//! Liveness, clocks, and the expiry of leases. The leader lease is assumed to end before the next election. Threads
//! within a member, such as the order of publishing H and sending a grant. Pre-votes and leadership transfers, which only
//! decide when an election happens. Leaders of older versions, except as leaders that choose not to grant. The encoding
//! of messages, damaged disks, repairs, and forced new clusters.

mod bug;
mod configuration;
mod grants;
mod leases;
mod log;
mod properties;
mod raft;
mod reads;
mod search;
mod state;
mod world;
pub mod worlds;

pub use bug::Bug;
pub use configuration::{Change, Configuration};
pub use properties::Invariant;
pub use world::{Goal, World};
