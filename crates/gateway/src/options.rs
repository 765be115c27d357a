//! Configuration of a gateway.

use admission::client_limits;
use console::pb::MemberHealth;
use console::pb::MemberStatus;
use model::MemberId;
use node::attribution::pb::{Observations, ObservationsRequest};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use telemetry::traces::Tracer;
use tokio::sync::Semaphore;

/// Prepares a backup of a snapshot in the format that clients receive. Runs on a thread that may block.
pub type SnapshotWriter = Arc<dyn Fn(node::SnapshotSource) -> io::Result<Backup> + Send + Sync>;

/// Writes a backup from start to end. Runs on a thread that may block. Must return the first write error.
pub type WriteBackup = Box<dyn FnOnce(&mut dyn io::Write) -> io::Result<()> + Send>;

/// A backup that is ready to be written.
pub struct Backup {
    /// Length in bytes. Must be a multiple of 512, otherwise etcdctl considers the backup corrupt.
    pub bytes: u64,
    /// Writes exactly `bytes` bytes.
    pub write: WriteBackup,
}

/// Gateway options. The defaults are etcd's.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of threads that serve connections, each with its own runtime; at least one.
    pub rpc_threads: usize,
    /// `--max-request-bytes`: maximum size of a request. gRPC messages can be 512 KiB larger.
    pub request_bytes_max: usize,
    /// Maximum memory, in bytes, that clients can make this member hold: requests that are being received or handled,
    /// and responses until they have been sent. If it is used up, connections without progress are closed, or new
    /// requests fail with `too many requests`. No response can be larger.
    pub client_memory_max: usize,
    /// Maximum number of client connections. Further ones wait until another closes.
    pub connections_max: usize,
    /// Connections beyond [`Options::connections_max`], which get only health checks, metrics and the status.
    pub reserved_connections: usize,
    /// `--max-txn-ops`: maximum number of operations in a transaction.
    pub txn_ops_max: usize,
    /// `--max-concurrent-streams`: maximum number of concurrent calls per HTTP/2 connection, and of concurrent calls
    /// through the JSON gateway. `u32::MAX` means no limit, but connections are still limited to 10,000.
    pub concurrent_streams_max: u32,
    /// `--grpc-keepalive-interval`: idle time after which a connection is pinged; `None` disables pings.
    pub keepalive_interval: Option<Duration>,
    /// `--grpc-keepalive-timeout`: time limit for the response to a ping.
    pub keepalive_timeout: Duration,
    /// `--grpc-keepalive-min-time`: minimum time between the pings of a client. Clients that ping more often lose their
    /// connection. Zero allows any number.
    pub ping_interval_min: Duration,
    /// `--leader-loss-timeout`: time without a leader after which requests that need a quorum are refused, so that their
    /// clients use other members; `None` lets them wait for a leader.
    pub leader_loss_timeout: Option<Duration>,
    /// `--leader-loss-all-clients`: that timeout applies to every client, even during an outage.
    pub leader_loss_all_clients: bool,
    /// Time that open calls have to finish after shutdown has begun.
    pub drain_timeout: Duration,
    /// `--warning-unary-request-duration`: slower unary calls are logged as `request stats`.
    pub slow_call: Duration,
    /// `--metrics=extensive`: records histograms of call durations.
    pub call_histograms: bool,
    /// `--metrics-service-prefixes`: key prefixes whose services appear in the metrics.
    pub service_prefixes: Vec<String>,
    /// Prints the headers of HTTP/2 requests to standard error; see `GODEBUG` in docs/operate/settings.md.
    pub print_headers: bool,
    /// `--enable-grpc-gateway`: serves JSON under `/v3/`.
    pub json: bool,
    /// `--cors`: origins whose pages can send requests from a browser; `*` allows all. The server's own is always allowed.
    pub cors: Vec<String>,
    /// `--host-whitelist`: hosts accepted in unencrypted HTTP requests; `*` allows all.
    pub hosts: Vec<String>,
    /// `--client-cert-auth`: without a token, the common name of a verified client certificate is the user.
    pub certificate_users: bool,
    /// Feature `StopGRPCServiceOnDefrag`: the health service reports NOT_SERVING during a defragmentation.
    pub not_serving_on_defragment: bool,
    /// Whether a member without a quorum gives a snapshot to a client that has neither a login nor a certificate.
    pub snapshots_without_quorum: bool,
    /// Server version in etcd's numbering, reported by `/version`.
    pub version: String,
    /// `--enable-discovery-service`: serves discovery URLs under `/new` and `/discovery/`.
    pub discovery_service: bool,
    /// `--enable-console`: serves the console.
    pub console: bool,
    /// `limits`: limits per client.
    pub client_limits: client_limits::Options,
    /// The parts that are not settings.
    pub resources: Resources,
}

