//! Restores, verifies and prunes a continuous backup.
//!
//! A restore returns the requested state or an error. It returns an earlier state only if the request accepts the loss.
//! [`select`] and [`shortfall`] are pure. [`restore`] and [`verify`] read through an [`crate::Reader`], and apply the
//! log with the state machine of the members. The restorable ranges come from
//! [`crate::TimelineObjects::restorable_ranges`].

mod bugs;
mod context;
mod continuity;
mod error;
mod inventory;
mod member_store;
mod prune;
mod replay;
mod run;
mod select;
mod users;
mod verify;

pub use crate::{Point, format_time};
pub use bugs::{MarkBug, MemberStoreBug, RangeBug, RestoreBug, UsersBug};
pub use context::{Context, Event};
pub use error::{Error, Result};
pub use prune::{expired, whole_timeline};
pub use replay::Replay;
pub use run::restore;
pub use select::{Request, Shortfall, select, select_in, shortfall};
pub use users::{Users, newest_users};
pub use verify::{Depth, Verified, verify};
