//! Commands that inspect and maintain a cluster.

pub(crate) mod alarm;
pub(crate) mod defrag;
pub(crate) mod downgrade;
pub(crate) mod endpoint;
pub(crate) mod events;
pub(crate) mod member;
pub(crate) mod move_leader;
mod rankings;
mod replica_lags;
mod sides;
pub(crate) mod snapshot;
mod snapshot_source;
pub(crate) mod top;
