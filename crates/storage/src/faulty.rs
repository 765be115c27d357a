//! A wrapper that makes chosen operations of an engine fail.

use crate::backend::{Backend, Cursor, Error, Result, Sizes, Snapshot};
use crate::{Batch, CheckpointVerifier, ColumnFamily, Extent, FailStop, KeyFilter, Pace, Trouble, Verified};
use bytes::Bytes;
use parking_lot::Mutex;
use std::ops::{Bound, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

/// An operation that can be made to fail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// `get` of the store or of a snapshot.
    Get,
    /// Opening a cursor, and each step of it.
    Scan,
    /// Taking a snapshot.
    Snapshot,
    /// `write`. A failed one changes nothing.
    Write,
    /// `flush`.
    Flush,
    /// `checkpoint`.
    Checkpoint,
}

const OPERATIONS: usize = Operation::Checkpoint as usize + 1;

/// Forwards all operations to an engine and counts them. Chosen calls return [`Error::Engine`] instead.
///
/// As with a real engine, writes are rejected after a failed write or flush.
pub struct FaultyBackend {
    inner: Arc<dyn Backend>,
    plan: Arc<FailurePlan>,
    fail_stop: FailStop,
}

/// The calls that fail. Shared with snapshots and cursors.
#[derive(Default)]
struct FailurePlan {
    counts: Mutex<[Count; OPERATIONS]>,
}

#[derive(Clone, Default)]
struct Count {
    calls: u64,
    failing: Option<RangeInclusive<u64>>,
}

impl FaultyBackend {
    /// Wraps `inner`. No operation fails yet.
    pub fn new(inner: Arc<dyn Backend>) -> FaultyBackend {
        FaultyBackend {
            inner,
            plan: Arc::default(),
            fail_stop: FailStop::default(),
        }
    }

    /// Makes the `nth` call from now on fail; 1 is the next call.
    pub fn fail_nth(&self, operation: Operation, nth: u64) {
        self.plan.set(operation, nth..=nth);
    }

    /// Makes the `nth` call from now on, and all later ones, fail.
    pub fn fail_from(&self, operation: Operation, nth: u64) {
        self.plan.set(operation, nth..=u64::MAX);
    }

    /// Returns the number of calls so far, including failed ones.
    pub fn calls(&self, operation: Operation) -> u64 {
        self.plan.counts.lock()[operation as usize].calls
    }
}

impl FailurePlan {
    fn set(&self, operation: Operation, nth: RangeInclusive<u64>) {
        let count = &mut self.counts.lock()[operation as usize];
        count.failing = Some(count.calls + nth.start()..=count.calls.saturating_add(*nth.end()));
    }

    fn call(&self, operation: Operation) -> Result<()> {
        let count = &mut self.counts.lock()[operation as usize];
        count.calls += 1;
        match &count.failing {
            Some(failing) if failing.contains(&count.calls) => Err(Error::Engine(format!(
                "injected error in {operation:?} call {}",
                count.calls
            ))),
            _ => Ok(()),
        }
    }
}

impl Backend for FaultyBackend {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.plan.call(Operation::Get)?;
        self.inner.get(family, key)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.plan.call(Operation::Get)?;
        self.inner.get_durable(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.plan.call(Operation::Snapshot)?;
        Ok(Arc::new(FaultySnapshot {
            inner: self.inner.snapshot()?,
            plan: self.plan.clone(),
        }))
    }

    fn write(&self, batch: Batch) -> Result<()> {
        self.fail_stop.guard(|| {
            self.plan.call(Operation::Write)?;
            self.inner.write(batch)
        })
    }

    fn flush(&self) -> Result<()> {
        self.fail_stop.guard(|| {
            self.plan.call(Operation::Flush)?;
            self.inner.flush()
        })
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.plan.call(Operation::Checkpoint)?;
        self.inner.checkpoint(dir)
    }

    fn defragment(&self) -> Result<()> {
        self.inner.defragment()
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.inner.extents(family)
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.inner.purge(family, keys, keep)
    }

    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        self.inner.try_purge(family, keys, keep)
    }

    fn maintain(&self) -> Result<()> {
        self.inner.maintain()
    }

    fn sizes(&self) -> Result<Sizes> {
        self.inner.sizes()
    }

    fn name(&self) -> Option<&'static str> {
        self.inner.name()
    }

    fn key_bytes_max(&self) -> usize {
        self.inner.key_bytes_max()
    }

    fn verify(&self, scratch: &Path, pace: Pace<'_>) -> Result<Verified> {
        self.inner.verify(scratch, pace)
    }

    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        self.inner.checkpoint_verifier()
    }

    fn damage(&self) -> Option<String> {
        self.inner.damage()
    }

    fn trouble(&self) -> Trouble {
        self.inner.trouble()
    }
}

struct FaultySnapshot {
    inner: Arc<dyn Snapshot>,
    plan: Arc<FailurePlan>,
}

impl Snapshot for FaultySnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.plan.call(Operation::Get)?;
        self.inner.get(family, key)
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        self.plan.call(Operation::Scan)?;
        Ok(Box::new(FaultyCursor {
            inner: self.inner.scan(family, bounds)?,
            plan: &self.plan,
        }))
    }
}

struct FaultyCursor<'a> {
    inner: Box<dyn Cursor + 'a>,
    plan: &'a FailurePlan,
}

impl Cursor for FaultyCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.plan.call(Operation::Scan)?;
        self.inner.next()
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.plan.call(Operation::Scan)?;
        self.inner.prev()
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.plan.call(Operation::Scan)?;
        self.inner.seek(key)
    }
}
