//! The undo of one change, which keeps all later changes. As with `git revert`, a key is reverted if it has the value that
//! the change left, so that several changes of a key can be undone one after the other.

use crate::prefix::cluster::{CallError, Cluster, Error, RunError, call_error};
use crate::prefix::pages::Pages;
use crate::prefix::{Difference, Plan, Revisions, Scope, Sorted, Sorter, UndoBug};
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::pb::quorate::attribution::v1::DescribeChangeResponse;
use model::{KeyRange, Rejection};
use mvcc::Kv;
use std::io;
use std::path::Path;
use support::seeded_bugs::seeded_bug;
use thiserror::Error;

/// Receives the previous version of a key, and its new one. A deletion has version 0.
pub type EventVisitor<'a> = dyn FnMut(Option<Kv>, Kv) -> io::Result<()> + 'a;

/// A cluster whose past can be read.
pub trait History: Cluster {
    /// Describes the change that contains a revision. Returns `None` if the server does not record changes.
    fn describe(&mut self, revision: i64) -> Result<Option<DescribeChangeResponse>, CallError>;
    /// Visits the events in `range`, oldest first. May include events between `revisions`.
    fn events(
        &mut self,
        range: &KeyRange,
        revisions: &Revisions,
        visit: &mut EventVisitor<'_>,
    ) -> Result<io::Result<()>, CallError>;
}

/// The reason why a change cannot be undone.
#[derive(Debug, Error)]
pub enum ChangeError {
    #[error("revision {0} is in the future")]
    Future(i64),
    #[error("the values from before revision {0} have been compacted")]
    Compacted(i64),
    #[error("the cluster has been restored since revision {0}, so only a rollback of the prefix can undo it")]
    BeforeRestore(i64),
    #[error(
        "this change began at revision {0}, which has been compacted or which this member has no record of. Undoing the \
         rest would undo only a part of it. To return a prefix to an earlier state instead, use --to-revision"
    )]
    LostBeginning(i64),
    #[error(
        "this server has no complete record of the revisions in {0}. They may be from before a restore, or it may have run \
         etcd or an earlier Quorate. Try another endpoint, or return a prefix to an earlier state with --to-revision"
    )]
    Unrecorded(Revisions),
    #[error(
        "the ends of {0} belong to different changes. To undo all revisions between them, join them with - instead"
    )]
    SeveralChanges(Revisions),
    #[error(
        "this change may include keys that you cannot read. Name a prefix to undo only the keys under it"
    )]
    Restricted,
    #[error("revision {0} changed none of these keys")]
    NoKeys(Revisions),
    #[error(transparent)]
    Run(#[from] RunError),
}

/// What one change did.
pub struct Change {
    /// Its revisions.
    pub revisions: Revisions,
    /// Its message, which may be empty.
    pub message: String,
    /// A sentence for the user, if the change may have more revisions.
    pub warning: Option<String>,
    /// A range that contains its keys.
    pub range: KeyRange,
    /// The previous and the new version of each event. A missing key has version 0.
    versions: Sorted,
}

impl Change {
    /// Reads what the changes that contain the `named` revisions did under `prefix`.
    #[seeded_bug(UndoBug::IncludesOthers, revisions.contains(after.modified) => true)]
    #[seeded_bug(UndoBug::UndoesOnlyEnds, named.is_abridged() => false)]
    #[seeded_bug(UndoBug::IgnoresCompaction, check_retained(..)? => ())]
    pub fn read(
        cluster: &mut dyn History,
        named: &Revisions,
        prefix: &Bytes,
        temp_dir: &Path,
    ) -> Result<Change, ChangeError> {
        let Extent {
            revisions,
            ranges,
            message,
            is_complete,
        } = Extent::find(cluster, named, prefix)?;
        if named.is_abridged() && !is_complete {
            return Err(ChangeError::Unrecorded(named.clone()));
        }
        let first = revisions.iter().next().unwrap_or(1);
        let mut sorter = Sorter::new(temp_dir);
        let mut ends: Option<(Bytes, Bytes)> = None;
        let mut seen = Revisions::default();
        let mut visit = |before: Option<Kv>, after: Kv| {
            if !revisions.contains(after.modified) {
                return Ok(());
            }
            seen.add(after.modified);
            let key = after.key.clone();
            let (lowest, highest) = ends.take().unwrap_or((key.clone(), key.clone()));
            ends = Some((lowest.min(key.clone()), highest.max(key.clone())));
            sorter.push(before.map_or_else(|| missing(&key), Ok)?)?;
            sorter.push(after)
        };
        for range in &ranges {
            let result = cluster.events(range, &revisions, &mut visit);
            let result = result.map_err(|source| match failure(range.start(), first, source) {
                // A restore ends the history for watches, so that watchers list again, but not for reads.
                ChangeError::Compacted(_) if check_retained(cluster, range, first).is_ok() => {
                    ChangeError::BeforeRestore(first)
                }
                error => error,
            })?;
            result.map_err(RunError::from)?;
            // Afterwards, because etcd leaves out a previous version that was compacted in the meantime.
            check_retained(cluster, range, first)?;
        }
        let (lowest, highest) = ends.ok_or_else(|| ChangeError::NoKeys(named.clone()))?;
        // Each revision has an event. Early releases of etcd can report that a watch is complete before it is.
        if prefix.is_empty()
            && let Some(empty) = revisions.iter().find(|revision| !seen.contains(*revision))
        {
            return Err(ChangeError::NoKeys(Revisions::from_iter([empty])));
        }
        let is_bare = named.iter().nth(1).is_none();
        let warning = (is_bare && !is_complete).then(|| {
            format!(
                "This server has no complete record of which revisions belong together, so only {revisions} is undone. \
                 If that was part of a large import, rollback or deletion, name all of its revisions, as in --change 12-19,22."
            )
        });
        Ok(Change {
            revisions,
            message,
            warning,
            range: match lowest == highest {
                true => KeyRange::Single(lowest),
                false => KeyRange::new(lowest, [&highest[..], &[0]].concat().into()),
            },
            versions: sorter.finish().map_err(RunError::from)?,
        })
    }

