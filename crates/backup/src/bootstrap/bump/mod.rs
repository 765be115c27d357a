//! The revisions that a restore on start skips. They depend only on the listing, so all members skip the same number.

#[cfg(test)]
mod model;

use crate::{Catalog, Timeline};
use state_machine::membership::next_revision::{MARGIN, after_restore_on_start};
use std::collections::BTreeSet;

/// Returns the number to add to `revision`, which is the end of the timeline `restored`.
pub(crate) fn revision_bump(listing: &[(String, u64)], restored: Timeline, revision: i64) -> u64 {
    let catalog = catalog(listing);
    // An operator may have chosen this timeline over one that has reached higher revisions.
    let others = catalog
        .timelines
        .iter()
        .filter(|(timeline, _)| **timeline != restored);
    let ends = others.filter_map(|(_, objects)| objects.listed_end());
    let lead = ends
        .map(|end| end.revision)
        .fold(revision, i64::max)
        .abs_diff(revision);
    // A restored cluster that was lost before its first upload of data has left only marks, but has used its revisions.
    let all = listing
        .iter()
        .filter_map(|(path, _)| path.split_once('/')?.0.parse::<Timeline>().ok());
    // A later timeline with data has already skipped them.
    let newest = catalog.timelines.keys().copied().fold(restored, Timeline::max);
    let lost = BTreeSet::from_iter(
        all.filter(|timeline| *timeline > newest && timeline.cluster != restored.cluster),
    );
    let lost_ms = Vec::from_iter(lost.iter().map(|timeline| timeline.started_ms));
    // Rounded as in earlier versions, whose members must get the same number.
    let highest =
        revision.saturating_add_unsigned(lead.div_ceil(MARGIN as u64).saturating_mul(MARGIN as u64));
    after_restore_on_start(highest, &lost_ms).abs_diff(revision)
}

pub(crate) fn catalog(listing: &[(String, u64)]) -> Catalog {
    Catalog::new(listing.iter().map(|(path, bytes)| (&path[..], *bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Object, SnapshotName};

    /// Fault: a restore on start repeats revisions of an abandoned timeline, or of an earlier restore.
    #[test]
    fn the_revisions_of_other_timelines_are_skipped() {
        let [first, second] = [1, 2].map(|time| {
            let name = format!("34dbadae750f857{time}-179866551701{time}-d5f2cafe24986dd3");
            name.parse::<Timeline>().unwrap()
        });
        let snapshot = |timeline, revision| {
            let name = SnapshotName {
                index: 9,
                revision,
                time_ms: 1,
                member: 1,
            };
            (Object::Snapshot(timeline, name).path(), 1)
        };
        let bump = |other| revision_bump(&[snapshot(first, 7), other], first, 7);
        assert_eq!(bump(snapshot(second, 5)), 1_000_000_000, "as in version 0.3");
        assert_eq!(bump(snapshot(second, 5_000_000_012)), 7_000_000_000);
        assert_eq!(7 + bump((format!("{second}/mark"), 0)), 18_987_655_170_120);
    }
}
