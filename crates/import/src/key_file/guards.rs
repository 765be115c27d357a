//! The checks of an import that need the cluster's keys. They run before its first write.

use crate::key_file::ImportBug;
use crate::key_file::contents::Contents;
use crate::prefix::{CallError, History, Kv, Plan, Revisions, RunError, Scope, quote};
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{KeyRange, Rejection};
use std::io;
use support::seeded_bugs::seeded_bug;
use thiserror::Error;

/// Keys whose history is searched at once.
const SEARCHED_MAX: usize = 100_000;

/// The reason why an import does not match its dry run.
#[derive(Debug, Error)]
pub enum ReviewError {
    #[error(
        "the key {} has changed since revision {revision}. Review a new dry run",
        quote(key)
    )]
    Changed { key: Vec<u8>, revision: i64 },
    #[error(
        "revision {0} has been compacted, so the cluster can't tell whether keys have changed since. Review a new dry run"
    )]
    Compacted(i64),
    #[error(
        "the cluster has not reached revision {0}. Either the dry run used another cluster, or this one was restored since. \
         Review a new dry run"
    )]
    Future(i64),
    #[error(transparent)]
    Cluster(#[from] RunError),
}

impl Contents {
    /// Fails if a prune may not delete `deleted` keys. `kept` counts the file's keys that already exist.
    ///
    /// Anything can be in a file, such as the error page of a failed download. No rule about its content tells it from
    /// settings, but it has no key in common with them.
    #[seeded_bug(ImportBug::ReplacesUnasked, kept == 0 => false)]
    #[seeded_bug(ImportBug::IgnoresReplaceAll, !may_replace_all => true)]
    #[seeded_bug(ImportBug::RefusesFirstImport, deleted == 0 => false)]
    pub fn check_deletions(&self, deleted: usize, kept: usize, may_replace_all: bool) -> Result<(), String> {
        if deleted == 0 {
            return Ok(());
        }
        if let Some(objection) = &self.objection {
            return Err(format!("--prune will not delete keys: {objection}"));
        }
        if kept == 0 && !may_replace_all {
            return Err(format!(
                "--prune would keep none of the keys under {}. Check the file and the prefix. If you mean to replace all of \
                 them, add --replace-all",
                quote(&self.prefix)
            ));
        }
        Ok(())
    }

    /// Returns why `plan`, which deletes keys, needs `--replace-all` although it keeps some: one of several files has none
    /// of the existing keys. The deleted ones may be those that it had.
    #[seeded_bug(ImportBug::CountsFilesTogether, return Ok(None))]
    pub fn doubtful_file(&self, plan: &Plan) -> io::Result<Option<String>> {
        if self.files.is_empty() {
            return Ok(None);
        }
        let mut keeps_key = vec![false; self.files.len()];
        let mut created = creations(plan);
        let mut next = created.next().transpose()?;
        for kv in self.merged_keys() {
            let kv = kv?;
            if next.as_ref() == Some(&kv.key) {
                next = created.next().transpose()?;
            } else if kv.lease == 0 {
                keeps_key[kv.create as usize] = true;
            }
        }
        Ok(keeps_key.iter().position(|keeps| !keeps).map(|at| {
            format!(
                "--prune will not delete keys: {} has none of the existing ones. Check that file. If it is new, import it \
                 without --prune first, or add --replace-all",
                self.files[at]
            )
        }))
    }

    /// Fails unless `plan`, which was made at the revision `now`, writes exactly what a dry run with the scope `reviewed`
    /// has listed, over the same versions.
    ///
    /// The dry run is repeated at its revision, because current keys don't show what was deleted since. Writes that no dry
    /// run would list, such as those of keys with leases, make no difference.
    #[seeded_bug(ImportBug::TrustsFutureRevision, reviewed.revision > now => false)]
    #[seeded_bug(ImportBug::TrustsCompactedRevision, Err(ReviewError::Compacted(..)) => Ok(()))]
    pub fn check_review(
        &self,
        plan: &Plan,
        now: i64,
        reviewed: &Scope,
        cluster: &mut dyn History,
    ) -> Result<(), ReviewError> {
        if reviewed.revision > now {
            return Err(ReviewError::Future(reviewed.revision));
        }
        let listed = match Plan::new(&mut self.keys(), reviewed, cluster, &mut |_, _| {}) {
            Err(error) if error.rejection() == Some(Rejection::Compacted) => {
                return Err(ReviewError::Compacted(reviewed.revision));
            }
            listed => listed?,
        };
        let changed = match first_difference(&listed, plan).map_err(RunError::from)? {
            Some(kv) => Some(kv.key),
            None => passing_key(plan, reviewed.revision, now, cluster)?,
        };
        match changed {
            Some(key) => Err(ReviewError::Changed {
                key: key.to_vec(),
                revision: reviewed.revision,
            }),
            None => Ok(()),
        }
    }
}

