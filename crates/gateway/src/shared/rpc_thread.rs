//! State of one RPC thread.

use super::Shared;
use super::metrics::Counters;
use std::sync::Arc;

/// State shared by the connections of one RPC thread. Other threads rarely access it.
pub(crate) struct RpcThread {
    pub(crate) shared: Arc<Shared>,
    pub(crate) counters: Arc<Counters>,
}
