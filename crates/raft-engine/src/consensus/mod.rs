//! The consensus core: takes events and returns effects.
//!
//! It has no clock, thread, file or socket: time is [`Event::Tick`], durability is [`Event::Persisted`], and the same
//! code runs under the engine's threads and in a simulation. It is deterministic: the only source of randomness is the
//! seed in [`CoreOptions`].
//!
//! `raft_node` wraps the `raft` crate. Each of the other parts has its own state, gets that wrapper as an argument, and
//! works around one property of the crate. `raft_core` connects the parts, and decides in which order they run.
//!
//! | property of the `raft` crate | remedy |
//! | --- | --- |
//! | drops proposals that it cannot take | `proposals::queue` holds them |
//! | loses proposals with a connection or a leader | `proposals::forwarding` resends them, `proposals::sent` repeats them |
//! | takes two round trips for a read at a follower | `reads` replaces its ReadIndex |
//! | commits on a follower only when the leader says so | `replication::grants` lets a follower commit by itself |
//! | starts elections after a random timeout | `election::suspicion` starts them at once, in a fixed order |
//! | votes with a log that has lost its end | `election::lost_tail` refuses candidates without the lost entries |
//! | keeps a removed or slow leader | `election::transfer` and `health` transfer leadership |
//! | commits without regard to the state machines | `health::apply_lag` makes proposals wait |
//! | returns committed entries only when they are durable here | `log::apply_positions` hands them out earlier |
//! | leaves open which message waits for which write | `log::writes` decides, with several writes in flight |
//! | does not compact its log | `log::retention` and `replication::catch_up` keep it as long as followers need it |
//! | sets a follower back after a late rejection | `replication::rejections` ignores it |
//! | panics on some messages | `raft_core::validate` drops them |
//!
//! # The `raft` crate stays at 0.7.0
//!
//! There is no later version on crates.io, and a git dependency would break builds from a registry mirror. This module
//! therefore makes up for what raft-rs has gained since then, up to commit `aafb07c`:
//!
//! | Commit | Change | In Quorate |
//! | --- | --- | --- |
//! | `3cfa667`, `a76fb6e`, `0d01b20` | Applies entries before they are locally durable | `log::apply_positions` |
//! | `2fbeee5` | A late rejection doesn't move a follower back behind what it has acknowledged | `replication::rejections` |
//! | `f60fb9e` | A candidate reads its unapplied entries in pages | Not needed, because they are already in memory |
//! | `63aec46` | An option to disable proposal forwarding | Not needed, because the engine decides what to forward |

mod election;
mod event;
mod health;
mod log;
mod logger;
mod options;
mod proposals;
mod raft_core;
mod raft_node;
mod reads;
mod replication;
mod violation;

pub use event::{AppliedChange, Effects, Event, HardState, ProposalStats, SnapshotInstall, Write};
pub(crate) use health::speed::Activity;
pub(crate) use log::backlog::{Backlog, BacklogRead};
pub(crate) use options::MESSAGE_BYTES_MAX;
pub use options::{CoreOptions, RecoveredState, bootstrap_entries};
pub use raft_core::RaftCore;
pub use violation::InvariantViolation;
