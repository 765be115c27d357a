//! Options of all workloads. Each workload uses those that apply to it.

use clap::{Args, ValueEnum};
use std::path::PathBuf;

/// Options of a run.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Client URLs of the servers. Only the workload witness supports TLS.
    #[arg(long, value_delimiter = ',', default_value = "http://127.0.0.1:2379")]
    pub endpoints: Vec<String>,
    /// Send the load only to one endpoint with this role. The run fails if an election happens.
    #[arg(long, value_enum, value_name = "ROLE")]
    pub at: Option<Role>,
    /// The endpoints that `at` leaves out.
    #[arg(skip)]
    pub other_endpoints: Vec<String>,
    /// Number of connections, distributed over the endpoints.
    #[arg(long, default_value_t = 8)]
    pub conns: usize,
    /// Number of clients, distributed over the connections. Each waits for a response before its next request.
    #[arg(long, default_value_t = 64)]
    pub clients: usize,
    /// Number of threads of the generator.
    #[arg(long, default_value_t = 1)]
    pub threads: usize,
    /// Duration of the measurement in seconds.
    #[arg(long, default_value_t = 10.0)]
    pub seconds: f64,
    /// Number of operations to measure, instead of a duration. There is no warm-up then.
    #[arg(long)]
    pub total: Option<u64>,
    /// Duration of the warm-up in seconds.
    #[arg(long, default_value_t = 2.0)]
    pub warmup: f64,
    /// Operations per second on a fixed schedule (open loop). Latencies count from the scheduled time.
    #[arg(long)]
    pub rate: Option<f64>,
    /// Seconds between compactions of the history during the load, 0 for none. Each keeps the last interval.
    #[arg(long, default_value_t = 0.0, value_name = "SECONDS")]
    pub compact_every: f64,
    /// Write the missing keys before the workload, even if it reads none.
    #[arg(long)]
    pub prefill: bool,
    /// Seed of all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Number of keys that operations choose from, and that fill writes.
    #[arg(long, default_value_t = 100_000)]
    pub keys: u64,
    /// Size of a key in bytes, at least 10.
    #[arg(long, default_value_t = 16)]
    pub key_size: usize,
    /// Size of a value in bytes.
    #[arg(long, default_value_t = 256)]
    pub value_size: usize,
    /// Use values that resemble Kubernetes pods and can be compressed, instead of random bytes.
    #[arg(long)]
    pub pods: bool,
    /// Order in which keys are chosen.
    #[arg(long, value_enum, default_value_t = Pattern::Random)]
    pub pattern: Pattern,
    /// Number of keys in a range, page or transaction. [default: depends on the workload]
    #[arg(long)]
    pub limit: Option<u64>,
    /// Attach keys to leases.
    #[arg(long)]
    pub lease: bool,
    /// Number of watchers, distributed over the connections.
    #[arg(long, default_value_t = 1000)]
    pub watchers: usize,
    /// Number of past events for unsynced watchers.
    #[arg(long, default_value_t = 10_000)]
    pub events: u64,
    /// Number of leases.
    #[arg(long, default_value_t = 100_000)]
    pub leases: u64,
    /// Time to live of leases in seconds.
    #[arg(long, default_value_t = 30)]
    pub ttl: i64,
    /// Puts per second in the background, for workloads that have them.
    #[arg(long, default_value_t = 500.0)]
    pub background: f64,
    /// Shell command that makes a member fail, for the workload failover.
    #[arg(long, value_name = "COMMAND")]
    pub fault: Option<String>,
    /// Shell command for the workloads witness and during-command.
    #[arg(long)]
    pub command: Option<String>,
    /// IDs of server processes on this machine, to report their resource usage.
    #[arg(long, value_delimiter = ',')]
    pub server_pid: Vec<u32>,
    /// Data directory of the first endpoint, for the workload space.
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// File to write the result to.
    #[arg(long)]
    pub json: Option<PathBuf>,
    /// Label of this run in reports.
    #[arg(long, default_value = "")]
    pub label: String,
}

impl Options {
    /// Returns the endpoints of all members, including those without load.
    pub(crate) fn all_endpoints(&self) -> Vec<String> {
        [&self.endpoints[..], &self.other_endpoints].concat()
    }
}

/// Role of a member in Raft.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Role {
    Leader,
    Follower,
}

/// Order in which keys are chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Pattern {
    /// Uniformly random.
    Random,
    /// One after another.
    Sequential,
    /// Always the same key.
    Hot,
    /// 90% of the requests go to every tenth key.
    Skewed,
    /// 90% of the requests go to the tenth of the keys that sorts last.
    SkewedLast,
}
