//! Finds the watchers of a key, with a hash map for single keys and an interval tree for ranges.
//!
//! The tree is a treap ordered by (start, end). Each node has the largest end in its subtree, so a lookup visits only
//! subtrees that can contain the key. Watchers of the same range share a node. Each watcher knows its slot in the
//! node's list, so that removing one of many takes constant time.

use super::watcher::Kinds;
use bytes::Bytes;
use model::{EventKind, KeyRange};
use std::cmp::Ordering;
use std::collections::HashMap;

/// Id of a watcher in the hub's [`crate::state::watcher::WatcherSlab`].
pub(crate) type Id = u32;

/// Number of maps for the keys of many watchers. A map that grows moves all its entries, which takes half a second for a
/// million. Writes wait meanwhile.
const SHARDS: usize = 256;

/// An [`Index`] for each combination of filters in use, so that an event costs nothing for the watchers that drop it.
#[derive(Default)]
pub(crate) struct FilteredIndex(Vec<(Kinds, Index)>);

impl FilteredIndex {
    pub(crate) fn of(&self, kinds: Kinds) -> Option<&Index> {
        self.0
            .iter()
            .find(|(own, _)| *own == kinds)
            .map(|(_, index)| index)
    }

    pub(crate) fn of_mut(&mut self, kinds: Kinds) -> &mut Index {
        let position = self.0.iter().position(|(own, _)| *own == kinds);
        let position = position.unwrap_or_else(|| {
            // Among few watchers, most keys then meet an empty map, and aren't hashed.
            self.0.push((kinds, Index::large()));
            self.0.len() - 1
        });
        &mut self.0[position].1
    }

    /// Calls `found` with the watchers that want this change of `key`.
    pub(crate) fn matching(&self, key: &[u8], kind: EventKind, mut found: impl FnMut(&[Id])) {
        for (_, index) in self.0.iter().filter(|(kinds, _)| kinds.contains(kind)) {
            index.matching(key, &mut found);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|(_, index)| index.len()).sum()
    }
}

pub(crate) struct Index {
    /// Watchers of single keys. The length is a power of two.
    keys: Vec<HashMap<Bytes, Vec<Id>>>,
    ranges: IntervalTree,
}

/// An index for a few thousand watchers.
impl Default for Index {
    fn default() -> Index {
        Index {
            keys: vec![HashMap::new()],
            ranges: IntervalTree::default(),
        }
    }
}

impl Index {
    /// Creates an index for any number of watchers.
    pub(crate) fn large() -> Index {
        Index {
            keys: vec![HashMap::new(); SHARDS],
            ..Index::default()
        }
    }

    /// Returns the position of the map for a key. Depends on the last bytes, which differ most between similar keys. A
    /// client that chooses its keys to share a map only makes that one grow slowly.
    fn shard(&self, key: &[u8]) -> usize {
        let last = key.last_chunk::<8>().map_or_else(
            || key.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
            |last| u64::from_be_bytes(*last),
        );
        (last.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize & (self.keys.len() - 1)
    }

    /// Adds a watcher and returns its slot, which [`Index::remove`] needs.
    pub(crate) fn insert(&mut self, range: &KeyRange, id: Id) -> u32 {
        let ids = match range {
            KeyRange::Single(key) => {
                let shard = self.shard(key);
                self.keys[shard].entry(key.clone()).or_default()
            }
            KeyRange::Interval(start, end) => self.ranges.entry(start, End::Before(end.clone())),
            KeyRange::From(start) => self.ranges.entry(start, End::Open),
        };
        ids.push(id);
        (ids.len() - 1) as u32
    }

    /// Removes the watcher in this slot. Returns the watcher that was moved into the slot, if any.
    pub(crate) fn remove(&mut self, range: &KeyRange, slot: u32) -> Option<Id> {
        match range {
            KeyRange::Single(key) => {
                let shard = self.shard(key);
                let ids = self.keys[shard].get_mut(key)?;
                let moved = swap_remove_slot(ids, slot);
                if ids.is_empty() {
                    self.keys[shard].remove(key);
                }
                moved
            }
            KeyRange::Interval(start, end) => self.ranges.remove(start, &End::Before(end.clone()), slot),
            KeyRange::From(start) => self.ranges.remove(start, &End::Open, slot),
        }
    }

    /// Calls `found` with the watchers of `key`, one or more slices in total.
    pub(crate) fn matching(&self, key: &[u8], mut found: impl FnMut(&[Id])) {
        if let Some(ids) = self.keys[self.shard(key)].get(key) {
            found(ids);
        }
        self.ranges.stab(self.ranges.root, key, &mut found);
    }

    /// Returns the watcher in this slot.
    pub(crate) fn get(&self, range: &KeyRange, slot: u32) -> Option<Id> {
        let of_range = |start, end| {
            let node = self.ranges.find(start, &end)?;
            Some(&self.ranges.nodes[node as usize].ids)
        };
        let ids = match range {
            KeyRange::Single(key) => self.keys[self.shard(key)].get(key),
            KeyRange::Interval(start, end) => of_range(start, End::Before(end.clone())),
            KeyRange::From(start) => of_range(start, End::Open),
        };
        ids?.get(slot as usize).copied()
    }

    /// Returns the number of watchers. Takes time proportional to the number of ranges.
    pub(crate) fn len(&self) -> usize {
        let of_ranges = self.ranges.nodes.iter().map(|node| node.ids.len());
        let of_keys = self.keys.iter().flat_map(HashMap::values).map(Vec::len);
        of_keys.chain(of_ranges).sum()
    }

    /// Returns whether there are no watchers.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.root == NIL && self.keys.iter().all(HashMap::is_empty)
    }
}

