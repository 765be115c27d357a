//! A persistent (copy-on-write) B+ tree. A copy is one pointer, and the next change copies only the nodes on its path.
//! So a snapshot per commit costs a few nodes instead of a copy of the map. Readers need no lock, and reference counts
//! free what no snapshot can see.
//!
//! With 10,000 rows, `OrdMap` of imbl 7.1 takes 2 % fewer instructions for a write, but 5 % more for a lookup and twice as
//! many for a scan. It would also add code under the MPL to the programs.

use bytes::Bytes;
use std::ops::Bound;
use std::sync::Arc;

/// Maximum number of rows in a leaf, and of children of an inner node. Larger nodes mean fewer levels, but more copying
/// per change.
const NODE_LEN_MAX: usize = 32;

/// A node with fewer items is merged with a neighbour that has space.
const NODE_LEN_MERGE: usize = NODE_LEN_MAX / 4;

/// A key and its value in one allocation. The bytes are copied, because a caller's `Bytes` may be a small part of a
/// large network buffer, which the row would keep alive.
#[derive(Clone, Debug)]
pub(super) struct Row {
    bytes: Bytes,
    key_len: usize,
}

impl Row {
    pub(super) fn new(key: &[u8], value: &[u8]) -> Row {
        let mut bytes = Vec::with_capacity(key.len() + value.len());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
        Row {
            bytes: bytes.into(),
            key_len: key.len(),
        }
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len]
    }

    pub(super) fn value(&self) -> &[u8] {
        &self.bytes[self.key_len..]
    }

    fn len(&self) -> u64 {
        self.bytes.len() as u64
    }
}

#[derive(Debug)]
enum Node {
    Leaf(Vec<Row>),
    Inner(Vec<Child>),
}

/// A child of an inner node. Its rows are at or after `low` and before the `low` of the next child. The `low` of the
/// first child is never used, because the parent's bound applies.
#[derive(Clone, Debug)]
struct Child {
    low: Arc<[u8]>,
    node: Arc<Node>,
}

impl Clone for Node {
    /// Reserves space for the change that follows the copy.
    fn clone(&self) -> Node {
        fn copy_with_capacity<T: Clone>(items: &[T]) -> Vec<T> {
            let mut copy = Vec::with_capacity(NODE_LEN_MAX);
            copy.extend_from_slice(items);
            copy
        }
        match self {
            Node::Leaf(rows) => Node::Leaf(copy_with_capacity(rows)),
            Node::Inner(children) => Node::Inner(copy_with_capacity(children)),
        }
    }
}

impl Node {
    fn len(&self) -> usize {
        match self {
            Node::Leaf(rows) => rows.len(),
            Node::Inner(children) => children.len(),
        }
    }

    fn bytes(&self) -> u64 {
        match self {
            Node::Leaf(rows) => rows.iter().map(Row::len).sum(),
            Node::Inner(children) => children.iter().map(|child| child.node.bytes()).sum(),
        }
    }
}

/// The map. `clone` creates a snapshot.
#[derive(Clone, Debug)]
pub(super) struct PersistentTree {
    root: Arc<Node>,
    bytes: u64,
}

impl Default for PersistentTree {
    fn default() -> PersistentTree {
        PersistentTree {
            root: Arc::new(Node::Leaf(Vec::new())),
            bytes: 0,
        }
    }
}

impl PersistentTree {
    /// Returns the total size of all keys and values in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Inner(children) => node = &children[child_of(children, key)].node,
                Node::Leaf(rows) => {
                    let at = rows.binary_search_by(|row| row.key().cmp(key)).ok()?;
                    return Some(rows[at].bytes.slice(rows[at].key_len..));
                }
            }
        }
    }

    pub(super) fn insert(&mut self, key: &[u8], value: &[u8]) {
        let row = Row::new(key, value);
        self.bytes += row.len();
        let mut replaced = 0;
        if let Some(right) = insert(&mut self.root, row, &mut replaced) {
            let left = Child {
                low: Arc::from([]),
                node: self.root.clone(),
            };
            self.root = Arc::new(Node::Inner(vec![left, right]));
        }
        self.bytes -= replaced;
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        // Check first, because removing a missing key would copy the path for nothing.
        if self.get(key).is_some() {
            self.bytes -= remove(&mut self.root, key);
            self.shrink_root();
        }
    }

    /// Removes the keys in `[start, end)`.
    pub(super) fn remove_range(&mut self, start: &[u8], end: &[u8]) {
        let mut cursor = self.cursor();
        cursor.seek(Bound::Included(start));
        if start < end && cursor.next().is_some_and(|row| row.key() < end) {
            self.bytes -= remove_range(&mut self.root, start, end);
            self.shrink_root();
        }
    }

    /// Returns a cursor before the first row.
    pub(super) fn cursor(&self) -> TreeCursor<'_> {
        let mut cursor = TreeCursor {
            root: &self.root,
            path: Vec::new(),
            rows: &[],
            at: 0,
        };
        cursor.seek(Bound::Unbounded);
        cursor
    }

    fn shrink_root(&mut self) {
        while let Node::Inner(children) = &*self.root {
            self.root = match &children[..] {
                [] => PersistentTree::default().root,
                [only] => only.node.clone(),
                _ => return,
            };
        }
    }
}

