//! The properties that client watches must share to be served by one upstream watch.

use bytes::Bytes;
use model::pb::etcdserverpb::WatchCreateRequest;

/// Range, options and caller of a watch. Watches with equal interests receive the same events.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Interest {
    key: Bytes,
    range_end: Bytes,
    /// Sorted, without duplicates.
    filters: Vec<i32>,
    prev_kv: bool,
    caller: Caller,
}

/// Identity and requirements of a client, as its metadata states them. Watches of different callers are never joined,
/// because their permissions may differ.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Caller {
    /// Authentication token; empty without authentication.
    pub(crate) token: Bytes,
    /// Whether the stream must end when the cluster has no leader.
    pub(crate) requires_leader: bool,
}

impl Interest {
    /// Returns the interest of a request.
    pub(crate) fn new(request: &WatchCreateRequest, caller: Caller) -> Interest {
        let mut filters = request.filters.clone();
        filters.sort_unstable();
        filters.dedup();
        Interest {
            // Copied, because they would otherwise keep the whole receive buffer alive.
            key: Bytes::copy_from_slice(&request.key),
            range_end: Bytes::copy_from_slice(&request.range_end),
            filters,
            prev_kv: request.prev_kv,
            caller,
        }
    }

    /// Returns the caller.
    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Returns the request that creates the upstream watch. Fragments and progress reports are always requested, and
    /// hidden from the clients that did not ask for them.
    pub(crate) fn request(&self, start_revision: i64) -> WatchCreateRequest {
        WatchCreateRequest {
            key: self.key.clone(),
            range_end: self.range_end.clone(),
            start_revision,
            progress_notify: true,
            filters: self.filters.clone(),
            prev_kv: self.prev_kv,
            fragment: true,
            ..WatchCreateRequest::default()
        }
    }
}
