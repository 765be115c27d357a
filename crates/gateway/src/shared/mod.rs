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
    pub node: node::Handle,
    pub options: Options,
    pub metrics: Metrics,
    pub registry: prometheus::Registry,
    pub phase: watch::Receiver<Phase>,
    /// True while no leader has been known for longer than an election takes.
    pub leaderless: watch::Receiver<bool>,
    pub quorum_loss: QuorumLoss,
    pub opening: opening::Opening,
    /// Number of running defragmentations.
    pub defragmenting: watch::Sender<usize>,
    /// Memory that clients make this member hold.
    pub memory: Arc<MemoryAccount>,
    /// One permit per call through the JSON gateway.
    pub json_calls: Arc<Semaphore>,
    /// One permit per snapshot stream.
    pub snapshots: Arc<Semaphore>,
    /// Requests that wait for the registration of a member.
    pub discovery_waiters: Waiters,
    /// Runs the queries of the console.
    #[cfg(feature = "console")]
    pub queries: query_thread::QueryThread,
    #[cfg(feature = "console")]
    pub previews: preview_queue::PreviewQueue,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) load: attribution::LoadMeter,
    /// Wakes the open streams and waiting calls of each user.
    pub(crate) password_changes: Mutex<HashMap<String, watch::Sender<()>>>,
    pub slow_requests: SlowRequests,
    /// `None` unless clients have limits, or requests are recorded.
    pub accounting: Option<Accounting>,
    /// When the gateway was started.
    pub started: Instant,
}

impl Shared {
    /// Returns the header for a response that has no revision of its own.
    pub fn header(&self) -> pb::ResponseHeader {
        self.node.header()
    }

    /// Fills in the header of a response. A revision that is already set stays.
    pub fn fill(&self, header: &mut Option<pb::ResponseHeader>) {
        let header = header.get_or_insert_default();
        let revision = header.revision;
        *header = self.node.header();
        if revision != 0 {
            header.revision = revision;
        }
    }
}
