//! The checks of an import that need the cluster's keys. They run before its first write.

use crate::ImportBug;
use crate::contents::Contents;
use model::Rejection;
use restore_prefix::{Cluster, Kv, Plan, RunError, Scope, quote};
use seeded_bugs::seeded_bug;
use std::io;
use thiserror::Error;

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
        cluster: &mut dyn Cluster,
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
        match first_difference(&listed, plan).map_err(RunError::from)? {
            Some(kv) => Err(ReviewError::Changed {
                key: kv.key.to_vec(),
                revision: reviewed.revision,
            }),
            None => Ok(()),
        }
    }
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