/// Returns the index of the child that `key` belongs to.
fn child_of(children: &[Child], key: &[u8]) -> usize {
    children[1..].partition_point(|child| &*child.low <= key)
}

/// Inserts or replaces a row. Returns a new right neighbour if `node` was split.
fn insert(node: &mut Arc<Node>, row: Row, replaced: &mut u64) -> Option<Child> {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => match rows.binary_search_by(|other| other.key().cmp(row.key())) {
            Ok(at) => {
                *replaced = rows[at].len();
                rows[at] = row;
                None
            }
            Err(at) => {
                let right = insert_split(rows, at, row)?;
                Some(Child {
                    low: right[0].key().into(),
                    node: Arc::new(Node::Leaf(right)),
                })
            }
        },
        Node::Inner(children) => {
            let at = child_of(children, row.key());
            let child = insert(&mut children[at].node, row, replaced)?;
            let right = insert_split(children, at + 1, child)?;
            Some(Child {
                low: right[0].low.clone(),
                node: Arc::new(Node::Inner(right)),
            })
        }
    }
}

/// Inserts an item. Splits off the right part if there is no space. When appending, the left part stays full: otherwise
/// column families that grow at their end would fill only half of each node.
fn insert_split<T>(items: &mut Vec<T>, at: usize, item: T) -> Option<Vec<T>> {
    if items.len() < NODE_LEN_MAX {
        items.insert(at, item);
        return None;
    }
    let half = NODE_LEN_MAX / 2;
    let mut right = items.split_off(if at == NODE_LEN_MAX { at } else { half });
    if at > half {
        right.insert(at - items.len(), item);
    } else {
        items.insert(at, item);
    }
    Some(right)
}

/// Removes an existing row. Returns its size.
fn remove(node: &mut Arc<Node>, key: &[u8]) -> u64 {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => match rows.binary_search_by(|row| row.key().cmp(key)) {
            Ok(at) => rows.remove(at).len(),
            Err(_) => 0,
        },
        Node::Inner(children) => {
            let at = child_of(children, key);
            let removed = remove(&mut children[at].node, key);
            rebalance(children, at);
            removed
        }
    }
}

/// Removes `[start, end)`. Drops whole subtrees without copying them. Returns the number of bytes removed.
fn remove_range(node: &mut Arc<Node>, start: &[u8], end: &[u8]) -> u64 {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => {
            let from = rows.partition_point(|row| row.key() < start);
            let to = rows.partition_point(|row| row.key() < end);
            rows.drain(from..to).map(|row| row.len()).sum()
        }
        Node::Inner(children) => {
            let (from, to) = (child_of(children, start), child_of(children, end));
            let mut removed = remove_range(&mut children[from].node, start, end);
            if from < to {
                removed += remove_range(&mut children[to].node, start, end);
                removed += children
                    .drain(from + 1..to)
                    .map(|child| child.node.bytes())
                    .sum::<u64>();
            }
            rebalance(children, from);
            removed
        }
    }
}

/// Removes the children at `at` and after it if they are empty. Merges the remaining ones there with a neighbour if one
/// of the two is nearly empty. The key range of a removed child passes to its left neighbour, or to the new first
/// child.
fn rebalance(children: &mut Vec<Child>, at: usize) {
    for at in [at + 1, at] {
        if children.get(at).is_some_and(|child| child.node.len() == 0) {
            children.remove(at);
        }
    }
    for left in [at + 1, at, at.wrapping_sub(1)] {
        let (Some(a), Some(b)) = (children.get(left), children.get(left.wrapping_add(1))) else {
            continue;
        };
        let (a, b) = (a.node.len(), b.node.len());
        if a.min(b) < NODE_LEN_MERGE && a + b <= NODE_LEN_MAX {
            let right = children.remove(left + 1);
            merge(&mut children[left].node, right);
        }
    }
}

