//! Rollbacks and imports: compare first, and later write exactly the differences that the user has seen.
//!
//! A plan never touches a key that has a lease on either side. Such keys are locks and registrations, and a lease that
//! is still alive does not tell whether its owner has released them.

use crate::prefix::batch::{Batcher, Write, transaction, write_bytes};
use crate::prefix::cluster::{Cluster, RunError, call_error};
use crate::prefix::join::{Join, Pair};
use crate::prefix::pages::Pages;
use crate::prefix::spool::Spool;
use crate::prefix::{Action, PlanBug, Revisions, TempFiles, UndoBug, probes};
use bytes::Bytes;
use model::{ChangeTag, KeyRange};
use mvcc::Kv;
use std::io;
use std::path::PathBuf;
use support::seeded_bugs::seeded_bug;

/// The default request limit of servers, less room for the header of the log entry.
const ATOMIC_BYTES_MAX: usize = (1536 - 4) << 10;
/// More commands than this are no help.
const UNDO_PREFIXES_MAX: usize = 10;

/// What a plan covers.
pub struct Scope {
    /// The keys to compare. All wanted keys are in it.
    pub range: KeyRange,
    /// The cluster's current revision. Keys that are written after it are never overwritten.
    pub revision: i64,
    /// Whether to delete the keys that are not wanted.
    pub prune: bool,
    /// Writes that the servers accept in one transaction, at most. The plan finds out if their limit is lower.
    pub writes_max: usize,
    /// Directory for the temporary file of a large plan.
    pub temp_dir: PathBuf,
    /// The description that the cluster keeps with the change, which may be empty.
    pub message: String,
}

/// The result of comparing one key.
pub enum Difference<'a> {
    /// The key is as wanted.
    Unchanged,
    /// The key differs, but stays because one of its versions has a lease.
    Leased,
    /// The key stays, because it no longer has the value that the undone change left.
    ChangedAgain,
    /// The key will be written.
    Change {
        /// The value in the cluster; `None` if the key is missing.
        before: Option<&'a [u8]>,
        /// The wanted value; `None` for a deletion.
        after: Option<&'a [u8]>,
    },
}

/// Conditional writes that give a range its wanted contents. A compaction does not affect a finished plan.
pub struct Plan {
    /// The new versions, with the revisions of those that they replace. A deletion has version 0.
    spool: Spool,
    writes: usize,
    writes_max: usize,
    message: String,
    pub(crate) bytes: usize,
    pub(crate) largest_bytes: usize,
    /// The folders that the user may read, if not the whole range.
    parts: Vec<Bytes>,
}

