//! Children of a prefix, as in a directory.

use crate::pb::TreeNode;
use crate::ranges;
use crate::size::{self, SLICE_KEYS};
use bytes::Bytes;
use model::KeyRange;
use mvcc::{FoundVersion, Read, Result, View};
use std::ops::ControlFlow;

/// Keys of a node that are read. If there are more, the index of the store counts them.
const NODE_KEYS_MAX: i64 = 256;
/// Keys that counting a large node reads, roughly.
const COUNT_KEYS: usize = 500;
/// Keys of a node whose size a slice measures. Larger nodes get an estimate, which reads about as many.
const MEASURED_KEYS_MAX: i64 = 10_000;

/// A query for the children of a prefix.
pub struct Tree {
    /// The prefix; empty for the top level.
    pub prefix: Bytes,
    /// Separator between levels; not empty.
    pub separator: Bytes,
    /// Whether to determine sizes.
    pub with_bytes: bool,
}

/// Result of a part of a query.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TreeSlice {
    /// Nodes in order of names.
    pub nodes: Vec<TreeNode>,
    /// First key of the next node; `None` at the end.
    pub next: Option<Bytes>,
}

/// Reason why the scan of a slice has ended.
enum Stop {
    /// The last node has more keys than are read.
    LargeNode,
    /// The slice is complete. Contains the first key of the next node.
    Full(Bytes),
}

impl Tree {
    /// Returns the next nodes from `start` on, at most `nodes_max`. Considers only keys in the sorted ranges.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        nodes_max: usize,
    ) -> Result<TreeSlice> {
        let keys = ranges::within(keys, &self.prefix);
        let mut nodes: Vec<TreeNode> = Vec::new();
        let mut start = start.clone();
        let mut read = 0;
        loop {
            let mut stop = None;
            for range in ranges::starting_at(&keys, &start) {
                view.visit(&range, 0, &mut |version| {
                    let is_in_last =
                        |node: &TreeNode| node.is_prefix && version.key().starts_with(&node.name);
                    if !nodes.last().is_some_and(is_in_last) {
                        if nodes.len() >= nodes_max || read >= SLICE_KEYS {
                            stop = Some(Stop::Full(Bytes::copy_from_slice(version.key())));
                            return Ok(ControlFlow::Break(()));
                        }
                        nodes.push(self.node(&version)?);
                    }
                    read += 1;
                    if let Some(node) = nodes.last_mut() {
                        node.keys += 1;
                        node.bytes += if self.with_bytes {
                            version.bytes() as i64
                        } else {
                            0
                        };
                        if node.keys > NODE_KEYS_MAX {
                            stop = Some(Stop::LargeNode);
                            return Ok(ControlFlow::Break(()));
                        }
                    }
                    Ok(ControlFlow::Continue(()))
                })?;
                if stop.is_some() {
                    break;
                }
            }
            let node = match stop {
                None => return Ok(TreeSlice { nodes, next: None }),
                Some(Stop::Full(next)) => {
                    let next = Some(next);
                    return Ok(TreeSlice { nodes, next });
                }
                Some(Stop::LargeNode) => nodes.last_mut(),
            };
            let mut after = None;
            if let Some(node) = node {
                read += self.complete(view, &ranges::within(&keys, &node.name), node)?;
                after = KeyRange::after_prefix(&node.name);
            }
            match after {
                Some(after) => start = after,
                None => return Ok(TreeSlice { nodes, next: None }),
            }
        }
    }

    /// Returns the node of a key, without the key itself.
    fn node(&self, version: &FoundVersion<'_>) -> Result<TreeNode> {
        let key = version.key();
        let rest = &key[self.prefix.len()..];
        let separator = rest
            .windows(self.separator.len())
            .position(|part| part == &self.separator[..]);
        Ok(match separator {
            Some(position) => TreeNode {
                name: Bytes::copy_from_slice(&key[..self.prefix.len() + position + self.separator.len()]),
                is_prefix: true,
                ..Default::default()
            },
            None => TreeNode {
                name: Bytes::copy_from_slice(key),
                mod_revision: version.modified()?.0,
                lease: version.lease()?,
                ..Default::default()
            },
        })
    }

    /// Determines the number and size of the keys in a large node. Returns about how many keys it has read.
    fn complete(&self, view: &View, keys: &[KeyRange], node: &mut TreeNode) -> Result<usize> {
        node.keys = count(view, keys)?;
        if !self.with_bytes {
            return Ok(COUNT_KEYS);
        }
        node.estimated = node.keys > MEASURED_KEYS_MAX;
        node.bytes = match node.estimated {
            true => size::estimate(view, keys)?,
            false => size::measure(view, keys, &node.name, &Bytes::new())?.bytes,
        };
        Ok(COUNT_KEYS + node.keys.min(MEASURED_KEYS_MAX) as usize)
    }
}

/// Returns the number of keys in disjoint ranges.
pub fn count(view: &View, keys: &[KeyRange]) -> Result<i64> {
    keys.iter()
        .try_fold(0, |sum, range| Ok(sum + view.count(range, 0)? as i64))
}
