//! The promotion of a standby site, and its meaning for the members of the old history.
//!
//! A promotion is a forced founding that keeps the other replicas of the site. Those follow it with their data if
//! [`state_machine::lineage::compare`] finds nothing in their logs that the new history lacks. All other members stop.

use super::conflict::Conflict;
use super::file;
use super::profile::Profile;
use crate::PromotionBug;
use crate::files::{self, Disk, Layout};
use crate::founding::{FoundingId, Record, Stage};
use model::{MemberId, Revision};
use serde::{Deserialize, Serialize};
use state_machine::lineage::{Lineage, Relation};
use std::collections::BTreeSet;
use std::path::Path;
use support::seeded_bugs::seeded_bug;

/// A promotion that has begun: the file `member/promotion`. Each start continues it, until the log has its entries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Promotion {
    /// Number of the data directory.
    pub(crate) directory: u64,
    /// The founding that it leaves, and the new one.
    pub(crate) from: Stage,
    pub(crate) founding: FoundingId,
    pub(crate) replicas: BTreeSet<u64>,
    pub(crate) revision: i64,
}

impl Promotion {
    /// Reads the promotion of a member that [`start`](crate::start) has forced. Without one, it continues alone.
    pub fn load(data_dir: &Path) -> Result<Option<Promotion>, crate::Error> {
        Ok(Promotion::read(&Layout::new(data_dir, None))?)
    }

    /// Returns the other replicas that stay members.
    pub fn replicas(&self) -> impl Iterator<Item = MemberId> {
        self.replicas.iter().copied().map(MemberId)
    }

    /// Returns the lowest revision of the new history.
    pub fn revision(&self) -> Revision {
        Revision(self.revision)
    }

    pub(crate) fn read(layout: &Layout) -> files::Result<Option<Promotion>> {
        Ok(file::load(&layout.promotion())?.flatten())
    }

    pub(crate) fn store(&self, disk: &Disk, layout: &Layout) -> files::Result<()> {
        file::store(disk, &layout.promotion(), self)
    }

    /// Removes the file durably. A repetition would remove the members that have joined since.
    pub(crate) fn remove(disk: &Disk, layout: &Layout) -> files::Result<()> {
        if layout.promotion().exists() {
            disk.remove_file(&layout.promotion())?;
            disk.sync_dir(&layout.member)?;
        }
        Ok(())
    }

    /// Returns whether the promotion was meant for the member with this record.
    pub(crate) fn belongs_to(&self, record: &Record) -> bool {
        self.directory == record.directory
            && [self.from, Stage::Identified(self.founding)].contains(&record.stage)
    }
}

/// Returns whether the history of `child` has replaced that of `parent` through a promotion.
pub(crate) fn was_promoted_from(child: &Profile, parent: &Profile) -> bool {
    child.promoted().is_some() && child.was_forced_from(parent)
}

/// Returns whether the promoted history of `child` expects the member `parent` to follow it.
pub(crate) fn awaits(child: &Profile, parent: &Profile) -> bool {
    let (id, founding) = (parent.record().member, parent.record().stage.id());
    let branch = child.lineage().and_then(|lineage| lineage.ancestors.last());
    was_promoted_from(child, parent)
        && branch.is_some_and(|branch| branch.founding == founding.map(|id| id.0))
        && child.promoted().is_some_and(|replicas| replicas.contains(&id))
        && !child.has_removed(id)
}

/// Returns what a member must do if `other`, which responds at `url`, was promoted from its history.
pub(crate) fn judge(own: &Profile, url: &str, other: &Profile) -> Option<Conflict> {
    if !awaits(other, own) {
        let is_replaced = was_promoted_from(other, own) && !has_newer_users(own, other);
        return is_replaced.then(|| Conflict::Promoted(vec![url.to_owned()]));
    }
    // A replica that has only begun to follow lacks the terms to compare a log with.
    let lineage = other.lineage()?;
    (lineage.head > lineage.ancestors.last()?.index).then(|| Conflict::Follows(url.to_owned()))
}

/// Returns whether the password that has authorized a promotion may have been replaced in this cluster.
fn has_newer_users(own: &Profile, promoted: &Profile) -> bool {
    let used = promoted.descent().and_then(|descent| descent.promoted_with);
    used.zip(own.details.as_ref())
        .is_some_and(|(used, own)| own.auth_revision > used)
}

/// Returns whether a stopped member has no entries that `promoted` lacks. `last` is the index and the term of its last
/// entry. Any entry may have been applied, so the commit index of the log would not suffice.
#[seeded_bug(PromotionBug::LogNotCompared, return true)]
pub(crate) fn can_follow(own: &Profile, last: (u64, u64), promoted: &Profile) -> bool {
    let mut log = Lineage::at(last.0);
    log.founding = own.record().stage.id().map(|id| id.0);
    log.terms.push(last.1, last, None);
    promoted.lineage().is_some_and(|other| {
        // Without a founding ID, the comparison cannot use the branch.
        other
            .ancestors
            .last()
            .is_some_and(|branch| last.0 <= branch.index)
            && state_machine::lineage::compare(&log, other) != Relation::Diverged
            && !own.has_diverged_from(promoted)
    })
}

/// Returns whether the voters can still acknowledge writes. `responding` are the other voters that respond, each with
/// whether it knows a leader.
#[seeded_bug(PromotionBug::QuorumIgnored, return false)]
pub(crate) fn has_quorum(own: &Profile, responding: &[(MemberId, bool)]) -> bool {
    let is_voter = own.own_entry().is_some_and(|entry| !entry.is_learner);
    own.has_leader()
        || responding.iter().any(|(_, has_leader)| *has_leader)
        || responding.len() + usize::from(is_voter) > own.voters().count() / 2
}
