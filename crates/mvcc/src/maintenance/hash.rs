//! Checksums for comparing members, backups and real etcd clusters.

use super::hash_cache::{HashCache, HashKv};
use crate::compaction::retained::Retained;
use crate::counts::range_count;
use crate::format::kv::key_field_len;
use crate::format::meta::CompactionProgress;
use crate::format::{ALL_ROWS, LogRow, log_revision};
use crate::read::version::Order;
use crate::{Error, Result, Store, View};
use crc32c::crc32c_append;
use model::{EventKind, KeyRange, Rejection, Revision, RevisionKey};
use std::collections::BinaryHeap;
use std::ops::{Bound, ControlFlow};
use storage::{ColumnFamily, Snapshot};

impl Store {
    /// Returns etcd's HashKV at `revision` (0: newest). It equals that of an etcd with the same history. If a recent
    /// compaction computed the hash at `revision`, returns that one. Otherwise reads all live keys and all history.
    ///
    /// Rejects a revision that is compacted or in the future.
    pub fn hash_kv(&self, revision: Revision) -> Result<HashKv> {
        let view = self.view();
        // 0 means the newest revision, not the hash that a compaction to revision 0 computed.
        if revision.0 != 0
            && let Some(hash) = self.shared.hashes.get(revision)
        {
            return Ok(hash);
        }
        // etcd validates only positive revisions, and has no rows at negative ones.
        let hash_revision = match revision {
            Revision(0) => view.revision,
            Revision(..0) => revision,
            asked if asked < view.compacted => return Err(Rejection::Compacted.into()),
            asked if asked > view.revision => return Err(Rejection::FutureRevision.into()),
            asked => asked,
        };
        let any_kept = hash_revision.0 > 0 && has_live_keys(&view, hash_revision)?;
        history(&view, view.compacted, hash_revision, any_kept)
    }

    /// Returns [`Store::hash_kv`], but the same hash before and after a compaction to `revision`, for clients that
    /// compare the two. This holds if no other compaction comes between or after. etcd returns the hash that the
    /// compaction computed from all keys, which is the same. Only the last responses are cached, and only in this
    /// process, so this hash must not be used to compare members.
    pub fn hash_kv_cached(&self, revision: Revision) -> Result<HashKv> {
        let hashes = &self.shared.hashes;
        let compactions = || {
            let meta = self.shared.state.lock().meta;
            (meta.compacted, meta.previous)
        };
        if let Some(response) = hashes.cached_response(revision)
            && compactions() == (revision, response.compact_revision)
        {
            return Ok(response);
        }
        let hash = self.hash_kv(revision)?;
        hashes.remember(hash);
        Ok(hash)
    }

    /// Returns the hashes of the last compactions that computed one, oldest first.
    pub fn compaction_hashes(&self) -> Vec<HashKv> {
        self.shared.hashes.finished()
    }

    /// Returns the CRC-32C of the replicated state (revision, live keys, leases, users, members), and its revision.
    /// Members that applied the same log return the same hash, whatever each has compacted so far. It differs from
    /// etcd's hash, which depends on the pages of its file.
    pub fn hash(&self) -> Result<(u32, Revision)> {
        let view = self.view();
        let mut sum = crc32c::crc32c(&view.revision.0.to_be_bytes());
        view.reader()
            .visit(ALL_ROWS, Order::Ascending, view.revision, |_, found| {
                sum = crc32c_append(sum, &found.full()?);
                Ok(ControlFlow::Continue(()))
            })?;
        for family in [
            ColumnFamily::Lease,
            ColumnFamily::LeaseKeys,
            ColumnFamily::Auth,
            ColumnFamily::Members,
        ] {
            sum = crc32c_append(sum, family.name().as_bytes());
            let mut cursor = view.snapshot.scan(family, ALL_ROWS)?;
            while let Some((key, value)) = cursor.next()? {
                sum = crc32c_append(crc32c_append(sum, key), value);
            }
        }
        Ok((sum, view.revision))
    }
}

impl View {
    /// Returns etcd's HashKV of this view, at its newest revision. Reads all live keys and all history.
    pub fn hash_kv(&self) -> Result<HashKv> {
        let any_kept = self.revision.0 > 0 && has_live_keys(self, self.revision)?;
        history(self, self.compacted, self.revision, any_kept)
    }
}

/// Caches the hash that etcd computes while it compacts from `previous` to `target`, of the history before the
/// compaction.
///
/// If `target` deleted the last keys, clients get this hash, but the corruption checks do not. In that case etcd's
/// compaction and its HashKV include different rows. Members before and after the compaction would disagree about the
/// same history, and healthy members would be reported as corrupt.
pub(crate) fn hash_compaction(
    hashes: &HashCache,
    view: &View,
    previous: Revision,
    target: Revision,
) -> Result<()> {
    let any_kept = has_live_keys(view, target)?;
    if any_kept || !deletes_any_at(&*view.snapshot, target)? {
        hashes.begin(history(view, previous, target, any_kept)?);
    } else if hashes.cached_response(target).is_none() {
        // etcd's compaction counts the deletions as kept.
        hashes.remember(history(view, previous, target, true)?);
    }
    Ok(())
}

