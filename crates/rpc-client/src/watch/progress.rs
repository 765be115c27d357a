//! Progress reports that move a quiet watch forward. Without them, it would resume after its last event, and fail if
//! that revision has been compacted since.
//!
//! Early releases of etcd 3.4 and 3.5 answer a request for progress at once, ahead of events that they have yet to send.
//! A watch that resumed after such a report would skip these events. So each stream begins with a request for progress,
//! before its watch exists. Only such a server answers it, and its reports are then not used.

use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchResponse};
use std::time::Duration;

/// Watch ID of the response to a request for progress.
pub(super) const REQUESTED: i64 = -1;

/// The evidence from a stream about the progress reports of its server.
#[derive(Default, Debug)]
pub struct ProgressCheck {
    pub(super) is_created: bool,
    is_premature: bool,
}

impl ProgressCheck {
    /// Time between the requests for progress of a quiet watch.
    pub const INTERVAL: Duration = Duration::from_secs(3);

    /// Returns the first requests of a stream.
    pub fn opening(create: WatchCreateRequest) -> [RequestUnion; 2] {
        [
            RequestUnion::ProgressRequest(WatchProgressRequest {}),
            RequestUnion::CreateRequest(create),
        ]
    }

    /// Takes each response of the stream. Returns `false` for the answer to the first request, which is to be dropped.
    pub fn admit(&mut self, response: &WatchResponse) -> bool {
        self.is_created |= response.created;
        let is_early = !self.is_created && is_requested_report(response);
        self.is_premature |= is_early;
        !is_early
    }

    /// Returns whether a report that is requested now comes after all events up to its revision. Before the watch is
    /// confirmed, that holds for no server.
    pub fn is_reliable(&self) -> bool {
        self.is_created && !self.is_premature
    }
}

pub(crate) fn is_requested_report(response: &WatchResponse) -> bool {
    response.watch_id == REQUESTED && !response.created && !response.canceled
}