    /// Returns the effect on each key, in order.
    #[seeded_bug(UndoBug::SpansOtherWrites, contents(&before) != contents(&effect.after) => false)]
    fn effects(&self) -> impl Iterator<Item = io::Result<Effect>> {
        let mut versions = self.versions.iter();
        let mut pairs = std::iter::from_fn(move || {
            let (before, after) = (versions.next()?, versions.next()?);
            Some(before.and_then(|before| Ok((before, after?))))
        })
        .peekable();
        std::iter::from_fn(move || {
            let mut effect = match pairs.next()? {
                Ok((before, after)) => Effect {
                    before,
                    after,
                    is_interleaved: false,
                },
                Err(error) => return Some(Err(error)),
            };
            let key = effect.after.key.clone();
            while let Some(next) = pairs.next_if(|pair| pair.as_ref().map_or(true, |pair| pair.1.key == key))
            {
                let (before, after) = match next {
                    Ok(pair) => pair,
                    Err(error) => return Some(Err(error)),
                };
                let is_later = after.modified > effect.after.modified;
                effect.is_interleaved |= is_later && contents(&before) != contents(&effect.after);
                effect.after = after;
            }
            Some(Ok(effect))
        })
    }
}

/// What a change did to one key.
struct Effect {
    before: Kv,
    after: Kv,
    /// Whether another change came between two of its writes.
    is_interleaved: bool,
}

/// Where to find the events of a change.
struct Extent {
    revisions: Revisions,
    ranges: Vec<KeyRange>,
    message: String,
    is_complete: bool,
}

impl Extent {
    #[seeded_bug(UndoBug::OnlyNamedRevisions, extent.revisions.add(part) => ())]
    #[seeded_bug(UndoBug::UndoesRemainder, !extent.revisions.contains(found.first_revision) => false)]
    #[seeded_bug(UndoBug::UndoesReadablePart, found.restricted => false)]
    fn find(cluster: &mut dyn History, named: &Revisions, prefix: &Bytes) -> Result<Extent, ChangeError> {
        let mut extent = Extent {
            revisions: named.in_full(),
            ranges: Vec::new(),
            message: String::new(),
            is_complete: true,
        };
        let mut described = Revisions::default();
        // The last one first, so that a mistyped list fails at once.
        let last = named.bounds().map(|bounds| *bounds.end());
        let widened = last.into_iter().chain(named.iter());
        for revision in widened.take_while(|_| !named.is_exact()) {
            if described.contains(revision) {
                continue;
            }
            let found = cluster.describe(revision);
            let Some(found) = found.map_err(|source| failure(prefix, revision, source))? else {
                extent.is_complete = false;
                extent.ranges.clear();
                break;
            };
            if found.restricted && prefix.is_empty() {
                return Err(ChangeError::Restricted);
            }
            let is_only_change = described.bounds().is_none();
            if named.is_abridged() && !is_only_change && found.complete && extent.is_complete {
                return Err(ChangeError::SeveralChanges(named.clone()));
            }
            described.add(revision);
            for part in found.revisions.iter().copied() {
                described.add(part);
                extent.revisions.add(part);
            }
            if !found.revisions.is_empty() && !extent.revisions.contains(found.first_revision) {
                return Err(ChangeError::LostBeginning(found.first_revision));
            }
            for range in found.ranges {
                let range = KeyRange::new(range.key, range.range_end);
                if !extent.ranges.contains(&range) {
                    extent.ranges.push(range);
                }
            }
            extent.is_complete &= found.complete;
            extent.message = if is_only_change {
                found.message
            } else {
                String::new()
            };
        }
        if extent.ranges.is_empty() || !prefix.is_empty() {
            let (range, latest) = readable(cluster, prefix)?;
            if let Some(future) = last.filter(|last| *last > latest) {
                return Err(ChangeError::Future(future));
            }
            extent.ranges = vec![range];
        }
        Ok(extent)
    }
}

