//! Start and stop of a node, with threads or in the simulator.

pub(crate) mod backlog;
mod force_new_cluster;
pub(crate) mod shutdown;
pub(crate) mod single_threaded;
mod start;
