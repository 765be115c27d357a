//! Ownership of a data directory: the import from etcd, and the way back.
//!
//! etcd and Quorate share the Raft log, but each keeps the applied state in files of its own. If both could start on a
//! directory, each would miss the other's writes. One file decides between them, `member/snap/db`:
//!
//! | `member/snap/db` | store | owner |
//! | --- | --- | --- |
//! | a placeholder, which etcd cannot open | any | Quorate |
//! | missing, and the `marker` stops etcd | any | Quorate |
//! | a database | none | etcd |
//! | a database | exists | the program that wrote to the log last |
//!
//! [`DataDir::take_over`] and [`DataDir::revert`] first make the new state durable beside the old one. One rename of
//! that file then changes the owner, and only after it is the old state removed. The last row is the state after a crash
//! next to that rename. Versions without the placeholder leave it too.
//!
//! [`DataDir::open`] makes all decisions and changes nothing. Every change goes through [`Disk`], so that tests can
//! crash after each one.
//!
//! [`NewMember`] creates a store and a log from a snapshot. With [`Staging`], a member does that for itself at its start.

mod accepted_loss;
mod etcd_members;
pub mod handoff;
mod import;
pub(crate) mod log;
mod marker;
pub(crate) mod new_member;
pub(crate) mod open;
mod owner;
pub(crate) mod placeholder;
mod progress;
mod revert;
mod root_password;
mod staging;
pub(crate) mod store;
pub(crate) mod take_over;
mod voters;

pub use crate::bugs::DataDirBug;
pub use crate::files::disk::{Disk, Step};
pub use crate::files::error::{Error, Result};
pub use crate::files::layout::current_store;
pub use accepted_loss::{AcceptedLoss, ConsentBug};
pub use import::import_received_snapshot;
pub use marker::MarkerBug;
pub use new_member::{NewMember, NextRevision, awaits_raise};
pub use open::{DataDir, Options};
pub use placeholder::{Identity, create_for_restore};
pub use progress::log_progress;
pub use root_password::{request_root_password, take_root_password};
pub use staging::{Staging, StagingBug};
pub use store::{StoreOpener, entries_after_store};
pub use take_over::Owned;
pub use voters::KnownMembers;
