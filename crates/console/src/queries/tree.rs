//! Children of a prefix, as in a directory.

use super::size::{self, PAGE_KEYS};
use crate::cursor::{self, Cursor};
use crate::error::Result;
use crate::execution::budget::{Budget, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::{Reader, at_once};
use crate::execution::source::{Version, VersionVisitor};
use crate::ranges::{self, with_prefix};
use bytes::Bytes;
use model::KeyRange;
use model::pb::quorate::console::v1::{TreeNode, TreeRequest, TreeResponse};
use mvcc::View;
use std::ops::ControlFlow;
use std::time::Duration;

/// Time after which an incomplete list of nodes is returned.
const TREE_TIME: Duration = Duration::from_millis(500);
/// Time after which the remaining nodes keep their estimated sizes.
const SIZE_TIME: Duration = Duration::from_secs(2);
/// Keys of a node that are read. If there are more, the index of the store counts them.
const NODE_KEYS_MAX: i64 = 256;
/// Keys that counting a large node reads, roughly.
const COUNT_KEYS: usize = 500;
/// Keys of a node whose size is always measured. Larger nodes get an estimate, which reads about as many.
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

impl Query<TreeResponse> {
    /// Prepares the query for the children of a prefix.
    pub fn tree(request: TreeRequest, host: Box<dyn Host>) -> Result<Self> {
        let mut next = Some(Cursor::decode(&request.cursor)?.map_or(Bytes::new(), |cursor| cursor.position));
        let tree = Tree::requested(request.prefix, request.separator, request.with_bytes);
        let (range, nodes_max) = (with_prefix(&tree.prefix), limit(request.limit, 1000, 10_000));
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let revision = reader.resolve(0)?;
            let keys = reader.count(&run.range).await?;
            let (mut nodes, end) = (Vec::new(), run.host().now() + TREE_TIME);
            while let Some(start) = &next {
                let page = tree
                    .page(reader, start, nodes_max - nodes.len(), Some(end))
                    .await?;
                nodes.extend(page.nodes);
                next = page.next;
                if nodes.len() == nodes_max || reader.budget.is_full() || run.host().now() >= end {
                    break;
                }
            }
            measure(reader, &mut nodes).await?;
            Ok(TreeResponse {
                header: run.header(revision),
                nodes,
                cursor: cursor::encode(revision, next),
                keys,
                restricted: run.is_restricted(),
            })
        }))
    }
}

impl Tree {
    pub(super) fn requested(prefix: Bytes, mut separator: Bytes, with_bytes: bool) -> Tree {
        if separator.is_empty() {
            separator = Bytes::from_static(b"/");
        }
        Tree {
            prefix,
            separator,
            with_bytes,
        }
    }

    /// Returns the name of the node that contains a key, and whether that node is a prefix.
    pub(super) fn child<'k>(
        &self,
        key: &'k [u8],
        separator: &memchr::memmem::Finder<'_>,
    ) -> (&'k [u8], bool) {
        match separator.find(key.get(self.prefix.len()..).unwrap_or_default()) {
            Some(position) => (&key[..self.prefix.len() + position + self.separator.len()], true),
            None => (key, false),
        }
    }

    /// Returns the next nodes from `start` on, at most `nodes_max`. Considers only keys in the sorted ranges.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        nodes_max: usize,
    ) -> mvcc::Result<TreeSlice> {
        at_once(self.page(&Reader::of_view(view, keys), start, nodes_max, None))
    }

    /// Returns the next nodes. After the time `end`, a large node is the last one.
    pub(super) async fn page(
        &self,
        reader: &Reader<'_>,
        start: &Bytes,
        nodes_max: usize,
        end: Option<Duration>,
    ) -> Result<TreeSlice> {
        let (budget, range) = (&reader.budget, with_prefix(&self.prefix));
        let separator = memchr::memmem::Finder::new(&self.separator);
        let mut nodes: Vec<TreeNode> = Vec::new();
        let (mut start, mut read, mut is_late) = (start.clone(), 0, false);
        loop {
            let mut is_large = false;
            let visit: &mut VersionVisitor<'_> = &mut |version| {
                let is_in_last = |node: &TreeNode| node.is_prefix && version.key().starts_with(&node.name);
                if !nodes.last().is_some_and(is_in_last) {
                    if nodes.len() >= nodes_max || read >= PAGE_KEYS || is_late || budget.is_full() {
                        return Ok(version.stop());
                    }
                    nodes.push(self.node(&version, &separator, budget)?);
                }
                read += 1;
                if let Some(node) = nodes.last_mut() {
                    node.keys += 1;
                    node.bytes += if self.with_bytes {
                        version.bytes() as i64
                    } else {
                        0
                    };
                    is_large = node.keys > NODE_KEYS_MAX;
                }
                Ok(if is_large {
                    version.stop()
                } else {
                    ControlFlow::Continue(())
                })
            };
            let next = reader.scan(&ranges::rest(&range, &start), visit).await?;
            let Some(node) = nodes.last_mut().filter(|_| is_large) else {
                return Ok(TreeSlice { nodes, next });
            };
            read += self.complete(reader, node).await?;
            is_late = end.is_some_and(|end| budget.host.now() >= end);
            match KeyRange::after_prefix(&node.name) {
                Some(after) => start = after,
                None => return Ok(TreeSlice { nodes, next: None }),
            }
        }
    }

    /// Returns the node of a key, without the key itself.
    fn node(
        &self,
        version: &Version<'_>,
        separator: &memchr::memmem::Finder<'_>,
        budget: &Budget,
    ) -> Result<TreeNode> {
        let (name, is_prefix) = self.child(version.key(), separator);
        budget.keep(name.len())?;
        let mut node = TreeNode {
            name: Bytes::copy_from_slice(name),
            is_prefix,
            ..Default::default()
        };
        if !node.is_prefix {
            (node.mod_revision, node.lease) = (version.modified()?, version.lease()?);
        }
        Ok(node)
    }

    /// Determines the number and size of the keys in a large node. Returns about how many keys it has read.
    async fn complete(&self, reader: &Reader<'_>, node: &mut TreeNode) -> Result<usize> {
        let range = with_prefix(&node.name);
        node.keys = reader.count(&range).await?;
        if !self.with_bytes {
            return Ok(COUNT_KEYS);
        }
        node.estimated = node.keys > MEASURED_KEYS_MAX;
        node.bytes = match node.estimated {
            true => size::estimate(reader, &range).await?,
            false => size::page(reader, &range).await?.bytes,
        };
        Ok(COUNT_KEYS + node.keys.min(MEASURED_KEYS_MAX) as usize)
    }
}

/// Replaces estimated sizes by exact ones, as far as the time allows.
async fn measure(reader: &Reader<'_>, nodes: &mut [TreeNode]) -> Result<()> {
    let end = reader.budget.host.now() + SIZE_TIME;
    let mut estimated: Vec<_> = nodes.iter_mut().filter(|node| node.estimated).collect();
    estimated.sort_by_key(|node| node.keys);
    for node in estimated {
        let (mut bytes, mut next) = (0, Some(Bytes::new()));
        while let Some(start) = next {
            if reader.budget.host.now() >= end {
                return Ok(());
            }
            let page = size::page(reader, &ranges::rest(&with_prefix(&node.name), &start)).await?;
            bytes += page.bytes;
            next = page.next;
        }
        (node.bytes, node.estimated) = (bytes, false);
    }
    Ok(())
}
