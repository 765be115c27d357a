//! Reads events back from the log, for unsynced watchers.

use crate::change::earlier_prev_kv;
use crate::format::kv::Fields;
use crate::format::{LogRow, log_revision};
use crate::read::version::read_from_log;
use crate::{KeyChange, Result, RevisionChanges, View};
use bytes::Bytes;
use model::{Rejection, Revision, RevisionKey};
use std::collections::HashSet;
use std::ops::Bound;
use std::sync::Arc;
use storage::{ColumnFamily, Snapshot};

/// Limits of one read of the history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChangesLimit {
    /// Maximum number of revisions.
    pub revisions: usize,
    /// Reading stops after the revision that reaches this many bytes.
    pub bytes: usize,
}

/// Stops before a revision with more than `revision_bytes_max`, and then returns that too.
pub(crate) fn changes(
    view: &View,
    from: Revision,
    limit: ChangesLimit,
    revision_bytes_max: usize,
) -> Result<(Vec<Arc<RevisionChanges>>, Option<Revision>)> {
    let (snapshot, compacted) = (&*view.snapshot, view.compacted);
    if from < compacted {
        return Err(Rejection::Compacted.into());
    }
    let start = RevisionKey { main: from, sub: 0 }.encode();
    let mut cursor = snapshot.scan(ColumnFamily::Log, (Bound::Included(&start), Bound::Unbounded))?;
    let mut found: Vec<Arc<RevisionChanges>> = Vec::new();
    let mut open: Option<RevisionChanges> = None;
    let (mut bytes, mut earlier_bytes) = (0, 0);
    while let Some((row_key, row)) = cursor.next()? {
        let at = log_revision(row_key)?;
        if view.gaps.ends_at(at.main) {
            continue;
        }
        if let Some(done) = open.take_if(|open| open.revision != at.main) {
            found.push(finish(done, compacted));
            if found.len() >= limit.revisions || bytes >= limit.bytes {
                return Ok((found, None));
            }
            earlier_bytes = bytes;
        }
        if bytes - earlier_bytes > revision_bytes_max {
            return Ok((found, Some(at.main)));
        }
        let open = open.get_or_insert_with(|| RevisionChanges {
            revision: at.main,
            changes: Vec::new(),
        });
        let change = change(snapshot, compacted, at, row, &open.changes)?;
        bytes += change.bytes();
        open.changes.push(change);
    }
    found.extend(open.map(|done| finish(done, compacted)));
    Ok((found, None))
}

/// Omits changes that were replaced within the compacted revision, because they may or may not be removed yet.
fn finish(mut changes: RevisionChanges, compacted: Revision) -> Arc<RevisionChanges> {
    if changes.revision == compacted {
        let mut later = HashSet::new();
        changes.changes.reverse();
        changes.changes.retain(|change| later.insert(change.key.clone()));
        changes.changes.reverse();
    }
    Arc::new(changes)
}

fn change(
    snapshot: &dyn Snapshot,
    compacted: Revision,
    at: RevisionKey,
    row: &[u8],
    earlier: &[KeyChange],
) -> Result<KeyChange> {
    let parsed = LogRow::parse(row)?;
    let event = Bytes::copy_from_slice(parsed.event);
    let kv = event.slice(event.len() - parsed.row.kv.len()..);
    let fields = Fields::parse(&kv)?;
    let key = kv.slice_ref(fields.key);
    // Version before this revision. As in etcd, earlier changes of the same transaction do not count.
    let prev_kv = match parsed.replaced {
        _ if fields.is_creation(parsed.row.kind) => Bytes::new(),
        Some(replaced) if replaced.at.main == at.main => earlier_prev_kv(earlier, &key),
        // etcd reads the previous version at the revision before, which must not be compacted.
        Some(replaced) if at.main.0 > compacted.0 => read_from_log(snapshot, replaced.at)?,
        _ => Bytes::new(),
    };
    Ok(KeyChange {
        key,
        kind: parsed.row.kind,
        sub: at.sub,
        event,
        kv,
        prev_kv,
    })
}