/// What a gateway gets from the program that runs it, apart from its node and its listeners.
#[derive(Clone)]
pub struct Resources {
    /// `--enable-distributed-tracing`: receives the spans of calls. Must be that of the node.
    pub tracer: Option<Arc<Tracer>>,
    /// Creates backups. If `None`, `Maintenance/Snapshot` is unimplemented.
    pub snapshot_writer: Option<SnapshotWriter>,
    /// `audit`: records requests. `None` records nothing.
    pub audit: Option<crate::audit::Options>,
    /// The names of the other members in `--initial-cluster`.
    pub listed_members: Vec<String>,
    /// Returns the bytes that the process uses. Clients get less memory while these are close to `memory_limit`.
    pub memory_in_use: Option<fn() -> Option<usize>>,
    /// The bytes that the process may use; 0 if unknown.
    pub memory_limit: usize,
    /// Records the rejections of this member, which the peer port shares.
    pub rejections: Arc<telemetry::rejections::Rejections>,
    /// `--console-descriptors`: types of Kubernetes objects.
    pub descriptors: Option<console::Descriptors>,
    /// Directory whose disk is shown. Snapshots for slow clients are buffered there.
    pub data_dir: PathBuf,
    /// Access to the other members. Without it, only this member has a status.
    pub exchange: Option<Arc<dyn StatusExchange>>,
}

/// Returns the current status of a member; `None` after it has stopped.
pub type StatusSource = Box<dyn Fn() -> Option<MemberStatus> + Send + Sync>;

/// Returns the current problems of a member; `None` after it has stopped.
pub type HealthSource = Box<dyn Fn() -> Option<MemberHealth> + Send + Sync>;

/// Returns what a member has seen of its clients; `None` if it has stopped or is behind.
pub type ObservationSource =
    Box<dyn Fn(ObservationsRequest) -> node::BoxFuture<Option<Observations>> + Send + Sync>;

/// Exchanges the status of members, so that each can show the whole cluster.
pub trait StatusExchange: Send + Sync {
    /// Returns the status of another member, or why there is none.
    fn fetch(&self, member: MemberId) -> node::BoxFuture<Result<MemberStatus, String>>;

    /// Sets the source for requests of other members.
    fn serve(&self, source: StatusSource);

    /// Returns the problems of another member, if it reports them.
    fn fetch_health(&self, _member: MemberId) -> node::BoxFuture<Option<MemberHealth>> {
        Box::pin(std::future::ready(None))
    }

    /// Sets the source of this member's problems.
    fn serve_health(&self, _source: HealthSource) {}

    /// Returns what another member has seen of its clients, if it reports that.
    fn fetch_observations(
        &self,
        _member: MemberId,
        _request: ObservationsRequest,
    ) -> node::BoxFuture<Option<Observations>> {
        Box::pin(std::future::ready(None))
    }

    /// Sets the source of this member's observations.
    fn serve_observations(&self, _source: ObservationSource) {}

    /// Returns whether another member runs etcd.
    fn runs_etcd(&self, _member: MemberId) -> bool {
        false
    }
}

impl fmt::Debug for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resources").finish_non_exhaustive()
    }
}

impl Default for Resources {
    fn default() -> Resources {
        Resources {
            tracer: None,
            snapshot_writer: None,
            audit: None,
            listed_members: Vec::new(),
            memory_in_use: None,
            memory_limit: 0,
            rejections: Arc::default(),
            descriptors: None,
            data_dir: PathBuf::from("."),
            exchange: None,
        }
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            rpc_threads: default_rpc_threads(),
            request_bytes_max: 1536 * 1024,
            client_memory_max: 1 << 30,
            connections_max: Semaphore::MAX_PERMITS,
            reserved_connections: 0,
            txn_ops_max: state_machine::validate::TXN_OPS_MAX,
            concurrent_streams_max: u32::MAX,
            keepalive_interval: Some(Duration::from_secs(2 * 3600)),
            keepalive_timeout: Duration::from_secs(20),
            ping_interval_min: Duration::from_secs(5),
            leader_loss_timeout: Some(Duration::from_secs(3)),
            leader_loss_all_clients: false,
            drain_timeout: Duration::from_secs(7),
            slow_call: Duration::from_millis(300),
            call_histograms: false,
            service_prefixes: Vec::new(),
            print_headers: false,
            json: true,
            cors: Vec::new(),
            hosts: vec!["*".into()],
            certificate_users: false,
            snapshots_without_quorum: false,
            not_serving_on_defragment: false,
            version: "3.7.1".into(),
            discovery_service: true,
            console: true,
            client_limits: client_limits::Options::default(),
            resources: Resources::default(),
        }
    }
}

impl Options {
    /// Accepts at most `max` connections, and no more than take about as much memory again as clients may use.
    pub fn limit_connections(&mut self, max: usize) {
        /// A quiet connection with TLS, a watch and a lease.
        const CONNECTION_BYTES: usize = 24 << 10;
        self.connections_max = max.min(self.client_memory_max / CONNECTION_BYTES).max(1);
    }

    /// Returns the size limit of a gRPC message. It leaves room for the fields around a request of maximum size.
    pub(crate) fn message_bytes_max(&self) -> usize {
        self.request_bytes_max.saturating_add(512 * 1024)
    }

    /// Returns the bytes that are read and discarded of a request that has its response. The longest legal ones are JSON.
    pub(crate) fn discarded_bytes_max(&self) -> usize {
        self.message_bytes_max().saturating_mul(2)
    }
}

/// Returns one thread per processor, at most four. Four threads handle more writes than the single apply thread can
/// take. More would take processors from it, and spread connections over more threads, which makes batches of proposals
/// and responses smaller.
fn default_rpc_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |count| count.get().clamp(1, 4))
}
