//! One member of the cluster: the raft engine, the state machine and the watch hub behind one [`Handle`].
//!
//! The crates below this one know one thing each: `raft_engine` orders bytes, `state_machine` turns them into changes,
//! `watch` delivers events. The node connects them, and adds everything that needs a clock. It knows neither gRPC nor sockets:
//! other members are reached through the [`Peers`] and the transport in [`Resources`], and time comes from an
//! [`Environment`]. The simulator can therefore run the same node ([`SingleThreadedNode`]).
//!
//! A request is one of three kinds, depending on which member must know about it.
//!
//! # Writes: all members
//!
//! A write becomes an entry of the log. Its caller and the apply thread meet through a request ID:
//!
//! ```text
//!   caller                                   apply thread, on every member
//!   check quota, size and load
//!   register ID 17            (requests/pending.rs)
//!   propose {17, put a=1} ───── raft ─────▶  execute the put             (engine/state_machine.rs)
//!   wait                                     commit the batch
//!                                            publish events to watchers  (engine/effects.rs)
//!   response ◀── only where 17 is waiting ── send the result
//! ```
//!
//! Checks before the log may use local settings. Everything after it must depend only on the entry and the replicated
//! state, because all members must reach the same result. A rejection, such as a missing lease, is such a result.
//!
//! The caller notices no change of the leader, because the engine repeats a proposal that was lost. If the engine cannot
//! tell whether it was, or the time is over, the caller gets a timeout. The write then took effect once or not at all.
//!
//! # Reads: this member
//!
//! Every member has all keys, but perhaps not the newest ones. A serializable read takes the current view of the store. A
//! linearizable read first passes a *read barrier* (`requests/submit.rs`):
//!
//! ```text
//!   applied here: 40       leader, confirmed by a majority: "committed is 42"       wait for 42, then read
//! ```
//!
//! Every write that was acknowledged before the read began is at index 42 or below, so the read sees it. A view never
//! changes, so a long read does not delay the apply thread.
//!
//! # Renewals: the leader
//!
//! The log says which leases exist, but not when they expire: members have different clocks. Only the leader has the
//! deadlines, so other members forward renewals to it (`leases/requests.rs`). When a deadline passes, the leader proposes a
//! revocation, which is an ordinary write. Three rules keep a lease from ending early:
//!
//! 1. A leader renews only within an eighth of an election timeout after a majority has confirmed it.
//! 2. A new leader gives every lease its TTL and one election timeout, which covers all renewals by its predecessor.
//! 3. A revocation is valid only in the term in which it was decided.
//!
//! # Parts
//!
//! | part | serves | owns |
//! | --- | --- | --- |
//! | [`Keys`] | ranges, transactions, compactions | nothing besides the store |
//! | [`Leases`] | grants, renewals, expiry | batches of renewals, revocations that are not applied yet |
//! | [`Members`] | membership changes, leadership transfers, sites | the change in progress, the lag of a replica |
//! | [`Logins`] | passwords, tokens | the queue of password checks, the exchange of tokens |
//! | [`Maintenance`] | status, alarms, hashes, snapshots | findings about damaged files and diverged members |
//!
//! Each part is a module whose state has only private fields. It works with that state and the common core (`state/core.rs`):
//! the replicated state, proposals, read barriers and the clock. The core cannot reach a part, so no part reaches the state
//! of another one.
//!
//! # Threads
//!
//! | thread | work | must not |
//! | --- | --- | --- |
//! | the caller's | checks, small reads, and often the raft loop | block |
//! | the engine's apply thread | all changes of the state, then their effects | wait or propose |
//! | one for each job (`jobs/`) | lease expiry, compaction, flushes, watchers that are behind | |
//! | tasks (`tasks/`) | requests of the member itself: its attributes, the cluster version | block |
//!
//! Waking a thread costs more than a small request. Results therefore return in batches (`requests/completion.rs`), and a
//! connection with many small requests uses [`PendingCalls`] instead of the handle's futures.
//!
//! # Start and end
//!
//! `lifecycle/start.rs` opens the log and the store, and the engine applies the entries that the store has not flushed. After a
//! local fault, such as a failed write, the node fails all waiting requests and stops: another member has the data.

pub mod attribution;
mod capabilities;
mod engine;
mod error;
mod handle;
mod jobs;
mod keys;
mod leases;
mod lifecycle;
mod logins;
mod maintenance;
mod members;
mod metrics;
mod options;
mod requests;
mod space;
mod state;
mod store;
mod tasks;

pub use engine::effects::FullStoreBug;
pub use error::{Error, Result};
pub use handle::pending_calls::{CallResult, PendingCalls, ReadPermit};
pub use handle::proposal::{EncodedRequest, Proposal};
pub use handle::replacement::MemberReplacer;
pub use handle::{Handle, WeakHandle};
pub use jobs::job::WakeupBug;
pub use keys::{CredentialsBug, KeyRead, Keys, NewestVersion};
pub use lease::Handover as LeaseHandover;
pub use leases::Leases;
pub use leases::checkpoints::LongLeaseBug;
pub use lifecycle::backlog::StopBug;
pub use lifecycle::lost_writes::RecoveryBug;
pub use lifecycle::single_threaded::SingleThreadedNode;
pub use logins::Logins;
pub use maintenance::Maintenance;
pub use maintenance::integrity::comparison::DataComparison;
pub use maintenance::integrity::hash_checks::CorruptionChecks;
pub use maintenance::integrity::{IntegrityBug, OverlapBug};
pub use maintenance::requests::SnapshotSource;
pub use members::Members;
pub use members::changes::MemberChange;
pub use members::pending_voters::PendingVoterBug;
pub use members::sites::{GuestBug, SiteBug, SiteError};
pub use options::environment::{Environment, SystemEnvironment};
pub use options::log_archive::{AppliedEntry, LogArchive};
pub use options::no_peers::NoPeers;
pub use options::peers::{BoxFuture, Peers};
pub use options::resources::{Bootstrap, Resources};
pub use options::{AutoCompaction, Options, SpaceOptions};
pub use raft_engine::DEFAULT_LEADER_PRIORITY;
pub use requests::caller::Caller;
pub use requests::patience::Patience;
pub use requests::stats::RequestStats;
pub use requests::traces::with_span;
pub use space::CompactionBug;
pub use space::log_retention::DiskSpace;
pub use space::quotas::{Quota, QuotaScope};
pub use startup::data_dir::StoreOpener;
pub use tasks::leader_calls::OneWayBug;
pub use tasks::publish::ReadyBug;

pub use mvcc::FORMAT as STORE_FORMAT;