fn swap_remove_slot(ids: &mut Vec<Id>, slot: u32) -> Option<Id> {
    let slot = slot as usize;
    if slot < ids.len() {
        ids.swap_remove(slot);
    }
    ids.get(slot).copied()
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum End {
    Before(Bytes),
    Open,
}

impl End {
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < &end[..],
            End::Open => true,
        }
    }
}

const NIL: u32 = u32::MAX;

struct Node {
    start: Bytes,
    end: End,
    /// Largest end in this subtree.
    max_end: End,
    /// Random, because with predictable priorities a client could choose ranges that degrade the tree to a list.
    priority: u64,
    left: u32,
    right: u32,
    ids: Vec<Id>,
}

struct IntervalTree {
    nodes: Vec<Node>,
    free: Vec<u32>,
    root: u32,
}

impl Default for IntervalTree {
    fn default() -> IntervalTree {
        IntervalTree {
            nodes: Vec::new(),
            free: Vec::new(),
            root: NIL,
        }
    }
}

impl IntervalTree {
    fn entry(&mut self, start: &Bytes, end: End) -> &mut Vec<Id> {
        let node = match self.find(start, &end) {
            Some(node) => node,
            None => {
                let node = self.allocate(start.clone(), end);
                self.root = self.insert(self.root, node);
                node
            }
        };
        &mut self.nodes[node as usize].ids
    }

    fn remove(&mut self, start: &Bytes, end: &End, slot: u32) -> Option<Id> {
        let node = self.find(start, end)?;
        let moved = swap_remove_slot(&mut self.nodes[node as usize].ids, slot);
        if self.nodes[node as usize].ids.is_empty() {
            self.root = self.unlink(self.root, node);
            let freed = &mut self.nodes[node as usize];
            freed.start = Bytes::new();
            freed.end = End::Open;
            freed.max_end = End::Open;
            freed.ids = Vec::new();
            self.free.push(node);
        }
        moved
    }

    fn stab(&self, at: u32, key: &[u8], found: &mut impl FnMut(&[Id])) {
        if at == NIL {
            return;
        }
        let node = &self.nodes[at as usize];
        if !node.max_end.is_after(key) {
            return;
        }
        self.stab(node.left, key, found);
        if key >= &node.start[..] {
            if node.end.is_after(key) {
                found(&node.ids);
            }
            self.stab(node.right, key, found);
        }
    }

    fn find(&self, start: &Bytes, end: &End) -> Option<u32> {
        let mut at = self.root;
        while at != NIL {
            let node = &self.nodes[at as usize];
            at = match (start, end).cmp(&(&node.start, &node.end)) {
                Ordering::Less => node.left,
                Ordering::Greater => node.right,
                Ordering::Equal => return Some(at),
            };
        }
        None
    }

    fn allocate(&mut self, start: Bytes, end: End) -> u32 {
        let node = Node {
            start,
            max_end: end.clone(),
            end,
            priority: rand::random(),
            left: NIL,
            right: NIL,
            ids: Vec::new(),
        };
        match self.free.pop() {
            Some(at) => {
                self.nodes[at as usize] = node;
                at
            }
            None => {
                self.nodes.push(node);
                (self.nodes.len() - 1) as u32
            }
        }
    }

    fn insert(&mut self, at: u32, new: u32) -> u32 {
        if at == NIL {
            return new;
        }
        if self.nodes[new as usize].priority > self.nodes[at as usize].priority {
            let (left, right) = self.split(at, new);
            self.nodes[new as usize].left = left;
            self.nodes[new as usize].right = right;
            self.update(new);
            return new;
        }
        if self.precedes(new, at) {
            self.nodes[at as usize].left = self.insert(self.nodes[at as usize].left, new);
        } else {
            self.nodes[at as usize].right = self.insert(self.nodes[at as usize].right, new);
        }
        self.update(at);
        at
    }

