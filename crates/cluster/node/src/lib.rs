//! One member of the cluster: the raft engine, the state machine and the watch hub behind one [`Handle`], and the
//! background jobs (lease expiry, compaction, cluster version, publishing the member's attributes).
//! Knows neither gRPC nor sockets: other members are reached through the [`Peers`] and the transport given in
//! [`Options`].
//!
//! Start with [`Handle`], whose methods are the requests of clients and peers. Behind it, `state_machine.rs` applies
//! committed entries, `effects.rs` carries out their effects, and `jobs.rs` lists the background work. A connection with
//! many small requests uses [`PendingCalls`] instead of the handle's futures.

mod caller;
mod clock;
mod completion;
mod corruption;
mod data_dir;
mod effects;
mod entry_traces;
mod error;
mod force_new_cluster;
mod growth;
mod handle;
mod inner;
mod jobs;
mod leadership;
mod log_archive;
mod metrics;
mod observer;
mod options;
mod peers;
mod pending;
mod pending_calls;
mod proposal;
mod quotas;
mod request_stats;
mod requests;
mod shared;
mod single_threaded;
mod space;
mod start;
mod state_machine;
mod store;
mod tasks;
mod waiter;

pub use caller::Caller;
pub use clock::{Environment, SystemEnvironment};
pub use corruption::CorruptionChecks;
pub use entry_traces::with_span;
pub use error::Error;
pub use handle::{Handle, KeyRead, MemberChange, MemberReplacer, NewestVersion, SnapshotSource, WeakHandle};
pub use log_archive::{AppliedEntry, LogArchive};
pub use options::{AutoCompaction, Bootstrap, Options, StoreOpener};
pub use peers::{BoxFuture, Peers};
pub use pending_calls::{CallResult, PendingCalls, ReadPermit};
pub use proposal::{EncodedRequest, Proposal};
pub use quotas::{Quota, QuotaScope};
pub use request_stats::RequestStats;
pub use single_threaded::SingleThreadedNode;
pub use space::SpaceOptions;

/// Result of a request to a [`Handle`].
pub type Result<T, E = Error> = std::result::Result<T, E>;
