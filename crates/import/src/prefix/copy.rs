//! Restores a backup: writes the differences while it compares.

use crate::prefix::batch::{Batcher, Write};
use crate::prefix::cluster::{Cluster, Error, RunError, call_error};
use crate::prefix::join::{Join, Pair};
use crate::prefix::pages::Pages;
use crate::prefix::{Action, Policy, PrefixBug, Revisions};
use bytes::Bytes;
use model::KeyRange;
use mvcc::{Kv, Read};
use std::collections::HashMap;
use std::io;
use std::ops::ControlFlow;
use support::seeded_bugs::seeded_bug;

/// Writes in one transaction. Servers accept 128 by default.
const BATCH_WRITES: usize = 64;

/// Makes the keys in `range` of the cluster like those in `saved`, as far as `policy` allows. Calls `report` once for
/// each key, and for a written key only after the cluster has confirmed the write. Adds the revisions of its writes to `revisions`.
pub fn run(
    saved: &dyn Read,
    range: &KeyRange,
    cluster: &mut dyn Cluster,
    policy: Policy,
    revisions: &mut Revisions,
    report: &mut dyn FnMut(Action, &[u8]),
) -> Result<(), Error> {
    let mut copier = Copier::new(
        range,
        Batcher::new(cluster, BATCH_WRITES, "", revisions, report),
        policy,
    );
    let mut result = Ok(());
    saved.scan(range, &mut |saved| {
        result = copier.compare(Some(saved));
        match result {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    })?;
    result?;
    copier.finish()
}

/// Like [`run`], for saved keys that are sorted, distinct and within `range`.
pub fn run_sorted(
    saved: &mut dyn Iterator<Item = io::Result<Kv>>,
    range: &KeyRange,
    cluster: &mut dyn Cluster,
    policy: Policy,
    revisions: &mut Revisions,
    report: &mut dyn FnMut(Action, &[u8]),
) -> Result<(), RunError> {
    let mut copier = Copier::new(
        range,
        Batcher::new(cluster, BATCH_WRITES, "", revisions, report),
        policy,
    );
    for saved in saved {
        copier.compare(Some(saved?))?;
    }
    Ok(copier.finish()?)
}

struct Copier<'a> {
    live: Pages,
    batcher: Batcher<'a>,
    policy: Policy,
    /// Whether each lease existed when it was first needed.
    leases: HashMap<i64, bool>,
}

impl<'a> Copier<'a> {
    fn new(range: &KeyRange, batcher: Batcher<'a>, policy: Policy) -> Self {
        Copier {
            // The newest versions, because a fixed revision could be compacted during a long run.
            live: Pages::new(range, 0).with_small_pages(),
            batcher,
            policy,
            leases: HashMap::new(),
        }
    }

    /// Handles all keys up to `saved`, or all remaining ones.
    fn compare(&mut self, saved: Option<Kv>) -> Result<(), Error> {
        let mut join = Join::up_to(saved);
        while let Some(pair) = join.pair(&mut self.live, self.batcher.cluster)? {
            match pair {
                Pair::Saved(saved, live) => self.saved(saved, live)?,
                Pair::Extra(live) => self.extra(live)?,
            }
        }
        Ok(())
    }

    fn finish(mut self) -> Result<(), Error> {
        self.compare(None)?;
        self.batcher.flush()
    }

    /// Handles a key that only the cluster has.
    fn extra(&mut self, live: Kv) -> Result<(), Error> {
        self.add(Write {
            action: self.policy.decide_extra(&live),
            key: live.key,
            modified: live.modified,
            value: Bytes::new(),
        })
    }

    /// Handles a key of the backup.
    fn saved(&mut self, saved: Kv, live: Option<Kv>) -> Result<(), Error> {
        if saved.lease != 0 && !self.leases.contains_key(&saved.lease) {
            let exists = self.batcher.cluster.has_lease(saved.lease);
            let exists = exists.map_err(|source| call_error(&saved.key, source))?;
            self.leases.insert(saved.lease, exists);
        }
        let has_lease = self.leases.get(&saved.lease) == Some(&true);
        let action = self.policy.decide(&saved, live.as_ref(), has_lease);
        self.add(Write {
            action,
            key: saved.key,
            modified: live.map_or(0, |live| live.modified),
            value: saved.value,
        })
    }

    #[seeded_bug(PrefixBug::PreviewWrites, self.policy.apply => true)]
    fn add(&mut self, write: Write) -> Result<(), Error> {
        let is_write = matches!(write.action, Action::Create | Action::Overwrite | Action::Delete);
        if !is_write || !self.policy.apply {
            (self.batcher.report)(write.action, &write.key);
            return Ok(());
        }
        self.batcher.add(write)
    }
}