    /// Splits a subtree into the nodes ordered before and after `new`.
    fn split(&mut self, at: u32, new: u32) -> (u32, u32) {
        if at == NIL {
            return (NIL, NIL);
        }
        if self.precedes(new, at) {
            let (left, right) = self.split(self.nodes[at as usize].left, new);
            self.nodes[at as usize].left = right;
            self.update(at);
            (left, at)
        } else {
            let (left, right) = self.split(self.nodes[at as usize].right, new);
            self.nodes[at as usize].right = left;
            self.update(at);
            (at, right)
        }
    }

    fn unlink(&mut self, at: u32, target: u32) -> u32 {
        if at == NIL {
            return NIL;
        }
        if at == target {
            return self.merge(self.nodes[at as usize].left, self.nodes[at as usize].right);
        }
        if self.precedes(target, at) {
            self.nodes[at as usize].left = self.unlink(self.nodes[at as usize].left, target);
        } else {
            self.nodes[at as usize].right = self.unlink(self.nodes[at as usize].right, target);
        }
        self.update(at);
        at
    }

    /// Merges two trees. All nodes of `left` must be ordered before those of `right`.
    fn merge(&mut self, left: u32, right: u32) -> u32 {
        if left == NIL {
            return right;
        }
        if right == NIL {
            return left;
        }
        if self.nodes[left as usize].priority > self.nodes[right as usize].priority {
            self.nodes[left as usize].right = self.merge(self.nodes[left as usize].right, right);
            self.update(left);
            left
        } else {
            self.nodes[right as usize].left = self.merge(left, self.nodes[right as usize].left);
            self.update(right);
            right
        }
    }

    fn precedes(&self, one: u32, other: u32) -> bool {
        let (one, other) = (&self.nodes[one as usize], &self.nodes[other as usize]);
        (&one.start, &one.end) < (&other.start, &other.end)
    }

    fn update(&mut self, at: u32) {
        let node = &self.nodes[at as usize];
        let mut max_end = &node.end;
        for child in [node.left, node.right] {
            if child != NIL {
                max_end = max_end.max(&self.nodes[child as usize].max_end);
            }
        }
        if *max_end != node.max_end {
            self.nodes[at as usize].max_end = max_end.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn range(kind: u8, start: u8, end: u8) -> KeyRange {
        let key = |byte: u8| Bytes::copy_from_slice(&[byte]);
        match kind % 3 {
            0 => KeyRange::Single(key(start)),
            1 => KeyRange::Interval(key(start), key(end.max(start) + 1)),
            _ => KeyRange::From(key(start)),
        }
    }

    fn found(index: &Index, key: &[u8]) -> Vec<Id> {
        let mut found = Vec::new();
        index.matching(key, |ids| found.extend_from_slice(ids));
        found.sort();
        found
    }

    proptest! {
        #[test]
        fn lookups_match_a_linear_search(
            steps in prop::collection::vec((any::<bool>(), any::<u8>(), 0u8..20, 0u8..20), 1..200)
        ) {
            let mut index = Index::large();
            let mut list: Vec<(Id, KeyRange, u32)> = Vec::new();
            for (number, (add, kind, start, end)) in steps.into_iter().enumerate() {
                if add || list.is_empty() {
                    let range = range(kind, start, end);
                    let slot = index.insert(&range, number as Id);
                    list.push((number as Id, range, slot));
                } else {
                    let (_, range, slot) = list.swap_remove((start as usize * 20 + end as usize) % list.len());
                    if let Some(moved) = index.remove(&range, slot) {
                        list.iter_mut().find(|entry| entry.0 == moved).unwrap().2 = slot;
                    }
                }
                for key in 0..22u8 {
                    let mut wanted: Vec<Id> = list.iter().filter(|e| e.1.contains(&[key])).map(|e| e.0).collect();
                    wanted.sort();
                    prop_assert_eq!(found(&index, &[key]), wanted);
                }
            }
        }
    }

    #[test]
    fn removing_all_ranges_frees_all_nodes() {
        let mut index = Index::default();
        for start in 0..100 {
            index.insert(&range(1, start, start + 3), start as Id);
        }
        for start in 0..100 {
            assert_eq!(index.remove(&range(1, start, start + 3), 0), None);
        }
        assert!(index.is_empty());
        assert_eq!(index.ranges.free.len(), 100);
    }
}
