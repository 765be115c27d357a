//! Changes that are applied atomically.

use crate::ColumnFamily;
use bytes::Bytes;

/// One change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Op {
    /// Sets a key.
    Put(ColumnFamily, Bytes, Bytes),
    /// Removes a key. Has no effect if the key does not exist.
    Delete(ColumnFamily, Bytes),
    /// Removes every key in `[start, end)`.
    DeleteRange(ColumnFamily, Bytes, Bytes),
}

/// Changes in order. If two affect the same key, the later one wins.
#[derive(Clone, Default, Debug)]
pub struct Batch {
    ops: Vec<Op>,
    bytes: usize,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Batch {
        Batch::default()
    }

    /// Sets `key` to `value`.
    pub fn put(&mut self, family: ColumnFamily, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let (key, value) = (key.into(), value.into());
        self.bytes += key.len() + value.len();
        self.ops.push(Op::Put(family, key, value));
    }

    /// Removes `key`.
    pub fn delete(&mut self, family: ColumnFamily, key: impl Into<Bytes>) {
        let key = key.into();
        self.bytes += key.len();
        self.ops.push(Op::Delete(family, key));
    }

    /// Removes `[start, end)`.
    pub fn delete_range(&mut self, family: ColumnFamily, start: impl Into<Bytes>, end: impl Into<Bytes>) {
        let (start, end) = (start.into(), end.into());
        self.bytes += start.len() + end.len();
        self.ops.push(Op::DeleteRange(family, start, end));
    }

    /// Returns the changes, in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// Consumes the batch and returns its changes.
    pub fn into_ops(self) -> Vec<Op> {
        self.ops
    }

    /// Returns whether there are no changes.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Returns the total size of all keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}
