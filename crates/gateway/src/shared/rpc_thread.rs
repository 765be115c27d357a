//! State of one RPC thread.

use super::Shared;
use super::metrics::Counters;
use std::sync::Arc;

/// State shared by the connections of one RPC thread. Other threads rarely access it.
pub(crate) struct RpcThread {
    pub shared: Arc<Shared>,
    pub counters: Arc<Counters>,
}