impl Plan {
    /// Compares the cluster with the wanted keys, which are sorted and distinct. Writes nothing.
    #[seeded_bug(PlanBug::ComparesWithLatest, scope.revision => 0)]
    #[seeded_bug(PlanBug::AlwaysPrunes, scope.prune => true)]
    pub fn new(
        wanted: &mut dyn Iterator<Item = io::Result<Kv>>,
        scope: &Scope,
        cluster: &mut dyn Cluster,
        report: &mut dyn FnMut(&[u8], Difference<'_>),
    ) -> Result<Plan, RunError> {
        let mut plan = Plan::empty(scope);
        let mut live = Pages::new(&scope.range, scope.revision);
        let prune = scope.prune;
        for saved in wanted.map(Some).chain([None]) {
            let saved = saved.transpose()?;
            if !prune {
                let Some(saved) = &saved else { break };
                live.seek(&saved.key, cluster)?;
            }
            let (mut join, writes) = (Join::up_to(saved), plan.writes);
            while let Some(pair) = join.pair(&mut live, cluster)? {
                match pair {
                    Pair::Saved(saved, live) => {
                        report(&saved.key, plan.add(&saved.key, live.as_ref(), Some(&saved))?)
                    }
                    Pair::Extra(live) => report(&live.key, plan.add(&live.key, Some(&live), None)?),
                }
            }
            if let Some(part) = live.permitted.as_ref().map(KeyRange::start)
                && plan.writes > writes
                && plan.parts.last() != Some(part)
            {
                plan.parts.push(Bytes::copy_from_slice(part));
            }
        }
        plan.fit(cluster)?;
        Ok(plan)
    }

    pub(crate) fn empty(scope: &Scope) -> Plan {
        Plan {
            spool: Spool::new(TempFiles::new(&scope.temp_dir)),
            writes: 0,
            writes_max: scope.writes_max,
            message: scope.message.clone(),
            bytes: 0,
            largest_bytes: 0,
            parts: Vec::new(),
        }
    }

    /// Adopts the member's limit for operations, if the plan would exceed it.
    #[seeded_bug(UndoBug::IgnoresLimit, return Ok(()))]
    pub(crate) fn fit(&mut self, cluster: &mut dyn Cluster) -> io::Result<()> {
        let Some(first) = self.versions().next().transpose()?.filter(|_| self.writes > 1) else {
            return Ok(());
        };
        let needed = self
            .writes_max
            .min(self.writes + usize::from(!self.message.is_empty()));
        let accepted = probes::operations_max(cluster, &first.key, needed);
        if accepted < needed {
            self.writes_max = accepted;
        }
        Ok(())
    }

    #[seeded_bug(PlanBug::RevivesLock, has_lease(saved) => false)]
    #[seeded_bug(PlanBug::BreaksLock, has_lease(live) => false)]
    pub(crate) fn add<'a>(
        &mut self,
        key: &[u8],
        live: Option<&'a Kv>,
        saved: Option<&'a Kv>,
    ) -> io::Result<Difference<'a>> {
        let contents = |kv: &'a Kv| (&kv.value, kv.lease);
        if live.map(contents) == saved.map(contents) {
            return Ok(Difference::Unchanged);
        }
        let has_lease = |kv: Option<&Kv>| kv.is_some_and(|kv| kv.lease != 0);
        if has_lease(saved) || has_lease(live) {
            return Ok(Difference::Leased);
        }
        let before = live.map(|kv| &kv.value[..]);
        let after = saved.map(|kv| &kv.value[..]);
        let value = after.unwrap_or_default();
        let modified = live.map_or(0, |kv| kv.modified);
        let version = i64::from(after.is_some());
        self.spool
            .push(&model::encode_key_value(key, 0, modified, version, value, 0))?;
        self.writes += 1;
        self.bytes += write_bytes(key, value);
        self.largest_bytes = self.largest_bytes.max(write_bytes(key, value));
        Ok(Difference::Change { before, after })
    }

    /// Returns the number of keys to write.
    pub fn writes(&self) -> usize {
        self.writes
    }

    /// Returns whether [`Plan::apply`] writes either all keys at one revision, or none.
    pub fn is_atomic(&self) -> bool {
        let conditions = self.writes + usize::from(!self.message.is_empty());
        self.writes <= 1 || (conditions <= self.writes_max && self.bytes <= ATOMIC_BYTES_MAX)
    }

    /// Returns the tag of the first transaction. A single one is a change by itself, and needs a tag only for a message.
    pub(crate) fn tag(&self) -> Option<ChangeTag<'_>> {
        (!self.is_atomic() || !self.message.is_empty()).then_some(ChangeTag {
            first: 0,
            message: &self.message,
        })
    }

    /// Returns a batcher whose transactions leave room for their tags.
    pub(crate) fn batcher<'a>(
        &'a self,
        cluster: &'a mut dyn Cluster,
        revisions: &'a mut Revisions,
        report: &'a mut dyn FnMut(Action, &[u8]),
    ) -> Batcher<'a> {
        Batcher::new(
            cluster,
            self.writes_max.saturating_sub(1),
            &self.message,
            revisions,
            report,
        )
    }

    /// Returns prefixes that contain the keys, and that the user may read. `named` is the user's own prefix, which may be empty.
    pub fn undo_prefixes(&self, named: &[u8]) -> Vec<Bytes> {
        if !named.is_empty() && self.parts.is_empty() {
            return vec![Bytes::copy_from_slice(named)];
        }
        // One for each permitted or top-level folder, and no wider than its keys, because others write beside them.
        let mut prefixes: Vec<Bytes> = Vec::new();
        for key in self.versions().flatten().map(|kv| kv.key) {
            let part = self.parts[..self.parts.partition_point(|part| *part <= key)].last();
            let folder = part.map_or_else(
                || {
                    key.iter()
                        .skip(1)
                        .position(|byte| *byte == b'/')
                        .map_or(1, |at| at + 2)
                },
                Bytes::len,
            );
            // A permission for one key doesn't cover the longer ones that begin with it.
            let needed = |last: &Bytes| part.map_or(folder.min(last.len()), |_| folder);
            match prefixes.last_mut().map(|last| (shared_len(last, &key), last)) {
                Some((shared, last)) if shared >= needed(last) => last.truncate(shared),
                _ => prefixes.push(Bytes::copy_from_slice(&key)),
            }
            if prefixes.len() > UNDO_PREFIXES_MAX && self.parts.is_empty() {
                prefixes = vec![key.slice(..shared_len(&prefixes[0], &key))];
            }
        }
        prefixes
    }

    /// Writes the keys, and reports each one after the cluster's response. A key that has changed since the comparison
    /// is an [`Action::Conflict`], and in an atomic plan so are all others. Adds the revisions of the writes to `revisions`.
    #[seeded_bug(PlanBug::SplitsAtomicPlan, self.is_atomic() => false)]
    pub fn apply(
        &self,
        cluster: &mut dyn Cluster,
        revisions: &mut Revisions,
        report: &mut dyn FnMut(Action, &[u8]),
    ) -> Result<(), RunError> {
        if self.is_atomic() {
            return self.apply_atomically(cluster, revisions, report);
        }
        let mut batcher = self.batcher(cluster, revisions, report);
        for write in self.read() {
            batcher.add(write?)?;
        }
        Ok(batcher.flush()?)
    }

    pub(crate) fn apply_atomically(
        &self,
        cluster: &mut dyn Cluster,
        revisions: &mut Revisions,
        report: &mut dyn FnMut(Action, &[u8]),
    ) -> Result<(), RunError> {
        let writes = self.read().collect::<io::Result<Vec<Write>>>()?;
        let Some(first) = writes.first() else {
            return Ok(());
        };
        let response = cluster.txn(transaction(&writes, self.tag()));
        let revision = response.map_err(|source| call_error(&first.key, source))?;
        revision.into_iter().for_each(|revision| revisions.add(revision));
        for write in writes {
            report(
                if revision.is_some() {
                    write.action
                } else {
                    Action::Conflict
                },
                &write.key,
            );
        }
        Ok(())
    }

    /// Returns the new versions, with the revisions of those that they replace. A deletion has version 0.
    pub fn versions(&self) -> impl Iterator<Item = io::Result<Kv>> {
        let mut reader = self.spool.read(0..self.spool.end());
        std::iter::from_fn(move || reader.pop().transpose())
    }

    pub(crate) fn read(&self) -> impl Iterator<Item = io::Result<Write>> {
        self.versions().map(|kv| kv.map(to_write))
    }
}

fn shared_len(one: &[u8], other: &[u8]) -> usize {
    one.iter()
        .zip(other)
        .take_while(|(one, other)| one == other)
        .count()
}

fn to_write(kv: Kv) -> Write {
    Write {
        action: match (kv.version, kv.modified) {
            (0, _) => Action::Delete,
            (_, 0) => Action::Create,
            _ => Action::Overwrite,
        },
        key: kv.key,
        modified: kv.modified,
        value: kv.value,
    }
}
