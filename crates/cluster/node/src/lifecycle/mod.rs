//! Start and stop of a node, with threads or in the simulator.

mod force_new_cluster;
mod shutdown;
pub(crate) mod single_threaded;
mod start;
