//! The children of a prefix that use the most space, including their history.

use super::tree::Tree;
use crate::error::Result;
use crate::execution::budget::{Held, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::Reader;
use crate::ranges::with_prefix;
use bytes::Bytes;
use memchr::memmem::Finder;
use model::pb::quorate::attribution::v1::{SizeNode, SizesRequest, SizesResponse};
use model::{Revision, RevisionKey};
use std::collections::BTreeMap;

/// Memory for the children that have a history, and for the ranking.
const HISTORY_BYTES_MAX: usize = 8 << 20;
const RANKING_BYTES_MAX: usize = 1 << 20;
/// Memory for a child besides its name.
const NODE_BYTES: usize = 320;
/// Children that are read at a time.
const PAGE_NODES: usize = 1000;

/// The old versions of each child.
struct OldVersions<'a> {
    nodes: BTreeMap<Bytes, SizeNode>,
    /// Whether small children were dropped to bound the memory, so that any child may lack a part of its history.
    is_lossy: bool,
    held: Held<'a>,
}

/// The largest children so far, largest first.
struct Ranking<'a> {
    nodes: Vec<SizeNode>,
    nodes_max: usize,
    held: Held<'a>,
}

impl Query<SizesResponse> {
    /// Prepares the query for the largest children of a prefix.
    pub fn sizes(request: SizesRequest, host: Box<dyn Host>) -> Result<Self> {
        let tree = Tree::requested(request.prefix, request.separator, true);
        let range = with_prefix(&tree.prefix);
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let revision = reader.resolve(0)?;
            let mut total = SizeNode {
                name: tree.prefix.clone(),
                is_prefix: true,
                ..Default::default()
            };
            let mut old = OldVersions::read(reader, &tree, revision, &mut total).await?;
            let mut ranking = Ranking {
                nodes: Vec::new(),
                nodes_max: limit(request.limit, 100, 1000),
                held: reader.budget.hold(0)?,
            };
            let mut next = Some(Bytes::new());
            while let Some(start) = next {
                let page = tree.page(reader, &start, PAGE_NODES, None).await?;
                for node in page.nodes {
                    total.keys += node.keys;
                    total.bytes += node.bytes;
                    total.estimated |= node.estimated;
                    let history = old.nodes.remove(&node.name).unwrap_or_default();
                    ranking.add(SizeNode {
                        name: node.name,
                        is_prefix: node.is_prefix,
                        keys: node.keys,
                        bytes: node.bytes,
                        estimated: node.estimated || old.is_lossy,
                        ..history
                    })?;
                }
                // The page was charged as a response.
                reader.budget.release_response();
                next = page.next;
            }
            for deleted in old.nodes.into_values() {
                reader.budget.pause(NODE_BYTES).await;
                ranking.add(SizeNode {
                    estimated: old.is_lossy,
                    ..deleted
                })?;
            }
            Ok(SizesResponse {
                header: run.header(revision),
                nodes: ranking.nodes,
                total: Some(total),
                restricted: run.is_restricted(),
                compact_revision: reader.oldest(),
            })
        }))
    }
}

impl<'a> OldVersions<'a> {
    /// Reads the whole history up to a revision. A sample would miss the one revision that has deleted a large prefix.
    async fn read(reader: &'a Reader<'_>, tree: &Tree, revision: i64, total: &mut SizeNode) -> Result<Self> {
        let mut old = OldVersions {
            nodes: BTreeMap::new(),
            is_lossy: false,
            held: reader.budget.hold(0)?,
        };
        let range = with_prefix(&tree.prefix);
        let separator = Finder::new(&tree.separator);
        let mut add = |key: &[u8], bytes: usize| {
            total.history_versions += 1;
            total.history_bytes += bytes as i64;
            let (name, is_prefix) = tree.child(key, &separator);
            old.add(name, is_prefix, bytes as i64)
        };
        let mut next = Some(RevisionKey {
            main: Revision(revision.saturating_add(1)),
            sub: 0,
        });
        while let Some(before) = next {
            next = reader.old_versions(&range, before, &mut add).await?;
        }
        Ok(old)
    }

    fn add(&mut self, name: &[u8], is_prefix: bool, bytes: i64) -> Result<()> {
        if let Some(node) = self.nodes.get_mut(name) {
            node.history_versions += 1;
            node.history_bytes += bytes;
            return Ok(());
        }
        if self.held.bytes() > HISTORY_BYTES_MAX {
            self.drop_smaller_half();
        }
        self.held.grow(NODE_BYTES + name.len())?;
        let node = SizeNode {
            name: Bytes::copy_from_slice(name),
            is_prefix,
            history_versions: 1,
            history_bytes: bytes,
            ..Default::default()
        };
        self.nodes.insert(node.name.clone(), node);
        Ok(())
    }

    fn drop_smaller_half(&mut self) {
        let mut sizes: Vec<i64> = self.nodes.values().map(size).collect();
        let median = *sizes.select_nth_unstable((self.nodes.len() - 1) / 2).1;
        self.nodes.retain(|name, node| {
            let stays = size(node) > median;
            if !stays {
                self.held.shrink(NODE_BYTES + name.len());
            }
            stays
        });
        self.is_lossy = true;
    }
}

impl Ranking<'_> {
    fn add(&mut self, node: SizeNode) -> Result<()> {
        let rank = self.nodes.partition_point(|other| size(other) >= size(&node));
        if rank >= self.nodes_max {
            return Ok(());
        }
        self.held.grow(NODE_BYTES + node.name.len())?;
        self.nodes.insert(rank, node);
        while (self.nodes.len() > self.nodes_max
            || self.held.bytes() > RANKING_BYTES_MAX && self.nodes.len() > 1)
            && let Some(last) = self.nodes.pop()
        {
            self.held.shrink(NODE_BYTES + last.name.len());
            // A smaller child with a shorter name must not take its place.
            self.nodes_max = self.nodes.len();
        }
        Ok(())
    }
}

fn size(node: &SizeNode) -> i64 {
    node.bytes + node.history_bytes
}
