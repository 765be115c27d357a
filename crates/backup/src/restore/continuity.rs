//! Checks that a log segment belongs to the history of the state that it is applied to.
//!
//! Objects of earlier versions have less evidence: terms, and the checksums in names. Only a contradiction ends a restore.

use crate::{Entry, Linked, SegmentName};
use state_machine::lineage::{Lineage, Relation, compare};
use std::collections::BTreeSet;

/// The last applied entry.
#[derive(Clone, Copy)]
pub(crate) struct Head {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) link: Option<u32>,
}

/// The checksums in the names of a timeline's segments, by index.
pub(crate) struct Names(BTreeSet<(u64, u32)>);

impl Names {
    pub(crate) fn new(segments: &[SegmentName]) -> Names {
        let known = segments.iter().filter(|name| name.link != 0);
        Names(known.map(|name| (name.last, name.link)).collect())
    }
}

/// Returns the checksum of the log at an entry, if it is known.
pub(crate) fn link_after(previous: Option<u32>, entry: &Entry) -> Option<u32> {
    let previous = previous.or(entry.command.as_ref().map(|_| 0))?;
    Some(state_machine::lineage::checksum(
        previous,
        entry.index,
        entry.term,
        entry.command.as_deref(),
    ))
}

/// Returns a lineage with the evidence of one entry.
fn at(index: u64, term: u64, link: Option<u32>) -> Lineage {
    let mut lineage = Lineage::at(index);
    lineage.checksums.extend(link.map(|link| (index, link)));
    if term > 0 {
        lineage.terms.push(term, (index, term), None);
    }
    lineage
}

/// Returns whether a segment contradicts the state at `head`, or the name of a segment that ends within it.
pub(crate) fn is_other_history(head: Head, segment: &Linked<Vec<Entry>>, names: &Names) -> bool {
    let state = at(head.index, head.term, head.link);
    let differ = |one: &Lineage, other: &Lineage| compare(one, other) == Relation::Diverged;
    let mut link = segment.link;
    let before = segment
        .content
        .first()
        .map_or(0, |first| first.index.saturating_sub(1));
    differ(&state, &at(before, 0, link))
        || segment.content.iter().any(|entry| {
            link = link_after(link, entry);
            let own = || at(entry.index, entry.term, link);
            // In a name, the checksum of an entry without a command can depend on the start of its uploader.
            let mut named = names.0.range((entry.index, 0)..=(entry.index, u32::MAX));
            (entry.index.abs_diff(head.index) <= 1 && differ(&state, &own()))
                || (entry.index > head.index
                    && entry.command.is_some()
                    && named.any(|(index, link)| differ(&own(), &at(*index, 0, Some(*link)))))
        })
}
