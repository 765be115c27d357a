//! Permissions in the search tree that etcd would build.
//!
//! A range that ends before it begins contains no key, but a transaction with such a range is executed or rejected as a
//! whole. All members must decide alike, also those that run etcd. etcd searches for a permission that contains the
//! start of the range, and misses it if an ancestor in the tree ends too early and begins too late. So the decision
//! depends on the shape of the tree.
//!
//! The shape is that of a textbook red-black tree (Cormen et al., Introduction to Algorithms, chapter 13) without
//! deletions. The permissions are inserted in the order in which the user's roles contain them.

use crate::auth::key_range_set::Interval;

/// Index of the black node that stands for a missing child or parent.
const NIL: usize = 0;
/// Positions in [`Node::children`].
const LEFT: usize = 0;
const RIGHT: usize = 1;

/// Red-black tree of permissions, by start and then by end.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct PermissionTree {
    /// The first node is [`NIL`]. Empty if there are no permissions.
    nodes: Vec<Node>,
    root: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Node {
    interval: Interval,
    parent: usize,
    children: [usize; 2],
    is_red: bool,
}

impl PermissionTree {
    pub(crate) fn new(intervals: impl IntoIterator<Item = Interval>) -> PermissionTree {
        let mut tree = PermissionTree::default();
        for interval in intervals {
            tree.insert(interval);
        }
        tree
    }

    /// Returns whether etcd allows the range from `start` to `end`, where `end` is not after `start`.
    pub(crate) fn allows_inverted(&self, start: &[u8], end: &[u8]) -> bool {
        !self.nodes.is_empty() && self.search(self.root, start, end)
    }

    /// The recursion is as deep as the tree: at most twice the logarithm of the number of permissions.
    fn search(&self, node: usize, start: &[u8], end: &[u8]) -> bool {
        if node == NIL {
            return false;
        }
        let Node {
            interval, children, ..
        } = &self.nodes[node];
        if start < &interval.start[..] {
            // All permissions on the right begin even later.
            self.search(children[LEFT], start, end)
        } else if interval.ends_after(start) {
            true
        } else {
            // Without this condition, the search would find every permission that contains `start`.
            &interval.start[..] < end
                && (self.search(children[LEFT], start, end) || self.search(children[RIGHT], start, end))
        }
    }

    fn insert(&mut self, interval: Interval) {
        if self.nodes.is_empty() {
            self.nodes.push(Node::default());
        }
        let (mut parent, mut side, mut next) = (NIL, LEFT, self.root);
        while next != NIL {
            parent = next;
            side = if interval.sorts_before(&self.nodes[next].interval) {
                LEFT
            } else {
                RIGHT
            };
            next = self.nodes[next].children[side];
        }
        let new = self.nodes.len();
        self.nodes.push(Node {
            interval,
            parent,
            is_red: true,
            ..Node::default()
        });
        self.set_child(parent, side, new);
        self.rebalance(new);
    }

    /// Restores the rule that a red node has no red child, which `node` may violate.
    fn rebalance(&mut self, mut node: usize) {
        loop {
            let parent = self.nodes[node].parent;
            if !self.nodes[parent].is_red {
                break;
            }
            let grandparent = self.nodes[parent].parent;
            let side = self.side(parent);
            let uncle = self.nodes[grandparent].children[1 - side];
            self.nodes[grandparent].is_red = true;
            if self.nodes[uncle].is_red {
                self.nodes[parent].is_red = false;
                self.nodes[uncle].is_red = false;
                node = grandparent;
                continue;
            }
            let top = if self.side(node) == side {
                parent
            } else {
                self.rotate(parent, side);
                node
            };
            self.nodes[top].is_red = false;
            self.rotate(grandparent, 1 - side);
            break;
        }
        self.nodes[self.root].is_red = false;
    }

    /// Moves a node down to `side`. Its child on the other side takes its place.
    fn rotate(&mut self, node: usize, side: usize) {
        let child = self.nodes[node].children[1 - side];
        let between = self.nodes[child].children[side];
        let (parent, place) = (self.nodes[node].parent, self.side(node));
        self.nodes[node].children[1 - side] = between;
        if between != NIL {
            self.nodes[between].parent = node;
        }
        self.nodes[child].parent = parent;
        self.set_child(parent, place, child);
        self.nodes[child].children[side] = node;
        self.nodes[node].parent = child;
    }

    /// Returns on which side of its parent a node is; [`LEFT`] for the root.
    fn side(&self, node: usize) -> usize {
        let parent = self.nodes[node].parent;
        usize::from(parent != NIL && self.nodes[parent].children[RIGHT] == node)
    }

    fn set_child(&mut self, parent: usize, side: usize, child: usize) {
        match parent {
            NIL => self.root = child,
            _ => self.nodes[parent].children[side] = child,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::key_range_set::interval;
    use model::KeyRange;

    fn tree(ranges: &[(&'static str, &'static str)]) -> PermissionTree {
        let range =
            |(key, end): &(&'static str, &'static str)| interval(KeyRange::new((*key).into(), (*end).into()));
        PermissionTree::new(ranges.iter().map(range))
    }

    /// Fault: a transaction with such a range is executed by Quorate and rejected by etcd, or the other way round.
    #[test]
    fn an_inverted_range_is_allowed_if_etcd_finds_its_start() {
        // The first permission is the root, and contains the start.
        assert!(tree(&[("a", "z"), ("c", "d")]).allows_inverted(b"e", b"b"));
        // The third insertion makes [c, d) the root. It ends before "e" and does not begin before "b".
        let hidden = tree(&[("a", "z"), ("c", "d"), ("f", "g")]);
        assert!(!hidden.allows_inverted(b"e", b"b"));
        assert!(hidden.allows_inverted(b"e", b"d"));
        assert!(hidden.allows_inverted(b"c", b"b") && hidden.allows_inverted(b"b", b"a"));
        assert!(!tree(&[("b", "c")]).allows_inverted(b"c", b"b"));
        assert!(!tree(&[]).allows_inverted(b"b", b"a"));
    }

    #[test]
    fn the_tree_is_sorted_and_balanced() {
        let mut random = support::SplitMix64(1);
        for size in 1..200 {
            let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
            let ends = ["i", "j", "k", "", "\0"];
            let ranges: Vec<_> = (0..size)
                .map(|_| (random.pick(&keys), random.pick(&ends)))
                .collect();
            let tree = tree(&ranges);
            let (count, _) = check(&tree, tree.root);
            assert_eq!(count, size);
        }
    }

    /// Returns the number of nodes and the number of black ones on each path.
    fn check(tree: &PermissionTree, at: usize) -> (usize, usize) {
        if at == NIL {
            return (0, 1);
        }
        let node = &tree.nodes[at];
        for side in [LEFT, RIGHT] {
            let child = node.children[side];
            if child == NIL {
                continue;
            }
            let other = &tree.nodes[child];
            assert_eq!(other.parent, at);
            assert!(!(node.is_red && other.is_red), "a red node has a red child");
            let (first, second) = if side == LEFT {
                (other, node)
            } else {
                (node, other)
            };
            assert!(!second.interval.sorts_before(&first.interval));
        }
        let [left, right] = node.children.map(|child| check(tree, child));
        assert_eq!(left.1, right.1, "paths have different numbers of black nodes");
        (left.0 + right.0 + 1, left.1 + usize::from(!node.is_red))
    }
}
