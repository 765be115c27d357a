//! The founding ID: a random number that separates clusters with equal cluster and member IDs.
//!
//! etcd computes its IDs from the flags. Members that start without their disks, restored members and a member with
//! `--force-new-cluster` therefore have the IDs of the previous cluster, but another history. Raft would merge the two
//! logs, or replace one by the other. Each such start is a *founding*, and gets an ID of its own. Members exchange raft
//! messages, snapshots and forwarded requests only if their [`Stage`]s are equal.
//!
//! # Why the ID is not in the log
//!
//! An ID in the log would come too late: the first append already mixes two logs. Members that run etcd or an earlier
//! Quorate would also lose it when they apply the entry or send a snapshot. So each member has its [`Record`] in a
//! [file](mod@file) that those programs ignore, and the members agree on the ID outside raft.
//!
//! # Agreement
//!
//! Members send each other their [`Status`], and [`Founder`] runs single-decree Paxos on these. Two IDs for one history
//! would stop healthy members, so a simpler rule such as "the first member chooses" is not enough with crashes.
//!
//! - An empty cluster needs all of its initial members, and a restored one a majority. It exchanges no raft message
//!   before that. Empty members that have heard from a member with data do not take part.
//! - A cluster with a history but without an ID keeps running, and gets one when all its members take part. A majority
//!   would not be enough, because its members can change.
//!
//! # Members that come later
//!
//! Each data directory has a random number, and a member with the ID records the numbers of the others. A member without
//! the ID gets it only if its directory is the recorded one, or if none is recorded and its state fits the cluster's
//! list of members. See `Status::relation`.
//!
//! # Limits
//!
//! - etcd and earlier versions of Quorate send no stage, and are accepted. Otherwise no rollback would be possible.
//! - Two foundings that both lack an ID cannot be distinguished.

mod agreement;
mod bugs;
pub mod file;
mod founder;
mod record;
mod seeds;
mod status;

pub use bugs::FoundingBug;
pub use founder::{Founder, LISTEN_TIME, Quorum, View};
pub use record::{Ballot, EMPTY_REVISION, FoundingId, Proposal, Record, Stage, Start};
pub use seeds::{Candidate, SeedBug, Seeds};
pub use status::Status;
pub(crate) use status::{Relation, is_outvoted};
