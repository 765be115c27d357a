//! Replaces the corrupt store or log of a member with the data of another one. The member keeps its identity.
//!
//! The member stops, so to Raft it is down. It fetches a copy of another member's store, verifies it, and only then
//! moves its own files aside. Then it starts as after a crash. [`decide`] has the decisions, without I/O. [`Repair`]
//! carries them out, and records each [`Phase`] in the file `member/repair`, so that it continues after a crash. The
//! caller does the transfer.
//!
//! # A corrupt store
//!
//! A store has only committed entries, so that of any member will do if the log continues from it. The log, the term and
//! the vote stay. No quorum is needed.
//!
//! # A corrupt log
//!
//! The member may have forgotten votes, and entries that a leader still counts on. So the source first commits a new
//! entry, which needs a majority without this member, and sends a store that contains it. That makes the loss harmless:
//!
//! - An entry that this member has acknowledged is either before the new one in the log, or can never be committed.
//! - A candidate for which it has voted has an older log than that majority, so it cannot win any more. No leader of a
//!   later term existed either, because one of its voters would have rejected the new entry.
//!
//! The new log begins at that store, in its term, with the vote used up. A `ShortLog` can do without a quorum.

mod bugs;
pub mod decide;
mod diagnose;
mod error;
mod member_files;
mod procedure;
mod record;
mod short_log;

pub use bugs::{RepairBug, ShortLogBug};
pub use decide::{Damage, Part, Phase};
pub use diagnose::diagnose;
pub(crate) use diagnose::lost_history;
pub use error::{Error, Result};
pub use member_files::{MemberFiles, StoreOpener};
pub use procedure::{Repair, Request};
pub use record::Record;
pub(crate) use short_log::ShortLog;