/// Hashes the rows up to `revision` in order, as etcd does. Of the rows up to `compacted`, only those that `revision`
/// needs are included, so the hash does not depend on the progress of the compaction. If `revision` has no live keys
/// (`any_kept` is false), the rows that `compacted` needs are included instead: etcd hashes all rows that exist, and
/// those remain after the compaction.
fn history(view: &View, compacted: Revision, revision: Revision, any_kept: bool) -> Result<HashKv> {
    let snapshot = &*view.snapshot;
    let mut sum = crc32c::crc32c(b"key");
    let old = compacted.min(revision);
    if old.0 > 0 {
        sum = hash_old(snapshot, sum, old, if any_kept { revision } else { compacted })?;
    }
    let after = last_key_of(Revision(compacted.0.max(0)));
    scan_log(snapshot, after, last_key_of(revision), |at, row| {
        sum = hash_row(sum, at, row);
        Ok(())
    })?;
    Ok(HashKv {
        hash: sum,
        compact_revision: compacted,
        hash_revision: revision,
    })
}

/// Adds the live versions up to `old` that no record up to `upper` has replaced.
fn hash_old(snapshot: &dyn Snapshot, mut sum: u32, old: Revision, upper: Revision) -> Result<u32> {
    let retained = Retained::find(snapshot)?;
    let mut low = RevisionKey::default();
    loop {
        let window = Obsolete::find(snapshot, low, old, upper)?;
        let end = window.end.unwrap_or(last_key_of(old));
        sum = hash_kept(snapshot, sum, low, end, &retained, &window.versions)?;
        match window.end {
            Some(end) => low = end,
            None => return Ok(sum),
        }
    }
}

/// Replaced versions, in order, from a window of the history that is small enough to keep in memory.
struct Obsolete {
    versions: Vec<RevisionKey>,
    /// End of the window; `None` if it holds everything.
    end: Option<RevisionKey>,
}

impl Obsolete {
    /// Maximum length, 16 MiB. If more versions were replaced, each further window reads the log again.
    const LEN_MAX: usize = 1 << 20;

    /// Finds the first versions after `low` and up to `compacted` that a record up to `upper` replaced.
    fn find(
        snapshot: &dyn Snapshot,
        low: RevisionKey,
        compacted: Revision,
        upper: Revision,
    ) -> Result<Obsolete> {
        let finished = CompactionProgress::load(snapshot)?.finished;
        let mut heap = BinaryHeap::new();
        let mut overflow = false;
        let after = last_key_of(Revision(finished.0.max(0)));
        scan_log(snapshot, after, last_key_of(upper), |_, row| {
            let Some(replaced) = row.replaced else {
                return Ok(());
            };
            if replaced.at <= low || replaced.at.main > compacted {
                return Ok(());
            }
            heap.push(replaced.at);
            if heap.len() > Self::LEN_MAX {
                heap.pop();
                overflow = true;
            }
            Ok(())
        })?;
        let versions = heap.into_sorted_vec();
        let end = versions.last().copied().filter(|_| overflow);
        Ok(Obsolete { versions, end })
    }
}

/// Adds the live versions after `low` and up to `end`, without the `obsolete` ones.
fn hash_kept(
    snapshot: &dyn Snapshot,
    mut sum: u32,
    low: RevisionKey,
    end: RevisionKey,
    retained: &Retained,
    obsolete: &[RevisionKey],
) -> Result<u32> {
    let mut obsolete = obsolete.iter().peekable();
    scan_log(snapshot, low, end, |at, row| {
        while obsolete.next_if(|version| **version < at).is_some() {}
        if row.row.kind == EventKind::Put
            && retained.contains(at)
            && obsolete.next_if(|version| **version == at).is_none()
        {
            sum = hash_row(sum, at, row);
        }
        Ok(())
    })?;
    Ok(sum)
}

/// Adds a row as etcd stores it.
fn hash_row(sum: u32, at: RevisionKey, row: &LogRow<'_>) -> u32 {
    let mut key = [0; 18];
    key[..8].copy_from_slice(&at.main.0.to_be_bytes());
    key[8] = b'_';
    key[9..17].copy_from_slice(&at.sub.to_be_bytes());
    key[17] = b't';
    match row.row.kind {
        EventKind::Put => crc32c_append(crc32c_append(sum, &key[..17]), row.row.kv),
        EventKind::Delete => {
            let sum = crc32c_append(sum, &key);
            // etcd stores a KeyValue with only the key, which is how this one begins.
            crc32c_append(sum, &row.row.kv[..key_field_len(row.row.kv)])
        }
    }
}

fn has_live_keys(view: &View, revision: Revision) -> Result<bool> {
    Ok(range_count::count(&view.reader(), &KeyRange::all(), revision)? > 0)
}

fn deletes_any_at(snapshot: &dyn Snapshot, revision: Revision) -> Result<bool> {
    let mut any = false;
    let before = last_key_of(Revision(revision.0 - 1));
    scan_log(snapshot, before, last_key_of(revision), |_, row| {
        any |= row.row.kind == EventKind::Delete;
        Ok(())
    })?;
    Ok(any)
}

/// Calls `visit` for the log records after `after` and up to `end`.
fn scan_log(
    snapshot: &dyn Snapshot,
    after: RevisionKey,
    end: RevisionKey,
    mut visit: impl FnMut(RevisionKey, &LogRow<'_>) -> Result<(), Error>,
) -> Result<()> {
    if after >= end {
        return Ok(());
    }
    let (after, end) = (after.encode(), end.encode());
    let mut cursor = snapshot.scan(
        ColumnFamily::Log,
        (Bound::Excluded(&after), Bound::Included(&end)),
    )?;
    while let Some((row_key, row)) = cursor.next()? {
        visit(log_revision(row_key)?, &LogRow::parse(row)?)?;
    }
    Ok(())
}

/// Returns the greatest log key of a revision. For a negative revision, returns a key below all keys in use.
fn last_key_of(revision: Revision) -> RevisionKey {
    if revision.0 < 0 {
        return RevisionKey::default();
    }
    RevisionKey {
        main: revision,
        sub: i64::MAX,
    }
}
