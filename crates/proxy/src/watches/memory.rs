//! Charges the watchers of a stream to the memory of their client.

use admission::memory::{CallCharge, ConnectionMemory};
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use std::collections::HashMap;
use std::sync::Arc;
use tonic::Status;

/// Memory is charged in calls, which have this size. Unlike other charges, a few calls do not make a client look stalled.
const CALL_BYTES: usize = 8 << 10;
/// State of a watcher, without its keys.
const WATCHER_BYTES: usize = 512;
/// State of a watch at the cluster: its task, its stream and their buffers.
const UPSTREAM_BYTES: usize = 8 << 10;

/// The charges for the watchers of one stream.
pub(crate) struct WatchMemory {
    memory: Arc<ConnectionMemory>,
    /// Bytes of the confirmed watchers, by their ID.
    watchers: HashMap<i64, usize>,
    /// Bytes of the watcher that is being created.
    creating: usize,
    total: usize,
    charges: Vec<CallCharge>,
}

impl WatchMemory {
    /// Starts without watchers.
    pub(crate) fn new(memory: Arc<ConnectionMemory>) -> WatchMemory {
        WatchMemory {
            memory,
            watchers: HashMap::new(),
            creating: 0,
            total: 0,
            charges: Vec::new(),
        }
    }

    /// Charges a new watcher, with a watch of its own at the cluster.
    pub(crate) fn begin(&mut self, request: &WatchCreateRequest) -> Result<(), Status> {
        let request_bytes = request.key.len() + request.range_end.len() + 4 * request.filters.len();
        self.creating = WATCHER_BYTES + request_bytes + UPSTREAM_BYTES;
        self.total += self.creating;
        while self.charges.len() < self.total / CALL_BYTES {
            self.charges.push(self.memory.start_call()?);
        }
        Ok(())
    }

    /// Records that the new watcher shares a watch at the cluster.
    pub(crate) fn coalesced(&mut self) {
        self.creating -= UPSTREAM_BYTES;
        self.release(UPSTREAM_BYTES);
    }

    /// Follows the confirmations and the ends of watchers in the responses to the client.
    pub(crate) fn observe(&mut self, response: &WatchResponse) {
        if response.created {
            self.watchers
                .insert(response.watch_id, std::mem::take(&mut self.creating));
        }
        if response.canceled
            && let Some(bytes) = self.watchers.remove(&response.watch_id)
        {
            self.release(bytes);
        }
    }

    fn release(&mut self, bytes: usize) {
        self.total -= bytes;
        self.charges.truncate(self.total / CALL_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use admission::memory::MemoryAccount;

    #[test]
    fn watchers_are_charged_until_they_end_or_are_rejected() {
        let memory = MemoryAccount::new(1 << 20).connect(None);
        let mut watchers = WatchMemory::new(Arc::clone(&memory));
        let response = |watch_id, created, canceled| WatchResponse {
            watch_id,
            created,
            canceled,
            ..WatchResponse::default()
        };
        let mut count = 0;
        while watchers.begin(&WatchCreateRequest::default()).is_ok() {
            watchers.observe(&response(count, true, false));
            count += 1;
        }
        assert!((100..150).contains(&count), "{count} watchers fit into 1 MiB");
        watchers.observe(&response(-1, true, true));
        (0..count).for_each(|id| watchers.observe(&response(id, false, true)));
        assert_eq!((memory.used(), watchers.total), (0, 0));
    }
}