/// Appends the contents of `right` to its left neighbour, which is on the same level.
fn merge(left: &mut Arc<Node>, right: Child) {
    match (Arc::make_mut(left), Arc::unwrap_or_clone(right.node)) {
        (Node::Leaf(left), Node::Leaf(rows)) => left.extend(rows),
        (Node::Inner(left), Node::Inner(mut children)) => {
            // It was a first child, whose own bound was not used. From now on it is.
            children[0].low = right.low;
            left.extend(children);
        }
        _ => unreachable!("leaves are all on one level"),
    }
}

/// A cursor, positioned between two rows.
pub(super) struct TreeCursor<'a> {
    root: &'a Node,
    /// Inner nodes above the leaf, with the index of the child taken in each.
    path: Vec<(&'a [Child], usize)>,
    rows: &'a [Row],
    /// Index of the row after the cursor.
    at: usize,
}

impl<'a> TreeCursor<'a> {
    /// Moves before the first row within the lower bound.
    pub(super) fn seek(&mut self, bound: Bound<&[u8]>) {
        match bound {
            Bound::Unbounded => self.descend(|_| 0, |_| 0),
            Bound::Included(key) => {
                self.descend(|c| child_of(c, key), |r| r.partition_point(|row| row.key() < key))
            }
            Bound::Excluded(key) => self.descend(
                |c| child_of(c, key),
                |r| r.partition_point(|row| row.key() <= key),
            ),
        }
    }

    /// Moves after the last row within the upper bound.
    pub(super) fn seek_back(&mut self, bound: Bound<&[u8]>) {
        match bound {
            Bound::Unbounded => self.descend(|c| c.len() - 1, |r| r.len()),
            Bound::Included(key) => self.seek(Bound::Excluded(key)),
            Bound::Excluded(key) => self.seek(Bound::Included(key)),
        }
    }

    /// Returns the row after the cursor and moves past it.
    pub(super) fn next(&mut self) -> Option<&'a Row> {
        while self.at == self.rows.len() {
            let (children, at) = self.ascend(|children, at| at + 1 < children.len())?;
            self.enter(&children[at + 1].node, at + 1, children, |_| 0, |_| 0);
        }
        self.at += 1;
        Some(&self.rows[self.at - 1])
    }

    /// Returns the row before the cursor and moves before it.
    pub(super) fn prev(&mut self) -> Option<&'a Row> {
        while self.at == 0 {
            let (children, at) = self.ascend(|_, at| at > 0)?;
            self.enter(
                &children[at - 1].node,
                at - 1,
                children,
                |c| c.len() - 1,
                |r| r.len(),
            );
        }
        self.at -= 1;
        Some(&self.rows[self.at])
    }

    /// Moves up to the lowest inner node with another child in the wanted direction. Changes nothing if there is none.
    fn ascend(&mut self, turns: impl Fn(&[Child], usize) -> bool) -> Option<(&'a [Child], usize)> {
        let level = self
            .path
            .iter()
            .rposition(|&(children, at)| turns(children, at))?;
        let turn = self.path[level];
        self.path.truncate(level);
        Some(turn)
    }

    fn enter(
        &mut self,
        node: &'a Node,
        at: usize,
        children: &'a [Child],
        pick: impl Fn(&[Child]) -> usize,
        gap: impl Fn(&[Row]) -> usize,
    ) {
        self.path.push((children, at));
        self.descend_from(node, pick, gap);
    }

    fn descend(&mut self, pick: impl Fn(&[Child]) -> usize, gap: impl Fn(&[Row]) -> usize) {
        self.path.clear();
        self.descend_from(self.root, pick, gap);
    }

    fn descend_from(
        &mut self,
        mut node: &'a Node,
        pick: impl Fn(&[Child]) -> usize,
        gap: impl Fn(&[Row]) -> usize,
    ) {
        loop {
            match node {
                Node::Inner(children) => {
                    let at = pick(children);
                    self.path.push((children, at));
                    node = &children[at].node;
                }
                Node::Leaf(rows) => {
                    (self.rows, self.at) = (rows, gap(rows));
                    return;
                }
            }
        }
    }
}