/// Returns the keys that a plan creates, in order.
fn creations(plan: &Plan) -> impl Iterator<Item = io::Result<Bytes>> {
    plan.versions()
        .filter(|kv| !kv.as_ref().is_ok_and(|kv| kv.modified != 0))
        .map(|kv| kv.map(|kv| Bytes::copy_from_slice(&kv.key)))
}

/// Returns a key that `plan` creates, and that was created and deleted after the revision `reviewed`. Only the history shows
/// that, because a missing key has no revision.
#[seeded_bug(ImportBug::MissesPassingKey, return Ok(None))]
fn passing_key(
    plan: &Plan,
    reviewed: i64,
    now: i64,
    cluster: &mut dyn History,
) -> Result<Option<Bytes>, ReviewError> {
    // A creation and a deletion take two revisions.
    if now - reviewed < 2 {
        return Ok(None);
    }
    let since = Revisions::from(reviewed + 1..=now);
    let mut created = creations(plan);
    loop {
        let keys: io::Result<Vec<_>> = created.by_ref().take(SEARCHED_MAX).collect();
        let keys = keys.map_err(RunError::from)?;
        let Some(first) = keys.first() else {
            return Ok(None);
        };
        match written_key(&keys, &since, cluster) {
            Ok(None) => {}
            Ok(found) => return Ok(found),
            Err(CallError::Rejected(Rejection::Compacted)) => return Err(ReviewError::Compacted(reviewed)),
            Err(source) => return Err(RunError::from(crate::prefix::call_error(first, source)).into()),
        }
    }
}

/// Returns one of the sorted `keys` that has an event in `revisions`.
fn written_key(
    keys: &[Bytes],
    revisions: &Revisions,
    cluster: &mut dyn History,
) -> Result<Option<Bytes>, CallError> {
    let range = match keys {
        [] => return Ok(None),
        [key] => KeyRange::Single(key.clone()),
        [first, .., last] => crate::key_file::contents::span(first.clone(), last),
    };
    let probe = cluster.range(RangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        revision: revisions.bounds().map_or(0, |bounds| *bounds.end()),
        count_only: true,
        ..RangeRequest::default()
    });
    // The user may not be allowed to read the keys in between.
    if keys.len() > 1 && matches!(probe, Err(CallError::Rejected(Rejection::PermissionDenied))) {
        let (one, other) = keys.split_at(keys.len() / 2);
        return match written_key(one, revisions, cluster)? {
            None => written_key(other, revisions, cluster),
            found => Ok(found),
        };
    }
    probe?;
    let mut found = None;
    let result = cluster.events(&range, revisions, &mut |_, kv| {
        if revisions.contains(kv.modified) && keys.binary_search(&kv.key).is_ok() {
            found.get_or_insert(kv.key);
        }
        Ok(())
    })?;
    result.map_err(|error| CallError::Failed(error.to_string()))?;
    Ok(found)
}

/// Returns the first write that only one plan has, or that replaces another version in each.
#[seeded_bug(ImportBug::ComparesOnlyKeys, one.modified == other.modified => true)]
#[seeded_bug(ImportBug::IgnoresLastWrites, one.or(other) => None)]
fn first_difference(one: &Plan, other: &Plan) -> io::Result<Option<Kv>> {
    let mut ones = one.versions();
    let mut others = other.versions();
    loop {
        match (ones.next().transpose()?, others.next().transpose()?) {
            (Some(one), Some(other)) if one.key == other.key && one.modified == other.modified => {}
            (Some(one), Some(other)) => return Ok(Some(if one.key <= other.key { one } else { other })),
            (one, other) => return Ok(one.or(other)),
        }
    }
}
