//! Selects the expired objects of one timeline for an operator to delete.

use crate::select::timeline_end;
use crate::{Error, Request, RestoreBug, Result, select};
use archive::{Object, Reader, Target, Timeline};

/// Returns the objects that no state within the retention needs, with their sizes. Considers only one timeline: `only`,
/// or the one that a restore of the newest state would use.
///
/// Reads the base snapshot that replaces them, and fails if it is damaged. Snapshots come first, so that an interrupted
/// deletion leaves no gap.
pub fn expired(
    reader: &Reader,
    only: Option<Timeline>,
    now_ms: u64,
    retention_ms: u64,
) -> Result<Vec<(Object, u64)>> {
    let listing = reader.listing()?;
    let mut catalog = archive::Catalog::new(listing.iter().map(|(path, bytes)| (&path[..], *bytes)));
    let mut request = Request::new(Target::Latest);
    request.timeline = only;
    let timeline = select(&catalog, &request)?;
    catalog.timelines.retain(|found, _| *found == timeline);
    // History expires only if both clocks agree: that of this machine, and that of the newest object.
    let end_ms = timeline_end(&catalog, timeline).map_or(0, |end| end.time_ms);
    let now_ms = match RestoreBug::PruneTrustsClock.is_on() {
        true => now_ms,
        false => now_ms.min(end_ms),
    };
    let mut expired = catalog.expired(now_ms.saturating_sub(retention_ms));
    expired.sort_by_key(|object| matches!(object, Object::Segment(..)));
    let mut snapshots = catalog.timelines[&timeline].snapshots.iter();
    let base = snapshots.find(|name| !expired.contains(&Object::Snapshot(timeline, **name)));
    let base = base.ok_or_else(|| Error::NoBase("all of them have expired".to_owned()))?;
    if !expired.is_empty() && !RestoreBug::PruneTrustsBase.is_on() {
        reader.snapshot(timeline, base, &mut std::io::sink())?;
    }
    let sizes: std::collections::HashMap<String, u64> = listing.into_iter().collect();
    let with_size = |object: Object| (object, sizes.get(&object.path()).copied().unwrap_or_default());
    Ok(expired.into_iter().map(with_size).collect())
}
