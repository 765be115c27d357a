//! State shared by all threads of a gateway.

pub(crate) mod accounting;
pub(crate) mod attribution;
pub(crate) mod caller;
pub(crate) mod leader_loss;
pub(crate) mod library;
pub(crate) mod metrics;
pub(crate) mod monitoring;
pub(crate) mod opening;
pub(crate) mod password_changes;
#[cfg(feature = "console")]
pub(crate) mod preview_queue;
#[cfg(feature = "console")]
pub(crate) mod query_thread;
pub(crate) mod quorum_loss;
pub(crate) mod refused_calls;
pub(crate) mod rejected_calls;
pub(crate) mod request_keys;
pub(crate) mod rpc_thread;
pub(crate) mod slow_requests;
mod token_waiters;
#[cfg(feature = "console")]
pub(crate) mod turns;

use crate::http::discovery::waiters::Waiters;
use crate::options::Options;
use crate::transport::client::Phase;
use accounting::Accounting;
use admission::memory::MemoryAccount;
use metrics::Metrics;
use model::pb::etcdserverpb as pb;
use monitor::Monitor;
use parking_lot::Mutex;
use quorum_loss::QuorumLoss;
use slow_requests::SlowRequests;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Semaphore, watch};

/// State that handlers need besides the request.
pub(crate) struct Shared {
    pub(crate) node: node::Handle,
    pub(crate) options: Options,
    pub(crate) metrics: Metrics,
    pub(crate) registry: prometheus::Registry,
    pub(crate) phase: watch::Receiver<Phase>,
    /// True while no leader has been known for longer than an election takes.
    pub(crate) leaderless: watch::Receiver<bool>,
    pub(crate) quorum_loss: QuorumLoss,
    pub(crate) opening: opening::Opening,
    /// Number of running defragmentations.
    pub(crate) defragmenting: watch::Sender<usize>,
    /// Memory that clients make this member hold.
    pub(crate) memory: Arc<MemoryAccount>,
    /// One permit per call through the JSON gateway.
    pub(crate) json_calls: Arc<Semaphore>,
    /// One permit per snapshot stream.
    pub(crate) snapshots: Arc<Semaphore>,
    /// Requests that wait for the registration of a member.
    pub(crate) discovery_waiters: Waiters,
    /// Runs the queries of the console.
    #[cfg(feature = "console")]
    pub(crate) queries: query_thread::QueryThread,
    #[cfg(feature = "console")]
    pub(crate) previews: preview_queue::PreviewQueue,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) load: attribution::LoadMeter,
    /// Wakes the open streams and waiting calls of each user.
    pub(crate) password_changes: Mutex<HashMap<String, watch::Sender<()>>>,
    pub(crate) slow_requests: SlowRequests,
    /// `None` unless clients have limits, or requests are recorded.
    pub(crate) accounting: Option<Accounting>,
    /// When the gateway was started.
    pub(crate) started: Instant,
}

impl Shared {
    /// Returns the header for a response that has no revision of its own.
    pub(crate) fn header(&self) -> pb::ResponseHeader {
        self.node.header()
    }

    /// Fills in the header of a response. A revision that is already set stays.
    pub(crate) fn fill(&self, header: &mut Option<pb::ResponseHeader>) {
        let header = header.get_or_insert_default();
        let revision = header.revision;
        *header = self.node.header();
        if revision != 0 {
            header.revision = revision;
        }
    }
}
