//! A response whose events are still in the store, because their revision is too large to hold in memory.

use super::response::field_len;
use crate::Error;
use crate::state::watcher::Watcher;
use bytes::Bytes;
use model::pb::etcdserverpb::WatchResponse;
use mvcc::{LargeRevision, StoredEvent};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

/// The events of one large revision for one watcher. Reading them can wait for the disk.
pub struct StoredResponse {
    /// The response without its events.
    pub message: WatchResponse,
    pub(crate) revision: Arc<LargeRevision>,
    /// Ranges of positions in the revision, outside of which the watcher has no events.
    pub(crate) runs: Arc<[Range<i64>]>,
    pub(crate) watcher: Arc<Watcher>,
    /// Position of the first event that has not been read.
    pub(crate) next: i64,
}

/// Sizes of events as fields of a response.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct StoredSize {
    /// Of all of them.
    pub total: usize,
    /// Of the largest one.
    pub largest: usize,
}

impl StoredResponse {
    /// Returns whether the client accepts the response in fragments.
    pub fn accepts_fragments(&self) -> bool {
        self.watcher.fragment
    }

    /// Returns the size of the events that have not been read.
    pub fn size(&self) -> Result<StoredSize, Error> {
        let mut size = StoredSize::default();
        self.visit(|event| {
            let len = field_len(event.encoded_len(self.watcher.prev_kv)?);
            (size.total, size.largest) = (size.total + len, size.largest.max(len));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(size)
    }

    /// Returns the next events that fit into `bytes_max`, but at least one if there is any.
    pub fn read(&mut self, bytes_max: usize) -> Result<Vec<Bytes>, Error> {
        let (mut events, mut bytes, mut next) = (Vec::new(), 0, self.next);
        self.visit(|event| {
            bytes += field_len(event.encoded_len(self.watcher.prev_kv)?);
            if bytes > bytes_max && !events.is_empty() {
                return Ok(ControlFlow::Break(()));
            }
            events.push(event.encode(self.watcher.prev_kv)?);
            next = event.at.sub + 1;
            Ok(ControlFlow::Continue(()))
        })?;
        self.next = next;
        self.watcher.queue.count_sent(events.len());
        Ok(events)
    }

    fn visit(
        &self,
        mut visit: impl FnMut(&StoredEvent<'_>) -> mvcc::Result<ControlFlow<()>>,
    ) -> mvcc::Result<()> {
        let (watcher, mut flow) = (&self.watcher, ControlFlow::Continue(()));
        for run in &self.runs[self.runs.partition_point(|run| run.end <= self.next)..] {
            self.revision
                .visit(run.start.max(self.next)..run.end, &mut |event| {
                    if watcher.range.contains(event.key)
                        && watcher.wants(event.kind())
                        && !event.is_superseded()?
                    {
                        flow = visit(event)?;
                    }
                    Ok(flow)
                })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}
