//! A cursor over a range, based on fjall's iterator.

use crate::error::runtime_error;
use crate::key::{decode, encode_bounds};
use fjall::{Iter, Keyspace, Readable, Snapshot, UserKey, UserValue};
use std::ops::Bound;
use storage::{Cursor, DamageRecord, Result};

/// A cursor over a range. fjall's iterator cannot seek, so a seek creates a new one.
pub struct RangeCursor<'a> {
    snapshot: &'a Snapshot,
    keyspace: &'a Keyspace,
    damage: &'a DamageRecord,
    low: Bound<Vec<u8>>,
    high: Bound<Vec<u8>>,
    /// `None` at the end of the range, or if the range is empty.
    iterator: Option<Iter>,
    row: Option<(UserKey, UserValue)>,
}

impl<'a> RangeCursor<'a> {
    pub fn new(
        snapshot: &'a Snapshot,
        keyspace: &'a Keyspace,
        damage: &'a DamageRecord,
        (low, high): (Bound<&[u8]>, Bound<&[u8]>),
    ) -> RangeCursor<'a> {
        let iterator = iterate(snapshot, keyspace, (low, high));
        let (low, high) = (low.map(<[u8]>::to_vec), high.map(<[u8]>::to_vec));
        RangeCursor {
            snapshot,
            keyspace,
            damage,
            low,
            high,
            iterator,
            row: None,
        }
    }

    fn set_row(&mut self, row: Option<fjall::Guard>) -> Result<Option<(&[u8], &[u8])>> {
        self.row = row
            .map(|row| row.into_inner().map_err(|e| self.damage.note(runtime_error(e))))
            .transpose()?;
        if self.row.is_none() {
            self.iterator = None;
        }
        Ok(self.row.as_ref().map(|(key, value)| (decode(key), &value[..])))
    }
}

fn iterate(snapshot: &Snapshot, keyspace: &Keyspace, bounds: (Bound<&[u8]>, Bound<&[u8]>)) -> Option<Iter> {
    Some(snapshot.range(keyspace, encode_bounds(bounds)?))
}

impl Cursor for RangeCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        let row = self.iterator.as_mut().and_then(Iterator::next);
        self.set_row(row)
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        let row = self.iterator.as_mut().and_then(DoubleEndedIterator::next_back);
        self.set_row(row)
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        let low = match &self.low {
            Bound::Included(low) if low[..] > *key => Bound::Included(&low[..]),
            Bound::Excluded(low) if low[..] >= *key => Bound::Excluded(&low[..]),
            _ => Bound::Included(key),
        };
        let high = self.high.as_ref().map(Vec::as_slice);
        self.iterator = iterate(self.snapshot, self.keyspace, (low, high));
        Ok(())
    }
}
