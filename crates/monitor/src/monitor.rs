//! The state of a monitor, and what it needs from the rest of the member.

use crate::client_certificates::ClientCertificates;
use crate::health::Health;
use crate::recent::Event;
use crate::recorded::Recorded;
use crate::services::Services;
use crate::system::time_ms;
use admission::memory::MemoryAccount;
use console::pb::{MemberHealth, MemberStatus, MethodCalls};
use model::MemberId;
use node::BoxFuture;
use node::attribution::pb::RejectedClient;
use parking_lot::Mutex;
use prometheus::proto::MetricFamily;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use telemetry::rejections::Rejections;
use tokio::time::{Instant, Interval, MissedTickBehavior};

/// The part of a member that serves clients.
pub trait Frontend: Send + Sync {
    /// Returns whether it has begun to serve all calls.
    fn is_open(&self) -> bool;
    /// Returns whether its shutdown has begun.
    fn is_stopping(&self) -> bool;
    /// Returns the account of its clients' memory and connections.
    fn memory(&self) -> &MemoryAccount;
    /// Returns the certificates that its clients use.
    fn certificates(&self) -> &ClientCertificates;
    /// Returns the counters of the methods that have been called.
    fn calls(&self) -> Vec<MethodCalls>;
    /// Returns all metrics of the member that have been used. Can block.
    fn gather(&self) -> Vec<MetricFamily>;
}

/// The other members.
pub trait Peers: Send + Sync {
    /// Returns the status of a member, or why there is none.
    fn status(&self, member: MemberId) -> BoxFuture<Result<MemberStatus, String>>;
    /// Returns the problems of a member, if it reports them.
    fn health(&self, member: MemberId) -> BoxFuture<Option<MemberHealth>>;
    /// Returns [`Monitor::rejected_clients`] of a member, if it reports them.
    fn rejected_clients(&self, member: MemberId) -> BoxFuture<Option<Vec<RejectedClient>>>;
    /// Returns whether a member runs etcd.
    fn runs_etcd(&self, member: MemberId) -> bool;
}

/// Options of a monitor.
pub struct Options {
    /// Whether it records the timeline, and keeps its files. Problems are always reported.
    pub records: bool,
    pub data_dir: PathBuf,
    /// Memory that the process may use, in bytes; 0 if unknown.
    pub memory_limit: u64,
    /// The names of the other members in `--initial-cluster`.
    pub listed_members: Vec<String>,
    /// Key prefixes whose services appear in the metrics.
    pub service_prefixes: Vec<String>,
    /// Without them, only this member has a status.
    pub peers: Option<Box<dyn Peers>>,
    /// Its warnings become events.
    pub rejections: Arc<Rejections>,
    /// When the member began to serve.
    pub started: std::time::Instant,
}

/// Everything that is known about the state of one member. A [`Recording`](crate::Recording) keeps it up to date.
pub struct Monitor {
    pub(crate) node: node::Handle,
    pub(crate) frontend: Arc<dyn Frontend>,
    pub(crate) options: Options,
    pub(crate) health: Health,
    pub(crate) services: Mutex<Services>,
    pub(crate) recorded: Mutex<Recorded>,
}

impl Monitor {
    pub fn new(node: node::Handle, frontend: Arc<dyn Frontend>, options: Options) -> Arc<Monitor> {
        let monitor = Arc::new(Monitor {
            node,
            frontend,
            services: Mutex::new(Services::new(&options.service_prefixes)),
            options,
            health: Health::default(),
            recorded: Mutex::default(),
        });
        let weak = Arc::downgrade(&monitor);
        monitor.options.rejections.observe(move |logged| {
            if let Some(monitor) = weak.upgrade() {
                let event = Event::rejected_client(time_ms(), logged.sender, logged.description);
                monitor.recorded.lock().add_own(&monitor.node, event);
            }
        });
        monitor
    }

    /// Returns a timer that counts from the start, so that all such timers share their wake-ups.
    pub fn interval(&self, period: Duration) -> Interval {
        let mut interval = tokio::time::interval_at(Instant::from_std(self.options.started), period);
        interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
        interval
    }
}