/// Returns the range of a prefix, and the cluster's revision. A permission can also be for a single key.
fn readable(cluster: &mut dyn Cluster, prefix: &Bytes) -> Result<(KeyRange, i64), ChangeError> {
    let denied = CallError::Rejected(Rejection::PermissionDenied);
    let mut range = KeyRange::prefix(prefix.clone());
    let mut result = count(cluster, &range, 0);
    if result == Err(denied) {
        if prefix.is_empty() {
            return Err(ChangeError::Restricted);
        }
        range = KeyRange::Single(prefix.clone());
        result = count(cluster, &range, 0);
    }
    Ok((range, result.map_err(|source| failure(prefix, 0, source))?))
}

/// Fails unless the versions from before `first` can still be read.
fn check_retained(cluster: &mut dyn Cluster, range: &KeyRange, first: i64) -> Result<(), ChangeError> {
    let key = KeyRange::Single(range.start().clone());
    let result = count(cluster, &key, (first - 1).max(1));
    result
        .map(drop)
        .map_err(|source| failure(range.start(), first, source))
}

/// Counts keys, and returns the cluster's revision.
fn count(cluster: &mut dyn Cluster, range: &KeyRange, revision: i64) -> Result<i64, CallError> {
    let response = cluster.range(RangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        revision,
        count_only: true,
        ..RangeRequest::default()
    })?;
    Ok(response.header.map_or(0, |header| header.revision))
}

fn failure(key: &Bytes, revision: i64, source: CallError) -> ChangeError {
    match source {
        CallError::Rejected(Rejection::Compacted) => ChangeError::Compacted(revision),
        CallError::Rejected(Rejection::FutureRevision) => ChangeError::Future(revision),
        source => RunError::Cluster(call_error(key, source)).into(),
    }
}

fn missing(key: &[u8]) -> io::Result<Kv> {
    Kv::decode(model::encode_key_value(key, 0, 0, 0, &[], 0)).map_err(io::Error::other)
}

fn existing(kv: &Kv) -> Option<&Kv> {
    (kv.version != 0).then_some(kv)
}

fn contents(kv: &Kv) -> Option<(&Bytes, i64)> {
    existing(kv).map(|kv| (&kv.value, kv.lease))
}

impl Plan {
    /// Compares the cluster with what a change has left, and plans its undo. Writes nothing.
    #[seeded_bug(UndoBug::OverwritesLaterWrite, present != contents(&after) => false)]
    #[seeded_bug(UndoBug::LeasedKeyIsConflict, before.lease != 0 || after.lease != 0 => false)]
    #[seeded_bug(UndoBug::OwnUndoIsConflict, present == contents(&before) => false)]
    pub fn undo(
        change: &Change,
        scope: &Scope,
        cluster: &mut dyn Cluster,
        report: &mut dyn FnMut(&[u8], Difference<'_>),
    ) -> Result<Plan, RunError> {
        let mut plan = Plan::empty(scope);
        let mut pages = Pages::new(&scope.range, scope.revision);
        for effect in change.effects() {
            let Effect {
                before,
                after,
                is_interleaved,
            } = effect?;
            let key = &after.key;
            let live = read(&mut pages, key, cluster)?;
            let present = live.as_ref().and_then(contents);
            let is_void = !is_interleaved && contents(&before) == contents(&after);
            let difference = if is_void || present == contents(&before) {
                Difference::Unchanged
            } else if before.lease != 0 || after.lease != 0 {
                Difference::Leased
            } else if is_interleaved || present != contents(&after) {
                Difference::ChangedAgain
            } else {
                plan.add(key, live.as_ref(), existing(&before))?
            };
            report(key, difference);
        }
        plan.fit(cluster)?;
        Ok(plan)
    }
}

fn read(pages: &mut Pages, key: &Bytes, cluster: &mut dyn Cluster) -> Result<Option<Kv>, Error> {
    pages.seek(key, cluster)?;
    pages.pop_if(cluster, |next| next == key)
}
