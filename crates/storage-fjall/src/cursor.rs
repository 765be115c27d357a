//! A cursor over a range, based on fjall's iterator.

use crate::error::runtime_error;
use crate::key::{decode, encode_bounds, is_shared};
use crate::long_keys;
use crate::snapshots::{DetachableSnapshot, Rows};
use fjall::{Keyspace, UserKey, UserValue};
use std::ops::{Bound, RangeBounds};
use storage::{ColumnFamily, Cursor, DamageRecord, Result, read_with_retry};

/// A cursor over a range. fjall's iterator cannot seek, so a seek creates a new one.
pub(crate) struct RangeCursor<'a> {
    snapshot: &'a DetachableSnapshot,
    keyspaces: &'a [Keyspace],
    family: ColumnFamily,
    damage: &'a DamageRecord,
    low: Bound<Vec<u8>>,
    high: Bound<Vec<u8>>,
    /// Lower bound since the last seek.
    sought: Option<Bound<Vec<u8>>>,
    /// `None` at the end of the range, or if the range is empty.
    iterator: Option<Rows>,
    row: Option<(UserKey, UserValue)>,
    /// The rest of a shared row. The next one is last.
    long_rows: Vec<(UserKey, UserValue)>,
}

impl<'a> RangeCursor<'a> {
    pub(crate) fn new(
        snapshot: &'a DetachableSnapshot,
        keyspaces: &'a [Keyspace],
        family: ColumnFamily,
        damage: &'a DamageRecord,
        (low, high): (Bound<&[u8]>, Bound<&[u8]>),
    ) -> RangeCursor<'a> {
        let iterator = encode_bounds((low, high)).map(|bounds| snapshot.range(keyspaces, family, bounds));
        let (low, high) = (low.map(<[u8]>::to_vec), high.map(<[u8]>::to_vec));
        RangeCursor {
            snapshot,
            keyspaces,
            family,
            damage,
            low,
            high,
            sought: None,
            iterator,
            row: None,
            long_rows: Vec::new(),
        }
    }

    /// Returns the bounds of the rows that were not returned yet.
    fn remaining(&self, is_forward: bool) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let low = self
            .sought
            .as_ref()
            .unwrap_or(&self.low)
            .as_ref()
            .map(Vec::as_slice);
        let high = self.high.as_ref().map(Vec::as_slice);
        match &self.row {
            None => (low, high),
            Some((key, _)) if is_forward => (Bound::Excluded(decode(key)), high),
            Some((key, _)) => (low, Bound::Excluded(decode(key))),
        }
    }

    /// Returns an iterator over those rows. One that has failed may have skipped some.
    fn resume(&self, is_forward: bool) -> Option<Rows> {
        let bounds = encode_bounds(self.remaining(is_forward))?;
        Some(self.snapshot.range(self.keyspaces, self.family, bounds))
    }

    fn step(&mut self, is_forward: bool) -> Result<Option<(&[u8], &[u8])>> {
        self.row = loop {
            if let Some(row) = self.long_rows.pop() {
                break Some(row);
            }
            match self.next_stored(is_forward)? {
                Some((key, value)) if is_shared(&key) => self.expand(decode(&key), &value, is_forward)?,
                row => break row,
            }
        };
        if self.row.is_none() {
            self.iterator = None;
        }
        Ok(self.row.as_ref().map(|(key, value)| (decode(key), &value[..])))
    }

    fn expand(&mut self, prefix: &[u8], stored: &[u8], is_forward: bool) -> Result<()> {
        for (suffix, value) in long_keys::decode(stored).map_err(|error| self.damage.note(error))? {
            let key = [prefix, &suffix, &[0]].concat();
            if RangeBounds::<[u8]>::contains(&self.remaining(is_forward), decode(&key)) {
                self.long_rows.push((key.into(), value.into()));
            }
        }
        if is_forward {
            self.long_rows.reverse();
        }
        Ok(())
    }

    fn next_stored(&mut self, is_forward: bool) -> Result<Option<(UserKey, UserValue)>> {
        let row = read_with_retry(|| {
            let row = self.iterator.as_mut().and_then(|rows| match is_forward {
                true => rows.next(),
                false => rows.next_back(),
            });
            row.transpose().map_err(|error| {
                self.iterator = self.resume(is_forward);
                runtime_error(error)
            })
        });
        row.map_err(|error| self.damage.note(error))
    }
}

impl Cursor for RangeCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.step(true)
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.step(false)
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        let low = match &self.low {
            Bound::Included(low) if low[..] > *key => Bound::Included(&low[..]),
            Bound::Excluded(low) if low[..] >= *key => Bound::Excluded(&low[..]),
            _ => Bound::Included(key),
        };
        (self.sought, self.row) = (Some(low.map(<[u8]>::to_vec)), None);
        self.long_rows.clear();
        self.iterator = self.resume(true);
        Ok(())
    }
}
