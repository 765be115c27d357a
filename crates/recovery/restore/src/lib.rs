//! Restores, verifies and prunes a continuous backup.
//!
//! A restore returns the requested state or an error. It returns an earlier state only if the request accepts the loss.
//! [`select`] and [`shortfall`] are pure. [`restore`] and [`verify`] read through an [`archive::Reader`], and apply the
//! log with the state machine of the members. The restorable ranges come from
//! [`archive::TimelineObjects::restorable_ranges`].

mod continuity;
mod error;
mod inventory;
mod prune;
mod replay;
mod run;
mod select;
mod verify;

pub use archive::{Point, format_time};
pub use error::{Error, Result};
pub use prune::{expired, whole_timeline};
pub use replay::Replay;
pub use run::restore;
pub use select::{Request, Shortfall, select, select_in, shortfall};
pub use verify::{Depth, Verified, verify};

use archive::{Reader, SnapshotName, Timeline};
use backup::Steps;
use std::path::Path;
use std::sync::Arc;

/// The backup, and the means to restore it.
pub struct Context<'a> {
    /// The backup.
    pub reader: &'a Reader,
    /// Directory for temporary files.
    pub dir: &'a Path,
    /// Creates a temporary store.
    pub open_store: &'a dyn Fn(&Path) -> storage::Result<Arc<dyn storage::Backend>>,
    /// Shows the progress.
    pub progress: Steps,
    /// Receives events for the operator.
    pub report: &'a dyn Fn(Event),
}

/// An event for the operator.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// A base snapshot is being read.
    Snapshot(Timeline, SnapshotName),
    /// The work continues despite this problem.
    Problem(String),
}

seeded_bugs::declare! {
    /// Bugs that the model in this crate's tests must find.
    pub enum RestoreBug {
        /// A restore succeeds although the log ends at a gap.
        IgnoresGap,
        /// A time between two timelines restores the end of the first.
        IgnoresLaterTimeline,
        /// The newest timeline is used although it lacks the writes of an earlier one.
        TrustsNewestTimeline,
        /// A damaged object counts as one that never existed.
        ForgetsDamagedObject,
        /// A damaged snapshot ends the restore although an older one would do.
        NoFallback,
        /// An entry of a newer version is skipped.
        SkipsUnknownEntry,
        /// Entries with exactly the requested time are left out.
        StopsBeforeTime,
        /// The full check reads only the objects that a restore of the newest state needs.
        VerifiesOnlyNewest,
        /// A clock that is ahead expires history.
        PruneTrustsClock,
        /// Objects are deleted although the snapshot that replaces them is damaged.
        PruneTrustsBase,
        /// A timeline is removed although the newest one lacks its writes.
        RemovesUncontinuedTimeline,
        /// A timeline is removed although the newest one is damaged.
        RemovalTrustsSuccessor,
    }
}

seeded_bugs::declare! {
    /// Differences between the reported ranges and a restore, which this crate's tests must find.
    pub enum RangeBug {
        /// A time between two snapshots of the same state is refused.
        IgnoresIdleSnapshot,
        /// A target after the end of the backup gives its last state.
        AssumesIdleCluster,
    }
}

seeded_bugs::declare! {
    /// Bugs in the use of marks and checksums, which this crate's tests must find.
    pub enum MarkBug {
        /// A segment with the next index counts as the continuation of a state.
        JoinsAnyHistory,
        /// The timeline that began last is restored although another one was in use.
        IgnoresUse,
        /// The times of entries that were applied late count as those of the writes.
        TrustsLateTimes,
        /// The log counts as complete although claims show later entries.
        IgnoresClaims,
    }
}
