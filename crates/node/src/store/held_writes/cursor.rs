//! A cursor over the rows of the storage engine and the changes that it does not have yet.

use super::layers::{Changes, covers};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::Range;
use storage::{Cursor, Result};

pub(super) struct MergingCursor<'a> {
    base: Box<dyn Cursor + 'a>,
    /// A copy of the engine's last row, and what has become of it.
    row: (Vec<u8>, Vec<u8>),
    state: RowState,
    /// In the order of their keys.
    changes: Vec<(Bytes, Option<Bytes>)>,
    /// Positions of the changes that the cursor has not passed.
    remaining: Range<usize>,
    deleted: Vec<Range<Bytes>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RowState {
    Passed,
    Ahead,
    /// The engine has no more rows.
    End,
}

impl<'a> MergingCursor<'a> {
    pub(crate) fn new(base: Box<dyn Cursor + 'a>, changes: Changes) -> MergingCursor<'a> {
        MergingCursor {
            base,
            row: Default::default(),
            state: RowState::Passed,
            remaining: 0..changes.rows.len(),
            changes: changes.rows.into_iter().collect(),
            deleted: changes.deleted,
        }
    }

    fn fetch(&mut self, is_forward: bool) -> Result<()> {
        while self.state == RowState::Passed {
            let row = if is_forward {
                self.base.next()?
            } else {
                self.base.prev()?
            };
            match row {
                None => self.state = RowState::End,
                Some((key, _)) if covers(&self.deleted, key) => {}
                Some((key, value)) => {
                    key.clone_into(&mut self.row.0);
                    value.clone_into(&mut self.row.1);
                    self.state = RowState::Ahead;
                }
            }
        }
        Ok(())
    }

    fn step(&mut self, is_forward: bool) -> Result<Option<(&[u8], &[u8])>> {
        loop {
            self.fetch(is_forward)?;
            let mut rest = self.remaining.clone();
            let change = if is_forward { rest.next() } else { rest.next_back() };
            // `Less` if the engine's row comes first.
            let order = match (self.state, change) {
                (RowState::End, None) => return Ok(None),
                (RowState::End, Some(_)) => Ordering::Greater,
                (_, None) => Ordering::Less,
                (_, Some(at)) if is_forward => self.row.0[..].cmp(&self.changes[at].0[..]),
                (_, Some(at)) => self.changes[at].0[..].cmp(&self.row.0[..]),
            };
            if order.is_le() {
                self.state = RowState::Passed;
            }
            let Some(at) = change.filter(|_| order.is_ge()) else {
                return Ok(Some((&self.row.0, &self.row.1)));
            };
            self.remaining = rest;
            if self.changes[at].1.is_some() {
                let (key, value) = &self.changes[at];
                return Ok(value.as_deref().map(|value| (&key[..], value)));
            }
        }
    }
}

impl Cursor for MergingCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.step(true)
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.step(false)
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.state = RowState::Passed;
        self.remaining = self.changes.partition_point(|(other, _)| &other[..] < key)..self.changes.len();
        self.base.seek(key)
    }
}
