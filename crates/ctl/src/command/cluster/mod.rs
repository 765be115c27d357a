//! Commands that inspect and maintain a cluster.

pub mod alarm;
pub mod defrag;
pub mod downgrade;
pub mod endpoint;
pub mod events;
pub mod member;
pub mod move_leader;
mod rankings;
mod replica_lags;
mod sides;
pub mod snapshot;
mod snapshot_source;
pub mod top;
