//! An ordered map from fences to pages, for lookups that touch few cache lines.
//!
//! A `BTreeMap<Bytes, _>` follows a pointer for each comparison, which made it the largest cost of a put in a store of a
//! million keys. Here a search compares integers in two arrays.

use bytes::Bytes;
use std::ops::Bound;

/// Fences at which a node is split.
const NODE_LEN_MAX: usize = if cfg!(test) { 4 } else { 128 };

/// Two levels: the first fence of each node, and the nodes, none of which is empty.
pub(super) struct FenceMap<V>(Node<Node<V>>);

/// Keys in order, each with a value.
struct Node<V> {
    /// Common to all keys.
    prefix: Vec<u8>,
    /// The eight bytes of each key after the prefix, padded with zeros.
    heads: Vec<u64>,
    keys: Vec<Bytes>,
    values: Vec<V>,
}

impl<V> Default for FenceMap<V> {
    fn default() -> FenceMap<V> {
        FenceMap(Node::new(Vec::new(), Vec::new()))
    }
}

impl<V> FenceMap<V> {
    /// Returns the last element up to `high`.
    pub(crate) fn floor(&self, high: Bound<&[u8]>) -> Option<(&Bytes, &V)> {
        let node = &self.0.values[self.0.floor(high)?];
        node.floor(high).map(|at| (&node.keys[at], &node.values[at]))
    }

    pub(crate) fn floor_mut(&mut self, key: &[u8]) -> Option<&mut V> {
        let at = self.0.floor(Bound::Included(key))?;
        let node = &mut self.0.values[at];
        node.floor(Bound::Included(key)).map(|at| &mut node.values[at])
    }

    /// Iterates over the elements from the last one to the first.
    pub(crate) fn iter_back_mut(&mut self) -> impl Iterator<Item = (&Bytes, &mut V)> {
        let nodes = self.0.values.iter_mut().rev();
        nodes.flat_map(|node| node.keys.iter().zip(&mut node.values).rev())
    }

    /// Adds a fence that the map does not have.
    pub(crate) fn insert(&mut self, fence: Bytes, value: V) {
        let at = match self.0.floor(Bound::Included(&fence)) {
            Some(at) => at,
            None if self.0.keys.is_empty() => {
                return self
                    .0
                    .insert(0, fence.clone(), Node::new(vec![fence], vec![value]));
            }
            None => {
                self.0.replace_key(0, fence.clone());
                0
            }
        };
        let node = &mut self.0.values[at];
        let after = node.floor(Bound::Included(&fence)).map_or(0, |before| before + 1);
        node.insert(after, fence, value);
        if node.keys.len() == NODE_LEN_MAX {
            let upper = Node::new(
                node.keys.split_off(NODE_LEN_MAX / 2),
                node.values.split_off(NODE_LEN_MAX / 2),
            );
            node.index();
            self.0.insert(at + 1, upper.keys[0].clone(), upper);
        }
    }

    /// Removes and returns the last element up to `high`.
    pub(crate) fn remove_floor(&mut self, high: Bound<&[u8]>) -> Option<(Bytes, V)> {
        let at = self.0.floor(high)?;
        let node = &mut self.0.values[at];
        let inner = node.floor(high)?;
        let removed = node.remove(inner);
        match node.keys.first().cloned() {
            None => drop(self.0.remove(at)),
            Some(first) if inner == 0 => self.0.replace_key(at, first),
            Some(_) => {}
        }
        Some(removed)
    }
}

impl<V> Node<V> {
    fn new(keys: Vec<Bytes>, values: Vec<V>) -> Node<V> {
        let mut node = Node {
            prefix: Vec::new(),
            heads: Vec::new(),
            keys,
            values,
        };
        node.index();
        node
    }

    /// Derives the prefix and the heads from the keys.
    fn index(&mut self) {
        let (first, last) = (self.keys.first(), self.keys.last());
        let pairs = first.into_iter().flatten().zip(last.into_iter().flatten());
        self.prefix = pairs
            .take_while(|(one, other)| one == other)
            .map(|(byte, _)| *byte)
            .collect();
        self.heads = self
            .keys
            .iter()
            .map(|key| head(&key[self.prefix.len()..]))
            .collect();
    }

    fn insert(&mut self, at: usize, key: Bytes, value: V) {
        let own = key
            .strip_prefix(&self.prefix[..])
            .filter(|_| !self.keys.is_empty())
            .map(head);
        self.keys.insert(at, key);
        self.values.insert(at, value);
        match own {
            Some(head) => self.heads.insert(at, head),
            None => self.index(),
        }
    }

    /// Replaces a key by one with the same place in the order.
    fn replace_key(&mut self, at: usize, key: Bytes) {
        let own = key.strip_prefix(&self.prefix[..]).map(head);
        self.keys[at] = key;
        match own {
            Some(head) => self.heads[at] = head,
            None => self.index(),
        }
    }

    fn remove(&mut self, at: usize) -> (Bytes, V) {
        self.heads.remove(at);
        (self.keys.remove(at), self.values.remove(at))
    }

    /// Returns the position of the last key up to `high`.
    fn floor(&self, high: Bound<&[u8]>) -> Option<usize> {
        let (Bound::Included(key) | Bound::Excluded(key)) = high else {
            return self.keys.len().checked_sub(1);
        };
        let Some(rest) = key.strip_prefix(&self.prefix[..]) else {
            return self.keys.len().checked_sub(1).filter(|_| key > &self.prefix[..]);
        };
        let wanted = head(rest);
        let low = self.heads.partition_point(|head| *head < wanted);
        let ties = match self.heads.get(low) == Some(&wanted) {
            true => self.heads[low..].partition_point(|head| *head == wanted),
            false => 0,
        };
        let is_included = matches!(high, Bound::Included(_));
        let within = self.keys[low..low + ties].partition_point(|own| own < key || is_included && own == key);
        (low + within).checked_sub(1)
    }
}

fn head(rest: &[u8]) -> u64 {
    match rest.first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => {
            let mut bytes = [0; 8];
            bytes[..rest.len()].copy_from_slice(rest);
            u64::from_be_bytes(bytes)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use support::SplitMix64;

    #[test]
    fn the_map_agrees_with_a_tree() {
        const PARTS: [&[u8]; 6] = [b"", b"\0", b"a", b"\xff", b"/registry/", b"\0\0\0\0\0\0\0\0"];
        for seed in 0..200 {
            let random = &mut SplitMix64(seed);
            let (mut map, mut tree) = (FenceMap::default(), BTreeMap::<Bytes, u32>::new());
            for number in 0..300 {
                let key = Bytes::from([(); 4].map(|()| random.pick(&PARTS)).concat());
                let high = random.pick(&[
                    Bound::Included(&key[..]),
                    Bound::Excluded(&key[..]),
                    Bound::Unbounded,
                ]);
                let expected = tree.range::<[u8], _>((Bound::Unbounded, high)).next_back();
                assert_eq!(map.floor(high), expected, "seed {seed}");
                if random.percent(25 + 25 * (seed % 2)) {
                    let removed = expected
                        .map(|(key, _)| key.clone())
                        .and_then(|key| tree.remove_entry(&key));
                    assert_eq!(map.remove_floor(high), removed);
                } else if !tree.contains_key(&key) {
                    tree.insert(key.clone(), number);
                    map.insert(key.clone(), number);
                    assert_eq!(map.floor_mut(&key), tree.get_mut(&key));
                }
            }
            assert!(map.iter_back_mut().eq(tree.iter_mut().rev()));
        }
    }
}
