//! Compares the effects of a raft log: an etcd and our state machine apply the same entries, and every stored row must be
//! equal afterwards.
//!
//! The entries come from a history that the etcd has served, or are written directly to its log while it is stopped.
//! The second way is faster, and produces entries that a single member never proposes, such as those of old leaders.
//!
//! When Quorate imports an etcd data directory, it continues etcd's log, so any difference would change data or
//! permissions. The two databases must also end up with the same HashKV. If they differ, the tool prints the first entry
//! that causes it. It needs etcd 3.7, and with `--steps`, etcd first serves a random history of requests.
//!
//! ```sh
//! cargo run -p compare --bin quorate-log-diff -- --rival /path/to/etcd --total 1000000 --dir /dev/shm
//! cargo run -p compare --bin quorate-log-diff -- --rival /path/to/etcd --seed 7 --total 1      # repeats one seed
//! ```
//!
//! Wherever Quorate behaves differently, it does so before anything is written to the log. For example, it revokes an old
//! permission before granting a new one, and only the current leader proposes the cluster version. Quotas, lease expiry and
//! compaction speed are local decisions. As in etcd, `--election-timeout` and `--max-learners` must be the same on all
//! members.

mod buckets;
mod entries;
mod etcd_log;
mod replica;
mod trial;

pub use entries::Generator;
pub use etcd_log::LogWriter;
pub use replica::Replica;
pub use trial::{Outcome, Setup};
